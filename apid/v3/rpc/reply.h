/*
 * Formats messages and errors as HTTP responses, for gRPC or the JSON gateway.
 *
 *            unary call                         streaming call
 *   gRPC     5-byte prefix and the message      a sequence of prefixed messages
 *            grpc-status in the trailers        grpc-status in the trailers
 *   JSON     the message, with status 200       {"result":...} lines, one per HTTP chunk
 *            {"error":...}, with an error code  a final {"error":...} line
 *
 * The returned responses can be passed to http_respond(), http_send() and http_end(). Their memory
 * is normally freed when the HTTP request ends. Streamed messages are the exception: each is freed
 * as soon as it has been sent, so that a long stream does not accumulate memory.
 */
#ifndef METASTORE_APID_V3_RPC_REPLY_H
#define METASTORE_APID_V3_RPC_REPLY_H

#include "apid/http/http.h"
#include "apid/v3/rpc/error.h"
#include "common/base/wire.h"
#include "common/status/metrics.h"
#include "common/v3/codec.h"

/* Size of the prefix of every gRPC message: a compression flag and the length. */
#define REPLY_FRAME_BYTES 5

struct reply_frame {
    bool is_compressed;
    size_t len_bytes;
};

/* The format of the prefix, in requests and responses. */
static MS_WIRE_INLINE void reply_wire_frame(struct ms_wire *wire, struct reply_frame *frame)
{
    MS_WIRE_U8(wire, &frame->is_compressed);
    MS_WIRE_BE32(wire, &frame->len_bytes);
}

/* Writes the prefix of an uncompressed gRPC message. */
static inline void reply_write_frame(uint8_t dst[static REPLY_FRAME_BYTES], size_t len_bytes)
{
    struct ms_wire wire = ms_wire_writer(dst, REPLY_FRAME_BYTES);

    reply_wire_frame(&wire, &(struct reply_frame){.len_bytes = len_bytes});
}

struct reply {
    struct http_exchange *exchange;
    const struct v3_call *call;
    const struct v3_codec *codec; /* v3_proto for gRPC, or v3_json for the JSON gateway. */
    struct ms_metrics *metrics;   /* Counts the bytes of the messages. May be NULL. */
    /* If true, an error response includes grpc-accept-encoding in its trailers. */
    bool send_accept_encoding;
};

/* Returns true if the call uses gRPC rather than JSON. */
bool reply_is_grpc(const struct reply *reply);

/* Returns an upper bound on the size of the response for a store result of result_bytes. */
size_t reply_bytes_max(const struct reply *reply, size_t result_bytes);

/*
 * Builds the complete response to a unary call. Returns false if the response does not fit within
 * the server's memory limit for unsent responses.
 */
bool reply_message(const struct reply *reply, const void *message, struct response *out);

/* Encodes and sends one message of a streaming response. */
void reply_send(const struct reply *reply, const void *message);

/* Like reply_send(), but appends a copy of encoded protobuf fields to the message. Only for gRPC.
 */
void reply_send_with_fields(const struct reply *reply, const void *message, struct ms_bytes fields);

/* Returns the status and headers that precede the first message of a stream. */
struct response reply_headers(const struct reply *reply);

/*
 * Returns the struct response that ends a stream, for use with http_end(). For gRPC, its trailers
 * hold `code` and `text`.
 */
struct response reply_end(const struct reply *reply, enum v3_code code, const char *text);

/*
 * Returns the line that reports an error at the end of a JSON stream, because JSON streams have no
 * trailers. Returns no bytes for gRPC.
 */
struct ms_bytes reply_error_chunk(const struct reply *reply, enum v3_code code, const char *text);

/* Returns the complete error response for a call that has not sent anything yet. */
struct response reply_error(const struct reply *reply, enum v3_code code, const char *text);

#endif
