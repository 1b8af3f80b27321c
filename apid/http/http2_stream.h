/*
 * Receives HTTP/2 requests and dispatches them.
 */
#ifndef METASTORE_APID_HTTP_HTTP2_STREAM_H
#define METASTORE_APID_HTTP_HTTP2_STREAM_H

#include "apid/http/http2_session.h"

/* Registers the stream callbacks with libnghttp2. */
void http2_stream_setup(nghttp2_session_callbacks *callbacks);

/* Frees a stream. Calls on_gone if the request is still waiting for its response. */
void http2_stream_destroy(struct http2_stream *stream);

/*
 * Dispatches waiting requests and sends deferred window updates, as far as the connection's memory
 * limits now allow.
 */
void http2_resume_streams(struct http2_connection *connection);

/*
 * Rejects an incomplete request to free memory. Responds with 503, unless the request is a gRPC
 * call or was already dispatched. The API front end then responds.
 */
void http2_stream_reject(struct http2_stream *stream);

/* Implements http_set_retained_bytes() for HTTP/2. */
void http2_set_retained_bytes(struct http_exchange *exchange, size_t retained_bytes);

#endif
