/*
 * Complete and streaming responses over HTTP/1.
 */
#ifndef METASTORE_APID_HTTP_HTTP1_RESPONSE_H
#define METASTORE_APID_HTTP_HTTP1_RESPONSE_H

#include "apid/http/exchange.h"
#include "apid/http/private.h"

/* Implements http_protocol.respond. */
void http1_respond(struct http_exchange *base, const struct response *response);

/*
 * Detects a client disconnect during a streaming response. libh2o itself does not read from the
 * socket until the response has ended.
 */
void http1_on_client_read(h2o_socket_t *socket, const char *error);

/* Implements http_protocol.detect_disconnect. */
void http1_detect_disconnect(struct http_exchange *base);

/* Implements http_protocol.send. */
void http1_send_chunk(struct http_exchange *base, const struct response *headers,
                      struct http_chunk *chunk, size_t len_bytes);

/* Implements http_protocol.end. */
void http1_end_response(struct http_exchange *base, const struct response *end);

/*
 * Converts libh2o's own error responses (such as 400, 413 and 417) to apid's JSON format. libh2o
 * generates these errors before a request reaches apid's handlers.
 */
void http1_on_setup_ostream(h2o_filter_t *self, h2o_req_t *request, h2o_ostream_t **slot);

#endif
