/*
 * Limits the total memory of requests, the time to receive a request, and the idle time of
 * connections. One check enforces all three limits. It runs shortly after any network activity, and
 * periodically while the server is idle.
 *
 * A request uses memory from its first byte until its response is sent. libh2o does not notify apid
 * of incomplete requests, so each check adds up the sizes of all requests.
 *
 * While the total exceeds half of the memory limit, the check rejects incomplete requests that
 * arrive slowly. While it exceeds the whole limit, the check also rejects other incomplete
 * requests. It starts with the oldest connection, and skips connections that use little memory (see
 * share_bytes). Untrusted connections are left out, because they have their own budget.
 */
#include "apid/http/request_limits.h"

#include <sys/socket.h>

#include "apid/http/connection.h"
#include "apid/http/protocol.h"
#include "apid/http/untrusted.h"
#include "common/base/clock.h"

#define CHECK_AFTER_MS 10
#define SLOW_AFTER_MS  1000 /* A request that has been arriving for this long counts as slow. */
/*
 * Interval between checks of the request limits when the server has no activity. The checks are
 * still needed to enforce timeouts. An idle apid wakes up this often anyway. If no check were due
 * then, that would count as activity, and cause a second wakeup.
 */
#define CHECK_EVERY_MS 100

/*
 * Checking the request limits takes time proportional to the number of connections. To limit CPU
 * usage, the interval between checks grows by 1 ms for every CONNECTIONS_PER_MS connections.
 */
#define CONNECTIONS_PER_MS 64

/*
 * Aborts a connection if one write takes longer than the send timeout. Unix-domain sockets need
 * this check, because they do not support TCP_USER_TIMEOUT.
 */
static void check_write(struct http_connection *connection, struct ms_instant now)
{
    if (!h2o_socket_is_writing(connection->socket)) {
        connection->write_seen_at.ns = 0;
    } else if (connection->write_seen_at.ns == 0 ||
               connection->write_position != connection->socket->bytes_written) {
        connection->write_seen_at = now;
        connection->write_position = connection->socket->bytes_written;
    } else if (ms_clock_elapsed_ms(connection->write_seen_at, now) > connection->send_timeout_ms) {
        http_connection_abort(connection);
    }
}

/*
 * Closes connections that take too long to negotiate a protocol, and shuts down those that received
 * a TLS alert. Measures the untrusted connections. Marks the protocols that have a connection.
 */
static void check_sockets(const struct http_server *server, struct ms_instant now,
                          bool is_used[static HTTP_PROTOCOL_COUNT])
{
    struct ms_queue_node *node = ms_queue_first(&server->connections);

    while (node != NULL) {
        struct http_connection *connection = MS_CONTAINER_OF(node, struct http_connection, node);

        node = ms_queue_next(&server->connections, node);
        for (size_t i = 0; i < HTTP_PROTOCOL_COUNT; i++) {
            is_used[i] |= connection->protocol == server->protocols[i];
        }
        if (untrusted_is_limited(connection)) {
            untrusted_measure(connection);
        }
        if (connection->is_unix) {
            check_write(connection, now);
        }
        if (connection->has_tls_alert && h2o_socket_is_reading(connection->socket)) {
            /*
             * Shut down the socket after a TLS alert. libh2o does not treat the alert as the end of
             * input, so it would otherwise buffer all later data.
             */
            (void)shutdown(h2o_socket_get_fd(connection->socket), SHUT_RDWR);
        }
        if (connection->is_negotiating &&
            http_connection_timed_out(connection, http_connection_phase(connection), now)) {
            h2o_socket_close(connection->socket);
        }
    }
}

/*
 * Rejects incomplete requests to reduce the total memory of requests to max_bytes. Only requests
 * that are at least min_age_ms old are rejected.
 */
static void enforce_memory_limit(struct http_server *server, struct http_usage *usage,
                                 size_t max_bytes, unsigned min_age_ms)
{
    if (usage->held_bytes <= max_bytes) {
        return;
    }
    usage->max_bytes = max_bytes;
    usage->share_bytes = max_bytes / usage->holders;
    usage->min_age_ms = min_age_ms;
    for (size_t i = 0; i < HTTP_PROTOCOL_COUNT && usage->held_bytes > max_bytes; i++) {
        server->protocols[i]->evict(server, usage);
    }
}

/*
 * Checks the timeouts and memory usage of all connections. Returns true if requests use at most
 * half of the memory limit, so the next check is not urgent.
 */
static bool check_all(struct http_server *server, struct ms_instant now)
{
    const size_t max_bytes = server->options.bodies_max;
    struct http_usage usage = {.at = now};
    bool is_used[HTTP_PROTOCOL_COUNT] = {};

    check_sockets(server, now, is_used);
    for (size_t i = 0; i < HTTP_PROTOCOL_COUNT; i++) {
        if (is_used[i]) {
            server->protocols[i]->check_all(server, &usage);
        }
    }
    enforce_memory_limit(server, &usage, max_bytes / 2, SLOW_AFTER_MS);
    enforce_memory_limit(server, &usage, max_bytes, 0);
    return usage.held_bytes <= max_bytes / 2;
}

void http_request_limits_enforce(struct http_server *server, struct ms_instant now)
{
    const uint64_t extra_ms = server->connection_count / CONNECTIONS_PER_MS;
    const struct ms_instant soon = ms_clock_add_ms(now, CHECK_AFTER_MS + extra_ms);

    if (server->check_at.ns <= now.ns) {
        server->is_quiet = check_all(server, now);
        server->check_at =
            server->is_quiet ? ms_clock_add_ms(now, CHECK_EVERY_MS + extra_ms) : soon;
    } else if (server->is_quiet) {
        server->is_quiet = false;
        server->check_at = soon.ns < server->check_at.ns ? soon : server->check_at;
    }
}
