/*
 * Polling, lingering close, address and timeouts of a client connection.
 */
#include "apid/http/connection.h"

#include <fcntl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>

#include "common/base/wire.h"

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

void http_connection_close(struct http_connection *connection)
{
    /* With TLS, the socket outlives this call until its last record is sent. Treat it as new. */
    connection->protocol = connection->server->protocols[0];
    connection->protocol_state = NULL;
    if (ms_queue_is_linked(&connection->turn_node)) {
        ms_queue_remove(&connection->turn_node);
    }
    h2o_socket_close(connection->socket);
}

void http_limit_unsent(const struct http_connection *connection, int unsent_bytes)
{
    /* On a Unix-domain socket, this fails harmlessly. */
    (void)setsockopt(h2o_socket_get_fd(connection->socket), IPPROTO_TCP, TCP_NOTSENT_LOWAT,
                     &unsent_bytes, sizeof(unsent_bytes));
}

bool http_connection_process(const struct http_connection *connection, struct ucred *out)
{
    socklen_t size_bytes = sizeof(*out);

    return connection->is_unix && getsockopt(h2o_socket_get_fd(connection->socket), SOL_SOCKET,
                                             SO_PEERCRED, out, &size_bytes) == 0;
}

struct http_address http_connection_address(const struct http_connection *connection)
{
    struct http_address address = {{0}};
    struct ms_wire wire = ms_wire_writer(address.bytes, sizeof(address.bytes));
    union {
        struct sockaddr_storage storage;
        struct sockaddr any;
        struct sockaddr_in v4;
        struct sockaddr_in6 v6;
    } peer;
    struct ucred process;

    if (http_connection_process(connection, &process)) {
        /*
         * Build an address from the user ID. It starts with 0xff, the IPv6 multicast prefix, so
         * that it cannot equal the address of a TCP client.
         */
        ms_wire_constant(&wire, 0xff, 1);
        ms_wire_padding(&wire, 3);
        MS_WIRE_BE32(&wire, &process.uid);
        return address;
    }
    peer.any.sa_family = AF_UNSPEC;
    (void)h2o_socket_getpeername(connection->socket, &peer.any); /* libh2o caches it. */
    if (peer.any.sa_family == AF_INET) {
        /* Store the address as an IPv4-mapped IPv6 address (RFC 4291 2.5.5.2). */
        ms_wire_padding(&wire, 10);
        ms_wire_constant(&wire, 0xffff, 2);
        ms_wire_array(&wire, &peer.v4.sin_addr, sizeof(peer.v4.sin_addr));
    } else if (peer.any.sa_family == AF_INET6) {
        memcpy(address.bytes, &peer.v6.sin6_addr,
               IN6_IS_ADDR_V4MAPPED(&peer.v6.sin6_addr) ? 16 : 8);
    }
    return address;
}

enum http_phase http_connection_phase(const struct http_connection *connection)
{
    if (connection->is_negotiating &&
        (connection->tls != NULL || connection->socket->input->size > 0)) {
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
    const uint64_t idle_ms =
        connection->server->limits_age ? HTTP_AGE_LIMIT_MS : options->idle_timeout_ms;

    if (phase != connection->phase) {
        connection->phase = phase;
        connection->phase_since = now;
    }
    return phase != HTTP_RESPONDING &&
           ms_clock_elapsed_ms(connection->phase_since, now) >=
               (phase == HTTP_IDLE ? idle_ms : options->arrival_timeout_ms);
}
