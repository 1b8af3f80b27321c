/*
 * Makes gRPC clients use their other endpoints while this member cannot serve.
 *
 * A gRPC client sends calls to every endpoint that has completed the HTTP/2 handshake, whatever its
 * health. etcd therefore does not respond at all until it can serve. That also fails health probes
 * and diagnostic calls, which look like any other client until they make their call. So:
 *
 *   1. The server's SETTINGS frame is held back briefly. Meanwhile a client connects to its other
 *      endpoints, and a probe still gets its response in time.
 *   2. A call that the member cannot serve ends the connection, in a way that makes the client
 *      send the call again by itself.
 *   3. That client reconnects at once, and is held until the member can serve. If it has no other
 *      endpoint, its call thus waits as it would for etcd.
 *
 * A client that sends a request without waiting for the handshake does not balance in this way. It
 * is neither held nor diverted.
 */
#ifndef METASTORE_APID_HTTP_HTTP2_DIVERT_H
#define METASTORE_APID_HTTP_HTTP2_DIVERT_H

#include "apid/http/http2_session.h"

/* Holds back the output of a new connection, if the server is diverting clients. */
void http2_hold(struct http2_connection *connection);

/* Sends the output of a held connection once its time is up, or the server no longer diverts. */
void http2_check_hold(struct http2_connection *connection, struct ms_instant now);

/* Exempts the connection from being held and diverted, if its SETTINGS frame asks for that. */
void http2_read_settings(struct http2_connection *connection, const nghttp2_settings *settings);

/* Exempts the connection from being held and diverted. */
void http2_exempt(struct http2_connection *connection);

/* Implements http_divert(). */
bool http2_divert(struct http_exchange *exchange, bool resends_on_error);

#endif
