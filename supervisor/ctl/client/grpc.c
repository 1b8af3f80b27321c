/*
 * Implements https://github.com/grpc/grpc/blob/master/doc/PROTOCOL-HTTP2.md with libnghttp2.
 */
#include "supervisor/ctl/client/grpc.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include <nghttp2/nghttp2.h>

#include "common/base/clock.h"
#include "common/base/decimal.h"
#include "common/base/queue.h"
#include "common/config/config.h"
#include "common/config/peer_url.h"
#include "common/v3/extensions.h"
#include "common/v3/proto.h"
#include "supervisor/ctl/client/buffer.h"
#include "supervisor/ctl/client/message.h"

#define MESSAGE_BYTES_MAX ((size_t)256 << 20)

/* The HTTP/2 flow control window, which limits the response data in transit. */
#define WINDOW_BYTES (16 << 20)

/*
 * Size of one read or write. It is larger than a TLS record, so a read never leaves part of a
 * decrypted record in OpenSSL's buffer.
 */
#define CHUNK_BYTES 65536

#define STATUS_TEXT_BYTES 480
#define HEADERS_MAX       11

/* gRPC allows eight digits for a timeout. */
#define TIMEOUT_S_MAX UINT64_C(99999999)

struct grpc_channel {
    struct connection connection;
    char url[MS_CLIENT_URLS_BYTES];
    nghttp2_session *session; /* NULL if the channel is not connected. */
    bool has_settings;        /* True once the server has shown that it speaks HTTP/2. */
    struct buffer output;     /* Frames that have not been written to the connection yet. */
    struct ms_queue calls;    /* The calls that have a stream in the session. */
};

struct grpc_call {
    struct ms_queue_node node; /* Linked while the call is active. */
    struct grpc_channel *channel;
    const struct v3_call *method;
    int32_t stream_id;
    bool stays_open;
    bool was_sent;
    struct buffer requests;
    struct buffer responses;
    uint64_t http_status;
    bool has_status;
    uint64_t status;
    char status_text[STATUS_TEXT_BYTES];
    struct ms_err failure; /* Why the call ended without a status from the server. */
};

static bool is_active(const struct grpc_call *call)
{
    return ms_queue_is_linked(&call->node);
}

/* Stops the delivery of the stream's frames to the call. */
static void detach(struct grpc_call *call)
{
    /* This fails only if the stream is already closed. */
    (void)nghttp2_session_set_stream_user_data(call->channel->session, call->stream_id, NULL);
    ms_queue_remove(&call->node);
}

static void disconnect(struct grpc_channel *channel, const char *reason)
{
    struct ms_queue_node *node;

    while ((node = ms_queue_first(&channel->calls)) != NULL) {
        struct grpc_call *call = MS_CONTAINER_OF(node, struct grpc_call, node);

        (void)ms_err_set(&call->failure, MS_EUNAVAILABLE, 0, "%s", reason);
        ms_queue_remove(node);
    }
    nghttp2_session_del(channel->session);
    channel->session = NULL;
    channel->has_settings = false;
    (void)buffer_take_rest(&channel->output);
    connection_close(&channel->connection);
}

/* Ends an active call, and tells the server. */
static void cancel(struct grpc_call *call)
{
    struct grpc_channel *channel = call->channel;

    detach(call);
    if (nghttp2_submit_rst_stream(channel->session, 0, call->stream_id, NGHTTP2_CANCEL) != 0) {
        disconnect(channel, "out of memory");
    }
}

/* ---- callbacks of libnghttp2 ---- */

static struct grpc_call *call_of(nghttp2_session *session, int32_t stream_id)
{
    return nghttp2_session_get_stream_user_data(session, stream_id);
}

static int on_header(nghttp2_session *session, const nghttp2_frame *frame, const uint8_t *name,
                     size_t name_bytes, const uint8_t *value, size_t value_bytes, uint8_t flags,
                     void *ctx)
{
    struct grpc_call *call = call_of(session, frame->hd.stream_id);
    const struct ms_bytes field = {name, name_bytes};
    const struct ms_bytes text = {value, value_bytes};

    (void)flags;
    (void)ctx;
    if (call == NULL) {
        return 0;
    }
    if (ms_bytes_equal_text(field, "grpc-status")) {
        call->has_status = ms_decimal_parse(ms_bytes_chars(text), text.len_bytes, &call->status);
    } else if (ms_bytes_equal_text(field, "grpc-message")) {
        message_unescape(text, call->status_text, sizeof(call->status_text));
    } else if (ms_bytes_equal_text(field, ":status")) {
        /* libnghttp2 has verified that the status is a number. */
        (void)ms_decimal_parse(ms_bytes_chars(text), text.len_bytes, &call->http_status);
    }
    return 0;
}

static int on_data(nghttp2_session *session, uint8_t flags, int32_t stream_id, const uint8_t *data,
                   size_t len_bytes, void *ctx)
{
    struct grpc_call *call = call_of(session, stream_id);

    (void)flags;
    (void)ctx;
    if (call == NULL || call->http_status != 200 ||
        buffer_add(&call->responses, ms_bytes_of(data, len_bytes), &call->failure) == MS_OK) {
        return 0;
    }
    detach(call);
    return nghttp2_submit_rst_stream(session, 0, stream_id, NGHTTP2_CANCEL) == 0
               ? 0
               : NGHTTP2_ERR_CALLBACK_FAILURE;
}

static int on_frame(nghttp2_session *session, const nghttp2_frame *frame, void *ctx)
{
    struct grpc_channel *channel = ctx;
    struct grpc_call *call = call_of(session, frame->hd.stream_id);

    channel->has_settings |= frame->hd.type == NGHTTP2_SETTINGS;
    /* If the server has ended the call before the request is complete, stop sending the request. */
    if (call != NULL && (frame->hd.type == NGHTTP2_HEADERS || frame->hd.type == NGHTTP2_DATA) &&
        (frame->hd.flags & NGHTTP2_FLAG_END_STREAM) != 0 &&
        nghttp2_session_get_stream_local_close(session, call->stream_id) == 0) {
        detach(call);
        return nghttp2_submit_rst_stream(session, 0, call->stream_id, NGHTTP2_NO_ERROR) == 0
                   ? 0
                   : NGHTTP2_ERR_CALLBACK_FAILURE;
    }
    return 0;
}

static int on_close(nghttp2_session *session, int32_t stream_id, uint32_t error_code, void *ctx)
{
    struct grpc_call *call = call_of(session, stream_id);

    (void)ctx;
    if (call != NULL) {
        call->was_sent &= error_code != NGHTTP2_REFUSED_STREAM;
        if (error_code != NGHTTP2_NO_ERROR) {
            (void)ms_err_set(&call->failure, MS_EUNAVAILABLE, 0, "the server reset the call (%s)",
                             nghttp2_http2_strerror(error_code));
        }
        ms_queue_remove(&call->node);
    }
    return 0;
}

static ssize_t read_request(nghttp2_session *session, int32_t stream_id, uint8_t *dst,
                            size_t capacity_bytes, uint32_t *flags, nghttp2_data_source *source,
                            void *ctx)
{
    struct grpc_call *call = call_of(session, stream_id);
    struct ms_bytes part;

    (void)source;
    (void)ctx;
    if (call == NULL) {
        return NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE;
    }
    part = buffer_take(&call->requests, capacity_bytes);
    memcpy(dst, part.data, part.len_bytes);
    call->was_sent = true;
    if (!call->stays_open && buffer_peek(&call->requests).len_bytes == 0) {
        *flags |= NGHTTP2_DATA_FLAG_EOF;
    }
    return part.len_bytes == 0 && call->stays_open ? NGHTTP2_ERR_DEFERRED : (ssize_t)part.len_bytes;
}

/* ---- I/O ---- */

static int protocol_error(ssize_t code, struct ms_err *err)
{
    return ms_err_set(err, MS_EUNAVAILABLE, 0, "HTTP/2: %s", nghttp2_strerror((int)code));
}

bool grpc_has_output(const struct grpc_channel *channel)
{
    return buffer_peek(&channel->output).len_bytes > 0;
}

/* Collects frames in the output buffer, so that many small frames share one write. */
static int fill_output(struct grpc_channel *channel, struct ms_err *err)
{
    while (buffer_peek(&channel->output).len_bytes < CHUNK_BYTES) {
        const uint8_t *data;
        const ssize_t len_bytes = nghttp2_session_mem_send(channel->session, &data);

        if (len_bytes <= 0) {
            return len_bytes == 0 ? MS_OK : protocol_error(len_bytes, err);
        }
        MS_TRY(buffer_add(&channel->output, ms_bytes_of(data, (size_t)len_bytes), err));
    }
    return MS_OK;
}

/* Writes frames until none are left or the connection is full. */
static int write_frames(struct grpc_channel *channel, struct ms_err *err)
{
    for (;;) {
        size_t written_bytes = 0;
        int rc;

        if (buffer_peek(&channel->output).len_bytes == 0) {
            MS_TRY(fill_output(channel, err));
        }
        if (buffer_peek(&channel->output).len_bytes == 0) {
            return MS_OK;
        }
        rc = connection_write(&channel->connection, buffer_peek(&channel->output), &written_bytes,
                              err);
        (void)buffer_take(&channel->output, written_bytes);
        if (rc != MS_OK) {
            return rc == MS_EAGAIN ? MS_OK : rc;
        }
    }
}

/* Processes the result of one read. Returns MS_EAGAIN if there was nothing to read. */
static int read_frames(struct grpc_channel *channel, struct ms_err *err)
{
    uint8_t chunk[CHUNK_BYTES];
    size_t len_bytes = sizeof(chunk);
    ssize_t used;

    MS_TRY(connection_read(&channel->connection, chunk, &len_bytes, err));
    used = nghttp2_session_mem_recv(channel->session, chunk, len_bytes);
    return used < 0 ? protocol_error(used, err) : MS_OK;
}

/*
 * Sends what is queued, waits for the connection, and processes what has arrived. If the connection
 * fails, disconnects the channel and returns MS_EUNAVAILABLE.
 */
static int advance(struct grpc_channel *channel, const struct connection_wait *wait,
                   struct ms_err *err)
{
    struct ms_err why;
    int rc;

    if (write_frames(channel, &why) != MS_OK) {
        /* Go on reading, because the server may have sent the reason. */
        (void)read_frames(channel, &why);
    } else if (nghttp2_session_want_read(channel->session) == 0) {
        (void)ms_err_set(&why, MS_EUNAVAILABLE, 0, "%s",
                         channel->has_settings ? "the server closed the connection"
                                               : "the server does not speak HTTP/2");
    } else {
        MS_TRY(connection_poll(&channel->connection, grpc_has_output(channel), wait, err));
        rc = read_frames(channel, &why);
        if (rc == MS_OK || rc == MS_EAGAIN) {
            return MS_OK;
        }
    }
    disconnect(channel, why.text);
    return ms_err_set(err, MS_EUNAVAILABLE, 0, "%s", why.text);
}

/* ---- channels ---- */

int grpc_channel_create(const struct connection_tls *tls, struct grpc_channel **out,
                        struct ms_err *err)
{
    struct grpc_channel *channel = malloc(sizeof(*channel));

    if (channel == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "out of memory");
    }
    *channel = (struct grpc_channel){.connection = {.tls = *tls, .fd = -1},
                                     .output.limit_bytes = MESSAGE_BYTES_MAX};
    ms_queue_init(&channel->calls);
    *out = channel;
    return MS_OK;
}

void grpc_disconnect(struct grpc_channel *channel)
{
    disconnect(channel, "the connection was closed");
}

void grpc_channel_destroy(struct grpc_channel *channel)
{
    if (channel != NULL) {
        grpc_disconnect(channel);
        buffer_fini(&channel->output);
        free(channel);
    }
}

static bool create_session(struct grpc_channel *channel)
{
    static const nghttp2_settings_entry settings[] = {
        {NGHTTP2_SETTINGS_ENABLE_PUSH, 0},
        {NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, WINDOW_BYTES},
        {V3_SETTING_OWN_FAILOVER, 1}};
    nghttp2_session_callbacks *callbacks;
    int code = nghttp2_session_callbacks_new(&callbacks);

    if (code != 0) {
        return false;
    }
    nghttp2_session_callbacks_set_on_header_callback(callbacks, on_header);
    nghttp2_session_callbacks_set_on_data_chunk_recv_callback(callbacks, on_data);
    nghttp2_session_callbacks_set_on_frame_recv_callback(callbacks, on_frame);
    nghttp2_session_callbacks_set_on_stream_close_callback(callbacks, on_close);
    code = nghttp2_session_client_new(&channel->session, callbacks, channel);
    nghttp2_session_callbacks_del(callbacks);
    return code == 0 &&
           nghttp2_submit_settings(channel->session, 0, settings,
                                   sizeof(settings) / sizeof(settings[0])) == 0 &&
           nghttp2_session_set_local_window_size(channel->session, 0, 0, WINDOW_BYTES) == 0;
}

/*
 * Returns true if the channel can start a call. Reads pending input first, to notice if the server
 * has closed the connection. Otherwise a put or delete could be sent on the closed connection and
 * fail, and the client could not tell whether the server had executed it.
 */
bool grpc_is_usable(struct grpc_channel *channel)
{
    for (size_t i = 0; channel->session != NULL && i <= WINDOW_BYTES / CHUNK_BYTES; i++) {
        const int rc = read_frames(channel, NULL);

        if (rc != MS_OK) {
            return rc == MS_EAGAIN && nghttp2_session_check_request_allowed(channel->session) != 0;
        }
    }
    return false;
}

struct connection *grpc_connection(struct grpc_channel *channel)
{
    return &channel->connection;
}

int grpc_connect(struct grpc_channel *channel, const char *url, const struct connection_wait *wait,
                 struct ms_err *err)
{
    /* A node that is not a member yet closes the connection before any TLS handshake. */
    const char *hint = ms_url_is_https(url)
                           ? " (is --cacert or --cert missing?)"
                           : " (the node may be waiting to become a member, or may need --cacert)";
    struct ms_err why;
    int rc;

    if (strcmp(channel->url, url) == 0 && grpc_is_usable(channel)) {
        return MS_OK;
    }
    grpc_disconnect(channel);
    (void)snprintf(channel->url, sizeof(channel->url), "%s", url);
    MS_TRY(connection_open(&channel->connection, url, wait, err));
    if (!create_session(channel)) {
        rc = ms_err_set(&why, MS_ENOMEM, 0, "out of memory");
        goto fail;
    }
    /*
     * Wait for the server's SETTINGS frame, because with TLS 1.3 a server rejects the client's
     * certificate only after the handshake.
     */
    while (!channel->has_settings) {
        MS_TRY_GOTO(fail, advance(channel, wait, &why));
    }
    return MS_OK;
fail:
    disconnect(channel, why.text);
    return ms_err_set(err, rc, 0, "%s%s", why.text, rc == MS_EUNAVAILABLE ? hint : "");
}

/* ---- calls ---- */

static int add_request(struct grpc_call *call, const void *message, struct ms_err *err)
{
    const size_t len_bytes = v3_proto.max_encoded_bytes(call->method->request, message);
    uint8_t *dst;

    MS_TRY(buffer_add_frame(&call->requests, len_bytes, &dst, err));
    (void)v3_proto.encode(call->method->request, message, dst, len_bytes);
    return MS_OK;
}

static nghttp2_nv header(const char *name, const char *value)
{
    return (nghttp2_nv){.name = (uint8_t *)name,
                        .value = (uint8_t *)value,
                        .namelen = strlen(name),
                        .valuelen = strlen(value)};
}

static int submit(struct grpc_call *call, const struct grpc_request *request, struct ms_err *err)
{
    struct grpc_channel *channel = call->channel;
    const nghttp2_data_provider body = {.read_callback = read_request};
    nghttp2_nv headers[HEADERS_MAX];
    char timeout[sizeof("99999999S")];
    size_t count = 0;

    headers[count++] = header(":method", "POST");
    headers[count++] = header(":scheme", channel->connection.ssl != NULL ? "https" : "http");
    headers[count++] = header(
        ":authority", ms_url_is_unix(channel->url) ? "localhost" : strchr(channel->url, '/') + 2);
    headers[count++] = header(":path", call->method->grpc_path);
    headers[count++] = header("content-type", "application/grpc");
    headers[count++] = header("te", "trailers");
    headers[count++] = header("user-agent", "metastorectl/" MS_VERSION);
    /* Never wait for a leader on one endpoint, because another endpoint may have one. */
    headers[count++] = header("hasleader", request->needs_leader ? "true" : "if-needed");
    if (request->accepts_partial) {
        headers[count++] = header(V3_METADATA_PARTIAL, "true");
    }
    if (request->token != NULL) {
        headers[count++] = header("token", request->token);
    }
    if (request->timeout_s != 0) {
        (void)snprintf(timeout, sizeof(timeout), "%" PRIu64 "S",
                       MIN(request->timeout_s, TIMEOUT_S_MAX));
        headers[count++] = header("grpc-timeout", timeout);
    }
    call->stream_id = nghttp2_submit_request(channel->session, NULL, headers, count, &body, call);
    if (call->stream_id < 0) {
        return protocol_error(call->stream_id, err);
    }
    ms_queue_append(&channel->calls, &call->node);
    return MS_OK;
}

int grpc_begin(struct grpc_channel *channel, const struct grpc_request *request,
               struct grpc_call **out, struct ms_err *err)
{
    struct grpc_call *call;
    int rc;

    if (channel->session == NULL) {
        return ms_err_set(err, MS_EUNAVAILABLE, 0, "the connection was closed");
    }
    call = malloc(sizeof(*call));
    if (call == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "out of memory");
    }
    *call = (struct grpc_call){.channel = channel,
                               .method = &v3_calls[request->method],
                               .stays_open = request->stays_open,
                               .requests.limit_bytes = MESSAGE_BYTES_MAX,
                               .responses.limit_bytes = MESSAGE_BYTES_MAX};
    MS_TRY_GOTO(fail, add_request(call, request->message, err));
    MS_TRY_GOTO(fail, submit(call, request, err));
    *out = call;
    return MS_OK;
fail:
    grpc_end(call);
    return rc;
}

int grpc_send(struct grpc_call *call, const void *message, struct ms_err *err)
{
    MS_TRY(add_request(call, message, err));
    if (is_active(call)) {
        /* This fails, without harm, if the stream is not waiting for data. */
        (void)nghttp2_session_resume_data(call->channel->session, call->stream_id);
    }
    return MS_OK;
}

static bool has_succeeded(const struct grpc_call *call)
{
    return !is_active(call) && call->has_status && call->status == 0;
}

/* Returns an error that explains why the call ended without the expected response message. */
static int explain_end(const struct grpc_call *call, struct ms_err *err)
{
    if (call->has_status && call->status != 0) {
        return message_status(call->status, call->status_text, err);
    }
    if (call->failure.status != MS_OK) {
        return ms_err_set(err, call->failure.status, 0, "%s", call->failure.text);
    }
    if (!call->has_status) {
        return ms_err_set(err, MS_EUNAVAILABLE, 0, "not a gRPC response (HTTP status %" PRIu64 ")",
                          call->http_status);
    }
    return ms_err_set(err, MS_EUNAVAILABLE, 0, "the response ended unexpectedly");
}

int grpc_receive(struct grpc_call *call, const struct connection_wait *wait, struct ms_bytes *out,
                 struct ms_err *err)
{
    const bool is_stream = call->stays_open || call->method->streams == V3_STREAMS_SERVER;

    for (;;) {
        int rc;

        if ((is_stream || has_succeeded(call)) && buffer_take_frame(&call->responses, out)) {
            return MS_OK;
        }
        if (!is_active(call)) {
            return explain_end(call, err);
        }
        rc = advance(call->channel, wait, err);
        if (rc != MS_OK && is_active(call)) {
            return rc;
        }
    }
}

bool grpc_is_complete(const struct grpc_call *call)
{
    return has_succeeded(call) && buffer_peek(&call->responses).len_bytes == 0;
}

bool grpc_was_sent(const struct grpc_call *call)
{
    return call->was_sent;
}

void grpc_end(struct grpc_call *call)
{
    if (call == NULL) {
        return;
    }
    if (is_active(call)) {
        cancel(call);
    }
    buffer_fini(&call->requests);
    buffer_fini(&call->responses);
    free(call);
}
