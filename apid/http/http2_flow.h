/*
 * Flow control of HTTP/2 request bodies.
 *
 * A stream's initial window holds the largest body, so a request needs no additional round trip.
 * While the bodies of a connection use too much memory, the connection is *throttled*: the server
 * announces a small window, and replenishes it only for the oldest incomplete bodies.
 */
#ifndef METASTORE_APID_HTTP_HTTP2_FLOW_H
#define METASTORE_APID_HTTP_HTTP2_FLOW_H

#include "apid/http/http2_session.h"

/* Submits the first SETTINGS frame, and the connection's window. Returns 0 or libnghttp2's error.
 */
int http2_flow_start(struct http2_connection *connection);

/* Call it when the client has acknowledged SETTINGS. Returns 0 or libnghttp2's error. */
int http2_flow_on_acknowledged(struct http2_connection *connection);

/* Returns len_bytes of received data to the connection's window. Returns 0 or libnghttp2's error.
 */
int http2_flow_open_connection(struct http2_connection *connection, size_t len_bytes);

/*
 * Returns len_bytes to the stream's window, plus any amount that was deferred earlier. If a memory
 * limit is exceeded, defers the update instead. Returns 0 or libnghttp2's error.
 */
int http2_flow_open_stream(struct http2_stream *stream, size_t len_bytes);

/* Ends the throttling and sends deferred window updates, as far as the memory limits now allow. */
void http2_flow_resume(struct http2_connection *connection);

#endif
