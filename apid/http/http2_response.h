/*
 * Submits HTTP/2 responses to libnghttp2.
 */
#ifndef METASTORE_APID_HTTP_HTTP2_RESPONSE_H
#define METASTORE_APID_HTTP_HTTP2_RESPONSE_H

#include "apid/http/http2_session.h"

/* Implements http_respond() for HTTP/2. */
void http2_respond(struct http_exchange *exchange, const struct response *response);

/* Implements http_send_chunk() for HTTP/2. Takes ownership of `chunk`. */
void http2_send(struct http_exchange *exchange, const struct response *headers,
                struct http_chunk *chunk, size_t len_bytes);

/* Implements http_end() for HTTP/2. */
void http2_end(struct http_exchange *exchange, const struct response *end);

/* Implements http_stream_response(). */
void http2_stream_response(struct http_exchange *exchange);

/* Registers the libnghttp2 callbacks that send responses. */
void http2_response_setup(nghttp2_session_callbacks *callbacks);

#endif
