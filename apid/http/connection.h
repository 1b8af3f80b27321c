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

/* Closes the socket. The protocol must have freed its state. May free the connection. */
void http_connection_close(struct http_connection *connection);

/*
 * Limit on the unsent bytes that the kernel buffers for a streaming response. apid can tell that a
 * client is reading only when the kernel accepts more data. A large buffer takes so long to drain
 * that a slow client would seem to have stopped reading.
 */
#define HTTP_STREAM_UNSENT_BYTES (128 << 10)

/* Limits the unsent bytes in the kernel (TCP_NOTSENT_LOWAT). 0 restores the default. */
void http_limit_unsent(const struct http_connection *connection, int unsent_bytes);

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
