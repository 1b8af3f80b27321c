/*
 * Parser of an HTTP/1 request line and its headers (RFC 9112 3 and 5).
 *
 * libh2o's own parser keeps the blanks at the end of a header's value, and libh2o then rejects a
 * valid Content-Length, Transfer-Encoding or Expect before apid sees the request. This module
 * replaces that parser in the way that chunked_decoder.h describes.
 */
#ifndef METASTORE_APID_HTTP_REQUEST_PARSER_H
#define METASTORE_APID_HTTP_REQUEST_PARSER_H

#include <stddef.h>

enum {
    REQUEST_PARSER_INVALID = -1,
    REQUEST_PARSER_INCOMPLETE = -2, /* More input is needed. */
};

/* One header line. The layout must match libh2o's. */
struct phr_header {
    const char *name; /* NULL for a folded line. */
    size_t name_bytes;
    const char *value;
    size_t value_bytes;
};

/*
 * Parses the start of `input`, and returns the length of the request up to its body, or one of the
 * results above. The outputs point into `input`. *header_count is the capacity of `headers`, and
 * receives their number. seen_bytes is the length of `input` in an earlier call that found it
 * incomplete, or 0.
 */
int phr_parse_request(const char *input, size_t len_bytes, const char **method,
                      size_t *method_bytes, const char **target, size_t *target_bytes,
                      int *minor_version, struct phr_header *headers, size_t *header_count,
                      size_t seen_bytes);

#endif
