/*
 * Operations on a client connection that do not depend on the HTTP version.
 */
#ifndef METASTORE_APID_HTTP_CONNECTION_H
#define METASTORE_APID_HTTP_CONNECTION_H

#include "apid/http/private.h"

/*
 * Makes libh2o recompute which events it polls on `socket`. Call it after every completed write.
 *
 * This works around a bug in libh2o 2.2.5. For a write started between two loop iterations, libh2o
 * may keep polling for writability after the write has completed, and it aborts when that event
 * fires.
 */
void http_refresh_poll(h2o_socket_t *socket);

/*
 * Requests a lingering close: when the connection ends, its socket stays open briefly so that the
 * client can read the last response.
 */
void http_linger_on_close(struct http_connection *connection);

/*
 * Returns the phase (idle, receiving a request or responding) of a connection that is not using
 * HTTP/2, based on the state of its socket.
 */
enum http_phase http_connection_phase(const struct http_connection *connection);

/*
 * Records the connection's current phase. Returns true if the connection has been idle for too long
 * or has spent too long receiving one request.
 */
bool http_connection_timed_out(struct http_connection *connection, enum http_phase phase,
                               struct ms_instant now);

#endif
