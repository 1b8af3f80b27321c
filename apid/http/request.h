/*
 * A raw HTTP request, as the HTTP layer passes it to an API front end.
 */
#ifndef METASTORE_APID_HTTP_REQUEST_H
#define METASTORE_APID_HTTP_REQUEST_H

#include <stddef.h>
#include <stdint.h>

#include "apid/http/framing.h"
#include "common/base/bytes.h"

/* Returns true if `path`, which has no query string, is /ui or lies under /ui/. */
static inline bool request_is_console_path(struct ms_bytes path)
{
    return ms_bytes_skip(&path, "/ui") && (path.len_bytes == 0 || path.data[0] == '/');
}

/*
 * The address of a client. Only the first 64 bits of an IPv6 address are kept, because one host can
 * own all addresses that share those bits. On a Unix-domain socket, each local user counts as one
 * address.
 */
struct http_address {
    uint8_t bytes[16];
};

/* The unparsed parts of a request. The `data` of an absent part is NULL. */
struct request_input {
    struct ms_bytes method;
    struct ms_bytes target; /* Path and query string, not percent-decoded. */
    struct ms_bytes if_match;
    struct ms_bytes if_none_match;
    /* The request has more than one If-Match header; if_match holds only the last. */
    bool if_match_repeated;
    bool if_none_match_repeated;
    struct ms_bytes content_type;
    uint64_t timeout_ms; /* Client timeout from the grpc-timeout header, or 0 if there is none. */
    bool has_content_range;
    bool is_encoded; /* The request has a Content-Encoding other than "identity". */
    enum framing_defect framing;
    struct ms_bytes body;
    bool is_too_large; /* The body exceeded the size limit and was discarded. */
    bool is_evicted;   /* The body of a gRPC call was discarded, because memory is short. */
    bool is_websocket; /* See websocket.h. */
    bool is_partial;   /* The body has not arrived yet and will be streamed; see http_stream(). */
};

#endif
