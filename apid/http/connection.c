/*
 * Polling, lingering close and timeouts of a client connection.
 */
#include "apid/http/connection.h"

#include <fcntl.h>

void http_refresh_poll(h2o_socket_t *socket)
{
    if (h2o_socket_is_reading(socket)) {
        h2o_socket_read_start(socket, socket->_cb.read);
    } else {
        h2o_socket_read_stop(socket);
    }
}

/*
 * Keeps a duplicate of the socket open until the client closes the connection or a time limit
 * expires (RFC 9112 9.6). If the socket were closed with unread input, the kernel would reset the
 * connection, and the client might never see the response.
 */
void http_linger_on_close(struct http_connection *connection)
{
    if (connection->linger_fd < 0) {
        connection->linger_fd = fcntl(h2o_socket_get_fd(connection->socket), F_DUPFD_CLOEXEC, 0);
    }
}

void http_connection_abort(const struct http_connection *connection)
{
    /* shutdown() fails only if the client has already disconnected. */
    (void)shutdown(h2o_socket_get_fd(connection->socket), SHUT_RDWR);
}

enum http_phase http_connection_phase(const struct http_connection *connection)
{
    if (connection->is_negotiating && connection->tls != NULL) {
        return HTTP_ARRIVING;
    }
    if (!h2o_socket_is_reading(connection->socket)) {
        /* libh2o stops reading once a complete request has arrived, so a response is now due. */
        return HTTP_RESPONDING;
    }
    return connection->socket->input->size > 0 ? HTTP_ARRIVING : HTTP_IDLE;
}

bool http_connection_timed_out(struct http_connection *connection, enum http_phase phase,
                               struct ms_instant now)
{
    const struct http_options *options = &connection->server->options;

    if (phase != connection->phase) {
        connection->phase = phase;
        connection->phase_since = now;
    }
    return phase != HTTP_RESPONDING &&
           ms_clock_elapsed_ms(connection->phase_since, now) >=
               (phase == HTTP_IDLE ? options->idle_timeout_ms : options->arrival_timeout_ms);
}
