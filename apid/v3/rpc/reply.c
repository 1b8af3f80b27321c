#include "apid/v3/rpc/reply.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "common/base/ascii.h"
#include "common/v3/proto.h"

/* The trailers are grpc-status, grpc-message and grpc-accept-encoding. */
#define TRAILERS_MAX 3

/*
 * An encoded response is at most this many times larger than the store result that it is built
 * from. Tiny keys are the worst case.
 */
#define PROTO_GROWTH 2
#define JSON_GROWTH  5

bool reply_is_grpc(const struct reply *reply)
{
    return reply->codec == &v3_proto;
}

size_t reply_bytes_max(const struct reply *reply, size_t result_bytes)
{
    return result_bytes * (reply_is_grpc(reply) ? PROTO_GROWTH : JSON_GROWTH);
}

/* ---- messages ---------------------------------------------------------------------------- */

/*
 * Text that the JSON gateway writes before and after each message. gRPC does not use this text, and
 * starts each message with a binary prefix instead.
 */
struct envelope {
    const char *prefix;
    const char *suffix;
};

static const struct envelope no_envelope = {"", ""};

/* Allocates the buffer for an encoded message. Returns NULL on failure. */
typedef void *alloc_fn(struct http_exchange *exchange, size_t size_bytes);

static void count_sent(const struct reply *reply, size_t len_bytes)
{
    if (reply->metrics != NULL) {
        ms_metrics_add_unshared(reply->metrics, MS_METRIC_GRPC_BYTES_SENT, len_bytes);
    }
}

/*
 * Encodes a message with its gRPC prefix or JSON envelope. Returns no bytes if `alloc` fails.
 */
static struct ms_bytes write_message(const struct reply *reply, const struct envelope *envelope,
                                     const struct v3_type *type, const void *message,
                                     alloc_fn *alloc)
{
    const size_t capacity = reply->codec->max_encoded_bytes(type, message);
    const size_t prefix_bytes = reply_is_grpc(reply) ? REPLY_FRAME_BYTES : strlen(envelope->prefix);
    const size_t suffix_bytes = reply_is_grpc(reply) ? 0 : strlen(envelope->suffix);
    uint8_t *text = alloc(reply->exchange, prefix_bytes + capacity + suffix_bytes);
    size_t len_bytes;

    if (text == NULL) {
        return (struct ms_bytes){0};
    }
    len_bytes = reply->codec->encode(type, message, text + prefix_bytes, capacity);
    count_sent(reply, len_bytes);
    if (reply_is_grpc(reply)) {
        reply_write_frame(text, len_bytes);
    } else {
        memcpy(text, envelope->prefix, prefix_bytes);
        memcpy(text + prefix_bytes + len_bytes, envelope->suffix, suffix_bytes);
    }
    return (struct ms_bytes){.data = text, .len_bytes = prefix_bytes + len_bytes + suffix_bytes};
}

static struct response response_of(int status, enum response_type type, struct ms_bytes body)
{
    return (struct response){.status = status,
                             .type = type,
                             .body = body.data,
                             .body_bytes = body.len_bytes,
                             .body_is_stable = true};
}

/* ---- gRPC trailers ---- */

/*
 * Percent-encodes `text` for the grpc-message trailer. Printable ASCII other than '%' is unchanged.
 */
static const char *escape(const struct reply *reply, const char *text)
{
    static const char digits[] = "0123456789ABCDEF";
    char *escaped = http_alloc(reply->exchange, 3 * strlen(text) + 1);
    char *at = escaped;

    for (; *text != '\0'; text++) {
        const uint8_t byte = (uint8_t)*text;

        if (ms_ascii_is_printable(byte) && byte != '%') {
            *at++ = (char)byte;
        } else {
            *at++ = '%';
            *at++ = digits[byte >> 4];
            *at++ = digits[byte & 15];
        }
    }
    *at = '\0';
    return escaped;
}

static void add_trailers(const struct reply *reply, enum v3_code code, const char *text,
                         struct response *response)
{
    static const struct response_trailer ok_status = {.name = "grpc-status", .value = "0"};
    struct response_trailer *trailers;
    char *number;

    if (code == V3_OK) {
        response->trailers = &ok_status;
        response->trailer_count = 1;
        return;
    }
    trailers = http_alloc(reply->exchange, TRAILERS_MAX * sizeof(*trailers));
    number = http_alloc(reply->exchange, 4);
    (void)snprintf(number, 4, "%d", (int)code);
    trailers[0] = (struct response_trailer){.name = "grpc-status", .value = number};
    trailers[1] = (struct response_trailer){.name = "grpc-message", .value = escape(reply, text)};
    response->trailers = trailers;
    response->trailer_count = 2;
    if (reply->send_accept_encoding) {
        trailers[response->trailer_count++] =
            (struct response_trailer){.name = "grpc-accept-encoding", .value = "identity,gzip"};
    }
}

/* ---- responses ---- */

static void *alloc_within_limit(struct http_exchange *exchange, size_t size_bytes)
{
    return http_has_space(exchange, size_bytes) ? http_alloc(exchange, size_bytes) : NULL;
}

bool reply_message(const struct reply *reply, const void *message, struct response *out)
{
    const struct ms_bytes body =
        write_message(reply, &no_envelope, reply->call->response, message, alloc_within_limit);

    if (body.data == NULL) {
        return false;
    }
    *out = reply_end(reply, V3_OK, "");
    out->body = body.data;
    out->body_bytes = body.len_bytes;
    return true;
}

static void *alloc_chunk(struct http_exchange *exchange, size_t size_bytes)
{
    (void)exchange;
    return http_chunk_alloc(size_bytes);
}

void reply_send(const struct reply *reply, const void *message)
{
    static const struct envelope result = {"{\"result\":", "}\n"};
    const struct response headers = reply_headers(reply);
    const struct ms_bytes chunk =
        write_message(reply, &result, reply->call->response, message, alloc_chunk);

    http_send_chunk(reply->exchange, &headers, (void *)chunk.data, chunk.len_bytes);
}

void reply_send_with_fields(const struct reply *reply, const void *message, struct ms_bytes fields)
{
    const struct v3_type *type = reply->call->response;
    const struct response headers = reply_headers(reply);
    const size_t first_bytes = v3_proto.max_encoded_bytes(type, message);
    const size_t len_bytes = first_bytes + fields.len_bytes;
    uint8_t *chunk = http_chunk_alloc(REPLY_FRAME_BYTES + len_bytes);

    assert(reply_is_grpc(reply));
    count_sent(reply, len_bytes);
    reply_write_frame(chunk, len_bytes);
    (void)v3_proto.encode(type, message, chunk + REPLY_FRAME_BYTES, first_bytes);
    memcpy(chunk + REPLY_FRAME_BYTES + first_bytes, fields.data, fields.len_bytes);
    http_send_chunk(reply->exchange, &headers, chunk, REPLY_FRAME_BYTES + len_bytes);
}

struct response reply_headers(const struct reply *reply)
{
    return response_of(200, reply_is_grpc(reply) ? RESPONSE_GRPC : RESPONSE_JSON,
                       (struct ms_bytes){0});
}

struct response reply_end(const struct reply *reply, enum v3_code code, const char *text)
{
    struct response end = reply_headers(reply);

    if (reply_is_grpc(reply)) {
        add_trailers(reply, code, text, &end);
    }
    return end;
}

struct ms_bytes reply_error_chunk(const struct reply *reply, enum v3_code code, const char *text)
{
    static const struct envelope envelope = {"{\"error\":", "}\n"};
    const int status = v3_http_status(code);
    const struct v3_stream_error error = {.grpc_code = code,
                                          .http_code = (uint32_t)status,
                                          .message = ms_bytes_of_text(text),
                                          .http_status =
                                              ms_bytes_of_text(response_reason_phrase(status)),
                                          .code = code};

    if (reply_is_grpc(reply)) {
        return (struct ms_bytes){0};
    }
    return write_message(reply, &envelope, &v3_stream_error_type, &error, http_alloc);
}

struct response reply_error(const struct reply *reply, enum v3_code code, const char *text)
{
    const struct v3_gateway_error error = {
        .error = ms_bytes_of_text(text), .message = ms_bytes_of_text(text), .code = code};

    if (reply_is_grpc(reply)) {
        return reply_end(reply, code, text);
    }
    if (reply->call->streams != V3_STREAMS_NOTHING) {
        return response_of(v3_http_status(code), RESPONSE_JSON,
                           reply_error_chunk(reply, code, text));
    }
    return response_of(
        v3_http_status(code), RESPONSE_JSON,
        write_message(reply, &no_envelope, &v3_gateway_error_type, &error, http_alloc));
}
