/*
 * Converts between libh2o's header lists and apid's structs. Both HTTP/1 and HTTP/2 use these
 * header lists.
 */
#ifndef METASTORE_APID_HTTP_HEADERS_H
#define METASTORE_APID_HTTP_HEADERS_H

#include "apid/http/private.h"
#include "apid/http/response.h"

/* Borrows a string of libh2o. */
static inline struct ms_bytes http_text_of(h2o_iovec_t bytes)
{
    return ms_bytes_of(bytes.base, bytes.len);
}

/* Copies the request headers that apid uses into `input`. */
void http_read_headers(const h2o_headers_t *headers, struct request_input *input);

/* Adds the headers of `response` to `headers`, except Content-Length. */
void http_add_headers(h2o_mem_pool_t *pool, h2o_headers_t *headers,
                      const struct response *response);

/*
 * Writes `number` in decimal, placing the last digit just before `end`. Writes at most 20 digits.
 * Returns a pointer to the first digit.
 */
char *http_write_decimal(char *end, uint64_t number);

/* Adds the header that keeps nginx from buffering a streaming response. */
void http_add_stream_headers(h2o_mem_pool_t *pool, h2o_headers_t *headers);

#endif
