/*
 * Receives HTTP/2 requests: headers, bodies and per-stream limits.
 */
#include "apid/http/http2_stream.h"

#include <assert.h>
#include <string.h>

#include "apid/http/dispatch.h"
#include "apid/http/exchange.h"
#include "apid/http/headers.h"
#include "apid/http/http2_flow.h"
#include "apid/http/http2_response.h"
#include "apid/http/untrusted.h"

/*
 * The connection is closed if the decoded headers of a request exceed this size. With header
 * compression, one byte can expand to thousands.
 */
#define HEADER_LIST_BYTES_FATAL (1 << 20)
/* Per-header overhead in the header list size (RFC 9113 6.5.2). */
#define HEADER_OVERHEAD_BYTES 32

/* Memory that one header uses in the request's pool, in addition to its name and value. */
#define HEADER_MEMORY_BYTES 160

/* A longer text is copied, because nghttp2's buffer can be several times as large as the text. */
#define SHARED_TEXT_BYTES_MAX 128

/*
 * Fixed amount of memory that each open stream is assumed to use. Its headers are counted
 * separately.
 */
#define STREAM_BYTES (4 << 10)

/*
 * Limit on a connection's response backlog, which is the unsent response data plus the estimated
 * size of the responses still to come. Above this limit, the connection's next request is not
 * passed to its handler.
 */
#define UNREAD_RESPONSES_MAX (1 << 20)

/*
 * Each connection has an abuse budget, which limits how much useless work a client can cause. A
 * wasteful frame lowers the budget by one of these costs, and a useful frame raises it by one of
 * these gains. See http2_charge().
 */
#define FRAME_COST   10
#define RESET_COST   20
#define REQUEST_GAIN 20
#define DATA_GAIN    20

/*
 * A client may reply to each DATA frame with this many frames, and one more for each REPLY_BYTES.
 * grpc-go sends a PING to measure the bandwidth, window updates for the connection and the stream,
 * and SETTINGS to enlarge the windows.
 */
#define REPLY_FRAMES 4
#define REPLY_BYTES  1024
/* It may also enlarge the window of each stream, and reset the stream. */
#define STREAM_FRAMES 2

/* ---- streams --------------------------------------------------------------------------------- */

static struct http2_stream *stream_of(const struct http2_connection *connection, int32_t id)
{
    /* Most frames and all their headers belong to the newest stream. */
    return connection->newest != NULL && connection->newest->id == id
               ? connection->newest
               : nghttp2_session_get_stream_user_data(connection->session, id);
}

/* Removes used_bytes from the front of the buffered body. */
static void consume_body(struct http2_stream *stream, size_t used_bytes)
{
    stream->connection->body_bytes -= used_bytes;
    stream->body_bytes -= used_bytes;
    if (stream->body_bytes > 0) {
        memmove(stream->body, stream->body + used_bytes, stream->body_bytes);
    }
}

static void drop_body(struct http2_stream *stream)
{
    consume_body(stream, stream->body_bytes);
    free(stream->body);
    stream->body = NULL;
    stream->body_capacity_bytes = 0;
}

void http2_stream_destroy(struct http2_stream *stream)
{
    if (stream->connection->newest == stream) {
        stream->connection->newest = NULL;
    }
    ms_queue_remove(&stream->node);
    if (ms_queue_is_linked(&stream->waiting)) {
        ms_queue_remove(&stream->waiting);
    }
    http2_clear_pending(stream);
    stream->connection->stream_count--;
    stream->connection->busy_at = http_now(stream->connection->server);
    stream->connection->long_lived_count -= stream->is_long_lived;
    stream->connection->unread_bytes -= stream->unread_bytes;
    http_send_queue_clear(&stream->base.send_queue);
    /* If the response is still pending, clearing the request's memory pool calls on_gone. */
    h2o_mem_clear_pool(&stream->pool);
    for (size_t i = 0; i < stream->text_count; i++) {
        nghttp2_rcbuf_decref(stream->texts[i]);
    }
    drop_body(stream);
    stream->connection->body_bytes -= stream->retained_bytes;
    http_tally_remove(&stream->connection->base->streams, stream->held_bytes);
    free(stream);
}

static void account_memory(struct http2_stream *stream, size_t more_bytes)
{
    stream->held_bytes += more_bytes;
    http_tally_add(&stream->connection->base->streams, more_bytes);
}

static int on_begin_headers(nghttp2_session *session, const nghttp2_frame *frame, void *ctx)
{
    struct http2_connection *connection = ctx;
    struct http2_stream *stream;

    if (frame->headers.cat != NGHTTP2_HCAT_REQUEST) {
        return 0; /* This HEADERS frame holds trailers and does not start a new request. */
    }
    if (connection->is_held) {
        http2_exempt(connection);
    }
    connection->free_frames += untrusted_is_limited(connection->base) ? 0 : STREAM_FRAMES;
    if (!http2_may_open(connection)) {
        (void)nghttp2_submit_rst_stream(session, NGHTTP2_FLAG_NONE, frame->hd.stream_id,
                                        NGHTTP2_REFUSED_STREAM);
        return NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE;
    }
    stream = h2o_mem_alloc(sizeof(*stream));
    /* Clearing all of it would compile to calloc(), which bypasses malloc's per-thread cache. */
    memset(stream, 0, offsetof(struct http2_stream, trailers));
    stream->base.connection = connection->base;
    stream->base.pool = &stream->pool;
    stream->base.headers = &stream->headers;
    stream->connection = connection;
    stream->id = frame->hd.stream_id;
    stream->received_at = http_now(stream->connection->server);
    stream->base.send_queue.tally = &connection->base->responses;
    h2o_mem_init_pool(&stream->pool);
    account_memory(stream, STREAM_BYTES);
    ms_queue_append(&connection->streams, &stream->node);
    connection->newest = stream;
    connection->stream_count++;
    return nghttp2_session_set_stream_user_data(session, stream->id, stream);
}

static int on_stream_close(nghttp2_session *session, int32_t id, uint32_t code, void *ctx)
{
    struct http2_stream *stream = stream_of(ctx, id);

    (void)session;
    (void)code;
    if (stream != NULL) {
        http2_stream_destroy(stream);
    }
    return 0;
}

/* ---- headers ---- */

/* A header's name or value, which is followed by a zero byte. */
struct text {
    nghttp2_rcbuf *buffer;
    nghttp2_vec bytes;
};

/* Returns bytes that last as long as the stream. Most are in the table of the header compression.
 */
static struct ms_bytes keep_text(struct http2_stream *stream, const struct text *text)
{
    if (text->bytes.len > SHARED_TEXT_BYTES_MAX ||
        stream->text_count == sizeof(stream->texts) / sizeof(stream->texts[0])) {
        return http_text_of(
            h2o_strdup(&stream->pool, (const char *)text->bytes.base, text->bytes.len));
    }
    nghttp2_rcbuf_incref(text->buffer);
    stream->texts[stream->text_count++] = text->buffer;
    return ms_bytes_of(text->bytes.base, text->bytes.len);
}

static void add_header(struct http2_stream *stream, const struct text *name,
                       const struct text *value)
{
    const struct ms_bytes name_text = ms_bytes_of(name->bytes.base, name->bytes.len);

    account_memory(stream, name->bytes.len + value->bytes.len + HEADER_MEMORY_BYTES);
    if (ms_bytes_equal_text(name_text, ":method")) {
        stream->base.method = keep_text(stream, value);
    } else if (ms_bytes_equal_text(name_text, ":path")) {
        stream->input.target = keep_text(stream, value);
    } else if (ms_bytes_equal_text(name_text, ":authority")) {
        stream->base.authority = keep_text(stream, value);
    } else if (!ms_bytes_equal_text(name_text, ":scheme") &&
               !ms_bytes_equal_text(name_text, "te")) {
        /* ":scheme" and "te" are not stored, because nothing reads them after validation. */
        const h2o_token_t *token =
            h2o_lookup_token((const char *)name_text.data, name_text.len_bytes);
        const char *text = (const char *)keep_text(stream, value).data;

        if (token != NULL) {
            h2o_add_header(&stream->pool, &stream->headers, token, NULL, text, value->bytes.len);
        } else {
            h2o_add_header_by_str(&stream->pool, &stream->headers,
                                  (const char *)keep_text(stream, name).data, name_text.len_bytes,
                                  0, NULL, text, value->bytes.len);
        }
    }
}

static int on_header(nghttp2_session *session, const nghttp2_frame *frame, nghttp2_rcbuf *name,
                     nghttp2_rcbuf *value, uint8_t flags, void *ctx)
{
    struct http2_stream *stream = stream_of(ctx, frame->hd.stream_id);
    const nghttp2_vec name_text = nghttp2_rcbuf_get_buf(name);
    const nghttp2_vec value_text = nghttp2_rcbuf_get_buf(value);

    (void)session;
    (void)flags;
    if (stream == NULL) {
        return 0;
    }
    stream->header_bytes += name_text.len + value_text.len + HEADER_OVERHEAD_BYTES;
    if (stream->header_bytes > HEADER_LIST_BYTES_FATAL) {
        return NGHTTP2_ERR_CALLBACK_FAILURE;
    }
    h2_header_check_add(&stream->header_check, name_text.base, name_text.len, value_text.base,
                        value_text.len);
    if (stream->header_bytes <= HTTP2_HEADER_LIST_BYTES_MAX && !stream->has_headers) {
        add_header(stream, &(struct text){name, name_text}, &(struct text){value, value_text});
    }
    return 0;
}

/* ---- requests -------------------------------------------------------------------------------- */

static void dispatch(struct http2_stream *stream)
{
    stream->is_dispatched = true;
    http2_charge(stream->connection, -REQUEST_GAIN);
    http_dispatch(&stream->base, &stream->input);
}

static void dispatch_complete(struct http2_stream *stream)
{
    stream->input.body = ms_bytes_of(stream->body, stream->body_bytes);
    dispatch(stream);
    if (!stream->response_started && stream->base.events == NULL) {
        stream->is_pending = true;
        stream->connection->pending_count++;
    }
}

static void dispatch_too_large(struct http2_stream *stream)
{
    drop_body(stream);
    stream->input.is_too_large = true;
    dispatch(stream);
}

static size_t body_max_of(const struct http2_stream *stream)
{
    return stream->connection->server->options.body_max + HTTP2_BODY_SLACK_BYTES;
}

static void send_100_continue(const struct http2_stream *stream)
{
    static uint8_t name[] = ":status";
    static uint8_t value[] = "100";
    const nghttp2_nv status = {name, value, sizeof(name) - 1, sizeof(value) - 1,
                               NGHTTP2_NV_FLAG_NONE};

    if (h2o_find_header(&stream->headers, H2O_TOKEN_EXPECT, -1) >= 0) {
        (void)nghttp2_submit_headers(stream->connection->session, NGHTTP2_FLAG_NONE, stream->id,
                                     NULL, &status, 1, NULL);
    }
}

/*
 * Called when all headers of a request have arrived and a body will follow. Dispatches the request
 * immediately if the body is too large or the request is a streaming call.
 */
static void await_body(struct http2_stream *stream)
{
    const struct http_options *options = &stream->connection->server->options;

    if (stream->header_check.length_bytes > body_max_of(stream)) {
        dispatch_too_large(stream);
        return;
    }
    send_100_continue(stream);
    if (options->wants_stream != NULL && options->wants_stream(options->ctx, &stream->input)) {
        stream->input.is_partial = true;
        dispatch(stream);
    }
}

/* Passes the buffered body to the on_body callback of a streaming call. */
static void deliver_body(struct http2_stream *stream)
{
    const struct http_exchange *exchange = &stream->base;
    size_t used_bytes;

    if (exchange->events == NULL || exchange->responded) {
        consume_body(stream, stream->body_bytes);
        return;
    }
    used_bytes = exchange->events->on_body(exchange->memory, (uint8_t *)stream->body,
                                           stream->body_bytes, stream->is_complete);
    assert(used_bytes <= stream->body_bytes);
    if (used_bytes > 0) {
        stream->received_at = http_now(stream->connection->server);
        consume_body(stream, used_bytes);
        /*
         * Shrink the body buffer. A streaming call can last for days, and must not keep the memory
         * that one large message needed.
         */
        stream->body_capacity_bytes = stream->body_bytes + 1;
        stream->body = h2o_mem_realloc(stream->body, stream->body_capacity_bytes);
    }
}

void http2_set_retained_bytes(struct http_exchange *exchange, size_t retained_bytes)
{
    struct http2_stream *stream = (struct http2_stream *)exchange;

    stream->connection->body_bytes += retained_bytes - stream->retained_bytes;
    stream->retained_bytes = retained_bytes;
    if (retained_bytes == 0 && stream->deferred_window_bytes > 0) {
        http2_schedule_flush(stream->connection);
    }
}

/*
 * Returns true if the connection's response backlog is small enough to pass another request to its
 * handler. The backlog is the size of the unsent responses plus the estimated size of those still
 * to come. Streaming responses are not counted, so a watch that the client does not read cannot
 * delay other calls.
 */
static bool may_dispatch(const struct http2_connection *connection)
{
    return connection->unread_bytes +
               connection->pending_count * connection->response_estimate_bytes <=
           UNREAD_RESPONSES_MAX;
}

/*
 * Dispatches waiting requests in order, for as long as may_dispatch() allows. Drops those that have
 * been reset, because their clients may send them again.
 */
static void serve_waiting(struct http2_connection *connection)
{
    struct ms_queue_node *node;

    while (may_dispatch(connection) && (node = ms_queue_first(&connection->waiting)) != NULL) {
        struct http2_stream *stream = MS_CONTAINER_OF(node, struct http2_stream, waiting);

        ms_queue_remove(node);
        if (!stream->is_reset) {
            dispatch_complete(stream);
        }
    }
}

/* Called when the client has sent the entire request. */
static void on_end(struct http2_stream *stream)
{
    stream->is_complete = true;
    if (stream->input.is_partial) {
        deliver_body(stream);
    } else if (!stream->is_dispatched) {
        ms_queue_append(&stream->connection->waiting, &stream->waiting);
        serve_waiting(stream->connection);
    }
}

static void on_request_headers(struct http2_stream *stream, bool is_complete)
{
    struct response response;

    stream->has_headers = true;
    stream->input.method = stream->base.method;
    if (stream->input.target.data == NULL) {
        stream->input.target = MS_BYTES_LITERAL(""); /* A CONNECT request has no path. */
    }
    http_read_headers(&stream->headers, &stream->input);
    if (stream->header_bytes > HTTP2_HEADER_LIST_BYTES_MAX) {
        response = response_error(API_ERROR_HEADERS_TOO_LARGE);
        stream->is_dispatched = true;
        stream->is_complete = is_complete;
        http2_respond(&stream->base, &response);
    } else if (is_complete) {
        on_end(stream);
    } else {
        untrusted_offer_credentials(&stream->base);
        await_body(stream);
    }
}

static void add_to_body(struct http2_stream *stream, const uint8_t *data, size_t len_bytes)
{
    size_t needed_bytes = stream->body_bytes + len_bytes;

    if (needed_bytes > stream->body_capacity_bytes) {
        size_t capacity_bytes = 2 * stream->body_capacity_bytes;

        stream->body_capacity_bytes = capacity_bytes > needed_bytes ? capacity_bytes : needed_bytes;
        stream->body = h2o_mem_realloc(stream->body, stream->body_capacity_bytes);
    }
    memcpy(stream->body + stream->body_bytes, data, len_bytes);
    stream->body_bytes = needed_bytes;
    stream->connection->body_bytes += len_bytes;
}

static int on_data(nghttp2_session *session, uint8_t flags, int32_t id, const uint8_t *data,
                   size_t len_bytes, void *ctx)
{
    struct http2_stream *stream = stream_of(ctx, id);

    (void)session;
    if (http2_flow_open_connection(ctx, len_bytes) != 0) {
        return NGHTTP2_ERR_CALLBACK_FAILURE;
    }
    if (stream != NULL) {
        stream->received_bytes += len_bytes;
    }
    if (stream == NULL || (stream->is_dispatched && !stream->input.is_partial)) {
        return 0; /* The request has already been rejected, so discard the data. */
    }
    if (stream->body_bytes + len_bytes > body_max_of(stream)) {
        if (stream->input.is_partial) {
            http2_reset(stream, NGHTTP2_CANCEL);
        } else {
            dispatch_too_large(stream);
        }
        return 0;
    }
    if (stream->input.is_partial && stream->body_bytes == 0) {
        /*
         * A new message starts in the streamed request body, so restart the timeout for receiving
         * it.
         */
        stream->received_at = http_now(stream->connection->server);
    }
    add_to_body(stream, data, len_bytes);
    if (stream->input.is_partial) {
        deliver_body(stream);
    }
    return (flags & NGHTTP2_FLAG_END_STREAM) != 0 || http2_flow_open_stream(stream, len_bytes) == 0
               ? 0
               : NGHTTP2_ERR_CALLBACK_FAILURE;
}

/*
 * Returns true if the request is still well-formed after a HEADERS or DATA frame. Validates the
 * headers and trailers, and compares the body size with Content-Length.
 */
static bool is_well_formed(struct http2_stream *stream, bool is_headers, bool is_end)
{
    const struct h2_header_check *check = &stream->header_check;

    if (is_headers && stream->has_headers && (check->is_malformed || !is_end)) {
        return false;
    }
    if (is_headers && !stream->has_headers && !h2_header_check_finish(&stream->header_check)) {
        return false;
    }
    return !is_end || !check->has_length || check->length_bytes == stream->received_bytes;
}

static int on_frame(nghttp2_session *session, const nghttp2_frame *frame, void *ctx)
{
    struct http2_connection *connection = ctx;
    struct http2_stream *stream = stream_of(ctx, frame->hd.stream_id);
    bool is_end = (frame->hd.flags & NGHTTP2_FLAG_END_STREAM) != 0;

    (void)session;
    if (frame->hd.type != NGHTTP2_HEADERS && frame->hd.type != NGHTTP2_DATA) {
        if (connection->free_frames > 0) {
            connection->free_frames--;
        } else {
            http2_charge(connection, FRAME_COST);
        }
        if (frame->hd.type == NGHTTP2_PING && (frame->hd.flags & NGHTTP2_FLAG_ACK) == 0) {
            http2_acknowledge_ping(connection, &frame->ping);
        }
        if (frame->hd.type == NGHTTP2_SETTINGS) {
            connection->has_new_settings = true;
            http2_read_settings(connection, &frame->settings);
            if ((frame->hd.flags & NGHTTP2_FLAG_ACK) != 0 &&
                http2_flow_on_acknowledged(connection) != 0) {
                return NGHTTP2_ERR_CALLBACK_FAILURE;
            }
        }
        return 0;
    }
    if (frame->hd.type == NGHTTP2_DATA && frame->hd.length == 0 && !is_end) {
        http2_charge(connection, FRAME_COST);
    }
    if (stream == NULL) {
        return 0;
    }
    if (!is_well_formed(stream, frame->hd.type == NGHTTP2_HEADERS, is_end)) {
        http2_reset(stream, NGHTTP2_PROTOCOL_ERROR);
        return 0;
    }
    if (frame->hd.type == NGHTTP2_HEADERS && frame->headers.cat == NGHTTP2_HCAT_REQUEST) {
        on_request_headers(stream, is_end);
    } else if (is_end) {
        on_end(stream);
    }
    return 0;
}

/* ---- limits ---- */

/* Returns true if the client is trusted, and its streams have headers of an ordinary size. */
static bool is_ordinary(const struct http2_connection *connection)
{
    return !untrusted_is_limited(connection->base) &&
           connection->base->streams.bytes <= connection->stream_count * 2 * STREAM_BYTES;
}

static int on_frame_sent(nghttp2_session *session, const nghttp2_frame *frame, void *ctx)
{
    struct http2_connection *connection = ctx;

    (void)session;
    if (frame->hd.type == NGHTTP2_RST_STREAM && frame->rst_stream.error_code != NGHTTP2_NO_ERROR &&
        (frame->rst_stream.error_code != NGHTTP2_REFUSED_STREAM || !is_ordinary(connection))) {
        /*
         * A client can provoke the server into resetting streams (CVE-2025-8671). Count each such
         * reset toward the connection's limit on wasteful frames. A stream that was not admitted
         * has caused no work, and an ordinary client is only busy.
         */
        http2_charge(connection, RESET_COST);
    }
    if (frame->hd.type == NGHTTP2_DATA || frame->hd.type == NGHTTP2_HEADERS) {
        http2_charge(connection, -DATA_GAIN);
        connection->keepalive.has_sent = true;
    }
    if (frame->hd.type == NGHTTP2_DATA) {
        connection->free_frames += REPLY_FRAMES + frame->hd.length / REPLY_BYTES;
        http2_count_probed(connection, frame->hd.length);
    } else if (frame->hd.type == NGHTTP2_HEADERS) {
        connection->has_new_settings = false;
    }
    return 0;
}

void http2_resume_streams(struct http2_connection *connection)
{
    serve_waiting(connection);
    http2_flow_resume(connection);
}

void http2_stream_reject(struct http2_stream *stream)
{
    const struct http_exchange *exchange = &stream->base;
    const struct response response = response_error(API_ERROR_BUSY);

    if (stream->is_dispatched &&
        (exchange->events == NULL || exchange->events->on_evicted == NULL || exchange->responded)) {
        http2_reset(stream, NGHTTP2_CANCEL);
        return;
    }
    drop_body(stream);
    if (stream->is_dispatched) {
        exchange->events->on_evicted(exchange->memory);
    } else if (ms_bytes_starts_with(stream->input.content_type, "application/grpc")) {
        stream->input.is_evicted = true;
        dispatch(stream);
    } else {
        stream->is_dispatched = true;
        http2_respond(&stream->base, &response);
    }
}

void http2_stream_setup(nghttp2_session_callbacks *callbacks)
{
    nghttp2_session_callbacks_set_on_begin_headers_callback(callbacks, on_begin_headers);
    nghttp2_session_callbacks_set_on_header_callback2(callbacks, on_header);
    nghttp2_session_callbacks_set_on_data_chunk_recv_callback(callbacks, on_data);
    nghttp2_session_callbacks_set_on_frame_recv_callback(callbacks, on_frame);
    nghttp2_session_callbacks_set_on_frame_send_callback(callbacks, on_frame_sent);
    nghttp2_session_callbacks_set_on_stream_close_callback(callbacks, on_stream_close);
}
