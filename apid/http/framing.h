/*
 * Checks that an HTTP/1 request has an unambiguous body length and Host.
 *
 * If the Content-Length, Transfer-Encoding or Host headers conflict, libh2o silently picks one. A
 * proxy might pick another, and then disagree with apid about where the next request starts
 * (request smuggling, RFC 9112 11.2). libh2o does not pass these headers on, so this module looks
 * for conflicts in the raw request. It does not depend on libh2o.
 */
#ifndef METASTORE_APID_HTTP_FRAMING_H
#define METASTORE_APID_HTTP_FRAMING_H

#include <stddef.h>

#include "common/base/bytes.h"

enum framing_defect {
    FRAMING_VALID,
    /*
     * The request has Content-Length headers that differ, or Transfer-Encoding with another of
     * these headers or with HTTP/1.0.
     */
    FRAMING_LENGTH,
    /* A header continues on the next line (RFC 9112 5.2). libh2o would ignore the continuation. */
    FRAMING_FOLDED,
    FRAMING_HOST, /* More than one Host header, or none in HTTP/1.1 (RFC 9112 3.2). */
};

/* Returns `text` without the spaces and tabs at both ends. */
static inline struct ms_bytes framing_trim(struct ms_bytes text)
{
    while (text.len_bytes > 0 &&
           (text.data[text.len_bytes - 1] == ' ' || text.data[text.len_bytes - 1] == '\t')) {
        text.len_bytes--;
    }
    while (text.len_bytes > 0 && (text.data[0] == ' ' || text.data[0] == '\t')) {
        text = ms_bytes_of(text.data + 1, text.len_bytes - 1);
    }
    return text;
}

/*
 * Scans a raw request line and header section that libh2o has already parsed, and returns the
 * defect found or FRAMING_VALID. Bytes after the empty line that ends the headers are ignored.
 */
enum framing_defect framing_check(const char *headers, size_t len_bytes, bool is_http_1_1);

/*
 * Finds the value of the first header with credentials in the start of a raw request, which need
 * not be complete or valid. Returns its offset, and sets *value_bytes, to 0 if there is none.
 */
size_t framing_find_credentials(const char *request, size_t len_bytes, size_t *value_bytes);

#endif
