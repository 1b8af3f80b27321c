/*
 * HTTP/2 support, implemented with libnghttp2 on libh2o's sockets.
 *
 *   http2.c           connection I/O, timeouts and shutdown
 *   http2_stream.c    request headers and bodies
 *   http2_flow.c      flow control of request bodies
 *   http2_response.c  responses
 *   http2_session.c   state that the files above share, and limits on abuse
 *
 * libnghttp2 handles framing, header compression and flow control. It invokes callbacks from
 * nghttp2_session_mem_recv() and nghttp2_session_mem_send(), and those callbacks must not call
 * either function. Frames may be submitted at any time. All frames submitted in one event loop
 * iteration are sent in one write (see http2_schedule_flush()).
 */
#ifndef METASTORE_APID_HTTP_HTTP2_H
#define METASTORE_APID_HTTP_HTTP2_H

#include "apid/http/protocol.h"

extern const struct http_protocol http2_protocol;

/*
 * Starts serving HTTP/2 on a connection, and processes any input that has already arrived. Closes
 * the connection if libnghttp2 runs out of memory.
 */
void http2_start(struct http_connection *base);

#endif
