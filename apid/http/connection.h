/*
 * Operations on a client connection that do not depend on the HTTP version.
 */
#ifndef METASTORE_APID_HTTP_CONNECTION_H
#define METASTORE_APID_HTTP_CONNECTION_H

#include "apid/http/private.h"

/*
 * Makes libh2o recompute which events it polls on `socket`. Call it after every completed write.
 *
 * This works around a bug in libh2o 2.2.5. If a write starts between two loop iterations, libh2o
 * can keep polling for writability after the write has completed. libh2o then aborts when the
 * socket is reported as writable.
 */
void http_refresh_poll(h2o_socket_t *socket);

/*
 * Requests a lingering close: when the connection ends, its socket stays open briefly so that the
 * client can read the last response.
 */
void http_linger_on_close(struct http_connection *connection);

/* Makes the next read or write on the connection fail, so that the event loop closes it. */
void http_connection_abort(const struct http_connection *connection);

/* Implements http_client_process(). */
bool http_connection_process(const struct http_connection *connection, struct ucred *out);

/* Implements http_client_address(). */
struct http_address http_connection_address(const struct http_connection *connection);

/*
 * Returns whether a connection is idle, receiving a request or responding, based on the state of
 * its socket. This function is not used for HTTP/2 connections.
 */
enum http_phase http_connection_phase(const struct http_connection *connection);

/*
 * Records the connection's current phase. Returns true if the connection has been idle for too long
 * or has spent too long receiving one request.
 */
bool http_connection_timed_out(struct http_connection *connection, enum http_phase phase,
                               struct ms_instant now);

/* Returns true if http_limit_connection_age() applies to a connection that began at `since`. */
static inline bool http_is_too_old(const struct http_server *server, struct ms_instant since)
{
    return server->limits_age && ms_clock_elapsed_ms(since, ms_clock_now()) >= HTTP_AGE_LIMIT_MS;
}

#endif
