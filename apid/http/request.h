/*
 * input: what HTTP brings of a request, before anybody has understood it.
 */
#ifndef METASTORE_APID_HTTP_REQUEST_H
#define METASTORE_APID_HTTP_REQUEST_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "apid/http/framing.h"

/* A part of the request as it came; data is NULL when the part is absent. */
struct request_text {
    const char *data;
    size_t len_bytes;
};

struct request_input {
    struct request_text method;
    struct request_text target; /* as in the request line, undecoded */
    struct request_text if_match;
    struct request_text if_none_match;
    bool if_match_repeated; /* more than one such header line: a list, of which one is kept */
    bool if_none_match_repeated;
    struct request_text content_type;
    uint64_t timeout_ms; /* how long the client waits (grpc-timeout); 0: it does not say */
    bool has_content_range;
    bool is_encoded; /* the body, by a Content-Encoding */
    enum framing_defect framing;
    struct request_text body;
    bool is_too_large; /* the body is longer than options.body_max, and was not kept */
    bool is_partial;   /* the body is yet to come: see http_stream */
};

#endif
