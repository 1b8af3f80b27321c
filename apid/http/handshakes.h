/*
 * Paces TLS handshakes, so that established connections go first.
 *
 * A step of a handshake costs as much as hundreds of requests, and libh2o would run the steps of
 * all readable sockets in one event loop iteration. Instead, a connection whose input has arrived
 * waits for its turn, while that input stays in the kernel. A silent connection holds no turn.
 * A connection waits once for each flight, that is, for what it sends between the server's writes.
 *
 * Turns are given in rounds, and new connections start only between rounds. The server thus starts
 * no more handshakes than it can finish before they time out or are evicted.
 */
#ifndef METASTORE_APID_HTTP_HANDSHAKES_H
#define METASTORE_APID_HTTP_HANDSHAKES_H

#include "apid/http/private.h"

/* Maximum turns that one event loop iteration gives. */
#define HANDSHAKES_TURNS_MAX 32

/* Paces a connection until its protocol is known. Its socket must be reading. */
void handshakes_add(struct http_connection *connection);

/* Forgets a connection that has been closed, if it was paced. */
void handshakes_remove(struct http_connection *connection);

/* Selects the handshakes that continue in the next event loop iteration. Call it once in each. */
void handshakes_pump(struct http_server *server);

#endif
