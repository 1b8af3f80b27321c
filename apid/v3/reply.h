/*
 * reply: how messages and errors are said to a client: in JSON, or as gRPC has it.
 *
 *            a call                             a stream
 *   gRPC     5 bytes and the message            the same, one after the other
 *            trailers: grpc-status              trailers: grpc-status
 *   JSON     the message, status 200            {"result":...} lines, one HTTP chunk each
 *            {"error":...}, status as the code  an {"error":...} line
 *
 * Answers are ready for http_answer, http_send and http_end; their memory is the exchange's. That
 * of the pieces is not, for a stream may have any number of them.
 */
#ifndef METASTORE_APID_V3_REPLY_H
#define METASTORE_APID_V3_REPLY_H

#include <stdbool.h>

#include "apid/http/http.h"
#include "apid/v3/codec.h"
#include "apid/v3/error.h"

/* In front of each message of gRPC: whether it is compressed, and its length. */
#define REPLY_FRAME_BYTES 5

struct reply {
    struct http_exchange exchange;
    const struct v3_call *call;
    const struct v3_codec *codec; /* v3_proto: gRPC */
    bool send_accept_encoding;         /* the end tells which compressions may be used */
};

bool reply_is_grpc(const struct reply *reply);

/* The whole answer to a call. False: too many answers wait for their clients. */
bool reply_message(const struct reply *reply, const void *message, struct response *out);

/* Sends a piece of a stream. */
void reply_send(const struct reply *reply, const void *message);

/* What goes out in front of the first piece. */
struct response reply_headers(const struct reply *reply);

/* The end of a stream behind the pieces. */
struct response reply_end(const struct reply *reply, enum v3_code code, const char *text);

/* JSON has no trailers: an error behind pieces is another one. Empty with gRPC. */
struct v3_span reply_error_chunk(const struct reply *reply, enum v3_code code, const char *text);

/* An error before anything else was said. */
struct response reply_error(const struct reply *reply, enum v3_code code, const char *text);

#endif
