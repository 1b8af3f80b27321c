/*
 * Sends HTTP/2 responses.
 *
 * Response data waits in the stream's send queue until libnghttp2 requests it, as the client's flow
 * control windows allow.
 */
#include "apid/http/http2_response.h"

#include <assert.h>
#include <string.h>
#include <sys/param.h>

#include "apid/http/cors.h"
#include "apid/http/dispatch.h"
#include "apid/http/exchange.h"
#include "apid/http/headers.h"
#include "common/base/be.h"

/*
 * Maximum number of response fields: :status, server, date, content-length, the headers from
 * http_add_headers(), the CORS headers and the trailers.
 */
#define FIELDS_MAX (14 + HTTP_CORS_HEADERS_MAX + RESPONSE_TRAILERS_MAX)
#define DIGITS_MAX 20

#define FRAME_HEADER_BYTES 9

/* Returns a header field. libnghttp2 copies the value but not the name, which must stay valid. */
static nghttp2_nv field_of(const char *name, size_t name_bytes, const char *value,
                           size_t value_bytes)
{
    return (nghttp2_nv){(uint8_t *)name, (uint8_t *)value, name_bytes, value_bytes,
                        NGHTTP2_NV_FLAG_NO_COPY_NAME};
}

/*
 * Returns a header field with a decimal value. The digits are written to `buf`, which must stay
 * valid until the field is submitted.
 */
static nghttp2_nv decimal_field_of(const char *name, size_t name_bytes, char buf[DIGITS_MAX],
                                   uint64_t number)
{
    char *end = buf + DIGITS_MAX;
    const char *value = http_write_decimal(end, number);

    return field_of(name, name_bytes, value, (size_t)(end - value));
}

static size_t add_trailers(const struct response *response, nghttp2_nv *fields)
{
    assert(response->trailer_count <= RESPONSE_TRAILERS_MAX);
    for (size_t i = 0; i < response->trailer_count; i++) {
        const struct response_trailer *trailer = &response->trailers[i];

        fields[i] =
            field_of(trailer->name, strlen(trailer->name), trailer->value, strlen(trailer->value));
    }
    return response->trailer_count;
}

/* Copies the trailers into the stream, where they stay until the body has been sent. */
static void save_trailers(struct http2_stream *stream, const struct response *response)
{
    stream->trailer_count = add_trailers(response, stream->trailers);
    for (size_t i = 0; i < stream->trailer_count; i++) {
        nghttp2_nv *field = &stream->trailers[i];

        /* Nearly every trailer is the status of a successful call. */
        if (field->valuelen == 1 && field->value[0] == '0') {
            field->value = (uint8_t *)"0";
            field->flags |= NGHTTP2_NV_FLAG_NO_COPY_VALUE;
        } else {
            field->value =
                (uint8_t *)h2o_strdup(&stream->pool, (char *)field->value, field->valuelen).base;
        }
    }
}

/* Moves up to capacity_bytes of the response body to `buf`. Returns the number of bytes moved. */
static size_t move_body(struct http2_stream *stream, uint8_t *buf, size_t capacity_bytes)
{
    const size_t moved_bytes = http_send_queue_read(&stream->base.send_queue, buf, capacity_bytes);

    if (stream->unread_bytes > 0) {
        stream->unread_bytes -= moved_bytes;
        stream->connection->unread_bytes -= moved_bytes;
    }
    if (moved_bytes > 0) {
        stream->sent_at = http_now(stream->connection->server);
        stream->connection->base->last_sent_at = stream->sent_at;
    }
    return moved_bytes;
}

/* Writes the header of a frame (RFC 9113 4.1). */
static void write_frame_header(uint8_t *dst, size_t len_bytes, uint8_t type, uint8_t flags,
                               int32_t id)
{
    ms_be_put_u32(dst, (uint32_t)len_bytes << 8 | type);
    dst[4] = flags;
    ms_be_put_u32(dst + 5, (uint32_t)id);
}

/* Returns true if a DATA frame of len_bytes is the last one of a successful gRPC call. */
static bool is_grpc_end(const struct http2_stream *stream, size_t len_bytes)
{
    const nghttp2_nv *trailer = &stream->trailers[0];

    return stream->response_ended && len_bytes > 0 &&
           len_bytes == stream->base.send_queue.len_bytes &&
           !stream->connection->has_new_settings && stream->trailer_count == 1 &&
           h2o_memis(trailer->name, trailer->namelen, H2O_STRLIT("grpc-status")) &&
           h2o_memis(trailer->value, trailer->valuelen, H2O_STRLIT("0"));
}

/*
 * Writes a DATA frame straight to the output buffer, and the trailers if it ends a gRPC call.
 *
 * The trailers are constant, but encoding them with libnghttp2 would take about a tenth of a short
 * call's instructions. read_response_body() therefore tells libnghttp2 that the DATA frame ends the
 * stream. This callback writes the DATA frame without the END_STREAM flag, and then writes the
 * trailers as a HEADERS frame with that flag. That frame affects neither flow control nor the
 * header compression table, so libnghttp2's state stays correct.
 */
static int send_data(nghttp2_session *session, nghttp2_frame *frame, const uint8_t *header,
                     size_t len_bytes, nghttp2_data_source *source, void *ctx)
{
    /*
     * The trailer "grpc-status: 0" as a literal header field without indexing (RFC 7541 6.2.2). The
     * name and the value are each preceded by their length.
     */
    static const char fields[] = "\0\013grpc-status\0010";
    const size_t fields_bytes = sizeof(fields) - 1;
    const bool has_trailers = is_grpc_end(source->ptr, len_bytes);
    struct http2_connection *connection = ctx;
    uint8_t *data = http2_extend_output(connection, FRAME_HEADER_BYTES + len_bytes);

    (void)session;
    (void)header;
    write_frame_header(data, len_bytes, NGHTTP2_DATA,
                       has_trailers ? NGHTTP2_FLAG_NONE : frame->hd.flags, frame->hd.stream_id);
    (void)move_body(source->ptr, data + FRAME_HEADER_BYTES, len_bytes);
    if (has_trailers) {
        data = http2_extend_output(connection, FRAME_HEADER_BYTES + fields_bytes);
        write_frame_header(data, fields_bytes, NGHTTP2_HEADERS,
                           NGHTTP2_FLAG_END_HEADERS | NGHTTP2_FLAG_END_STREAM, frame->hd.stream_id);
        memcpy(data + FRAME_HEADER_BYTES, fields, fields_bytes);
    }
    return connection->out_bytes < HTTP2_WRITE_BYTES ? 0 : NGHTTP2_ERR_PAUSE;
}

/* Tells libnghttp2 the length of the next DATA frame, which send_data() then writes at once. */
static ssize_t read_response_body(nghttp2_session *session, int32_t id, uint8_t *buf,
                                  size_t capacity_bytes, uint32_t *flags,
                                  nghttp2_data_source *source, void *ctx)
{
    struct http2_stream *stream = source->ptr;
    const size_t len_bytes = MIN(stream->base.send_queue.len_bytes, capacity_bytes);

    (void)buf;
    (void)ctx;
    *flags |= len_bytes > 0 ? NGHTTP2_DATA_FLAG_NO_COPY : NGHTTP2_DATA_FLAG_NONE;
    if (is_grpc_end(stream, len_bytes)) {
        *flags |= NGHTTP2_DATA_FLAG_EOF;
        return (ssize_t)len_bytes;
    }
    if (len_bytes < stream->base.send_queue.len_bytes) {
        return (ssize_t)len_bytes;
    }
    if (!stream->response_ended) {
        http_queue_on_sent(&stream->base);
        return len_bytes > 0 ? (ssize_t)len_bytes : NGHTTP2_ERR_DEFERRED;
    }
    *flags |= NGHTTP2_DATA_FLAG_EOF;
    if (stream->trailer_count > 0) {
        *flags |= NGHTTP2_DATA_FLAG_NO_END_STREAM;
        if (nghttp2_submit_trailer(session, id, stream->trailers, stream->trailer_count) != 0) {
            return NGHTTP2_ERR_CALLBACK_FAILURE;
        }
    }
    return (ssize_t)len_bytes;
}

/*
 * Restarts the timer that detects slow readers, unless the connection already has unsent response
 * data. Call this function before queuing response data.
 */
static void start_send_timer(const struct http2_stream *stream)
{
    struct http_connection *base = stream->connection->base;

    if (base->responses.bytes == 0) {
        base->last_sent_at = http_now(stream->connection->server);
    }
}

static size_t add_headers(struct http2_stream *stream, const struct response *response,
                          nghttp2_nv *fields)
{
    h2o_context_t *context = &stream->connection->server->context;
    h2o_headers_t headers = {0};
    h2o_timestamp_t now;
    size_t count = 0;

    /* Omit all other headers for gRPC, because gRPC clients ignore them. */
    if (response->type == RESPONSE_GRPC) {
        fields[0] = field_of(H2O_STRLIT("content-type"), H2O_STRLIT("application/grpc"));
        fields[0].flags |= NGHTTP2_NV_FLAG_NO_COPY_VALUE;
        return 1;
    }
    h2o_get_timestamp(context, &stream->pool, &now);
    fields[count++] = field_of(H2O_STRLIT("server"), H2O_STRLIT(HTTP_SERVER_NAME));
    fields[count++] = field_of(H2O_STRLIT("date"), now.str->rfc1123, H2O_TIMESTR_RFC1123_LEN);
    http_add_cors(&stream->base, &headers);
    if (!stream->response_ended) {
        http_add_stream_headers(&stream->pool, &headers);
    }
    http_add_headers(&stream->pool, &headers, response);
    for (size_t i = 0; i < headers.size; i++) {
        const h2o_header_t *header = &headers.entries[i];

        fields[count++] =
            field_of(header->name->base, header->name->len, header->value.base, header->value.len);
    }
    return count;
}

/* Submits the response headers. If length_bytes is negative, Content-Length is omitted. */
static void submit(struct http2_stream *stream, const struct response *response,
                   ssize_t length_bytes, bool has_body)
{
    nghttp2_data_provider provider = {.source.ptr = stream, .read_callback = read_response_body};
    nghttp2_nv fields[FIELDS_MAX];
    size_t count = 0;
    char status[DIGITS_MAX];
    char length[DIGITS_MAX];

    fields[count++] = decimal_field_of(H2O_STRLIT(":status"), status, (uint64_t)response->status);
    count += add_headers(stream, response, fields + count);
    if (length_bytes >= 0) {
        fields[count++] =
            decimal_field_of(H2O_STRLIT("content-length"), length, (uint64_t)length_bytes);
    }
    if (!has_body) {
        count += add_trailers(response, fields + count);
    }
    assert(count <= FIELDS_MAX);
    stream->response_started = true;
    stream->sent_at = http_now(stream->connection->server);
    if (nghttp2_submit_response(stream->connection->session, stream->id, fields, count,
                                has_body ? &provider : NULL) != 0) {
        http2_reset(stream, NGHTTP2_INTERNAL_ERROR);
    }
    http2_schedule_flush(stream->connection);
}

/*
 * Updates the connection's estimate of the size of future responses. The new estimate is len_bytes
 * or half of the previous estimate, whichever is larger.
 */
static void update_response_estimate(struct http2_connection *connection, size_t len_bytes)
{
    size_t half_bytes = connection->response_estimate_bytes / 2;

    connection->response_estimate_bytes = len_bytes > half_bytes ? len_bytes : half_bytes;
}

void http2_respond(struct http_exchange *exchange, const struct response *response)
{
    struct http2_stream *stream = (struct http2_stream *)exchange;
    bool has_content_length = response->type != RESPONSE_EMPTY && response->type != RESPONSE_GRPC;
    bool has_body =
        response->type != RESPONSE_EMPTY && response->body_bytes > 0 && !http_is_head(exchange);

    if (has_body) {
        start_send_timer(stream);
        http_send_queue_add(&stream->base.send_queue, response->body, response->body_bytes,
                            response->body_is_stable);
        stream->unread_bytes = response->body_bytes;
        stream->connection->unread_bytes += response->body_bytes;
        save_trailers(stream, response);
    }
    http2_clear_pending(stream);
    update_response_estimate(stream->connection, has_body ? response->body_bytes : 0);
    stream->response_ended = true;
    submit(stream, response, has_content_length ? (ssize_t)response->body_bytes : -1, has_body);
}

void http2_stream_response(struct http_exchange *exchange)
{
    struct http2_stream *stream = (struct http2_stream *)exchange;

    http2_clear_pending(stream);
    http2_schedule_flush(stream->connection);
}

static void resume(struct http2_stream *stream)
{
    /*
     * Ignore an error. It means only that libnghttp2 was not waiting for response data, or that the
     * stream is closing.
     */
    (void)nghttp2_session_resume_data(stream->connection->session, stream->id);
    stream->sent_at = http_now(stream->connection->server);
    http2_schedule_flush(stream->connection);
}

void http2_send(struct http_exchange *exchange, const struct response *headers,
                struct http_chunk *chunk, size_t len_bytes)
{
    struct http2_stream *stream = (struct http2_stream *)exchange;
    bool was_empty = stream->base.send_queue.first == NULL;

    start_send_timer(stream);
    http_send_queue_pack(&stream->base.send_queue, chunk, len_bytes);
    if (!stream->response_started) {
        submit(stream, headers, -1, true);
    } else if (was_empty) {
        resume(stream);
    }
}

void http2_end(struct http_exchange *exchange, const struct response *end)
{
    struct http2_stream *stream = (struct http2_stream *)exchange;

    save_trailers(stream, end);
    stream->response_ended = true;
    resume(stream);
}

void http2_response_setup(nghttp2_session_callbacks *callbacks)
{
    nghttp2_session_callbacks_set_send_data_callback(callbacks, send_data);
}
