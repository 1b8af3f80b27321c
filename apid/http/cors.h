/*
 * Cross-origin resource sharing (WHATWG Fetch 3.2, "CORS protocol").
 */
#ifndef METASTORE_APID_HTTP_CORS_H
#define METASTORE_APID_HTTP_CORS_H

#include "apid/http/private.h"

#define HTTP_CORS_HEADERS_MAX 6

/*
 * Responds to a request from a disallowed origin (403), to a request for a disallowed host name
 * (421), or to a CORS preflight request. Returns true if it sent a response.
 */
bool http_handle_cors(struct http_exchange *exchange, const struct request_input *input);

/* Adds the CORS response headers to `headers` if the request has an allowed Origin. */
void http_add_cors(const struct http_exchange *exchange, h2o_headers_t *headers);

#endif
