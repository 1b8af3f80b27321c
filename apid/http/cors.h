/*
 * Cross-origin resource sharing (WHATWG Fetch 3.2, "CORS protocol").
 */
#ifndef METASTORE_APID_HTTP_CORS_H
#define METASTORE_APID_HTTP_CORS_H

#include "apid/http/private.h"

#define HTTP_CORS_HEADERS_MAX 6

/*
 * Responds to a request from a disallowed origin (403), to a request for a disallowed host name
 * (421), or to an OPTIONS request. Returns true if it sent a response.
 */
bool http_handle_cors(struct http_exchange *exchange, const struct request_input *input);

/* Returns true if http_handle_cors() would reject the request for its origin or its host name. */
bool http_is_blocked(struct http_exchange *exchange, const struct request_input *input);

/*
 * Returns true if the request comes from a page of another origin that is not allowed by name. Even
 * if all origins are allowed, that page must not read with the credentials that a browser adds.
 */
bool http_is_foreign(struct http_exchange *exchange);

/* Adds the CORS response headers to `headers` if the request has an allowed Origin. */
void http_add_cors(const struct http_exchange *exchange, h2o_headers_t *headers);

#endif
