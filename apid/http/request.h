/*
 * A raw HTTP request, as the HTTP layer passes it to an API front end.
 */
#ifndef METASTORE_APID_HTTP_REQUEST_H
#define METASTORE_APID_HTTP_REQUEST_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "apid/http/framing.h"

/* An unparsed part of a request. `data` is NULL if the part is absent. */
struct request_text {
    const char *data;
    size_t len_bytes;
};

struct request_input {
    struct request_text method;
    struct request_text target; /* Path and query string, not percent-decoded. */
    struct request_text if_match;
    struct request_text if_none_match;
    /* The request has more than one If-Match header; if_match holds only the last. */
    bool if_match_repeated;
    bool if_none_match_repeated;
    struct request_text content_type;
    uint64_t timeout_ms; /* Client timeout from the grpc-timeout header, or 0 if there is none. */
    bool has_content_range;
    bool is_encoded; /* The request has a Content-Encoding other than "identity". */
    enum framing_defect framing;
    struct request_text body;
    bool is_too_large; /* The body exceeded the size limit and was discarded. */
    bool is_partial;   /* The body has not arrived yet and will be streamed; see http_stream(). */
};

#endif
