#include "apid/http/arrivals.h"

#include "apid/http/negotiate.h"
#include "apid/http/untrusted.h"

#define START_BATCH       16
#define SMALL_INPUT_BYTES 4096

static void start(struct http_connection *connection)
{
    untrusted_add(connection);
    http_negotiate(connection);
}

static bool has_small_input(const struct http_connection *connection)
{
    char buf[SMALL_INPUT_BYTES];

    return recv(h2o_socket_get_fd(connection->socket), buf, sizeof(buf), MSG_PEEK | MSG_DONTWAIT) <
           SMALL_INPUT_BYTES;
}

bool arrivals_may_accept(const struct http_listener *listener)
{
    const struct http_server *server = listener->server;

    if (server->untrusted.is_enforced) {
        return server->arrival_count <= 2 * server->options.untrusted_connections_max;
    }
    return listener->security == MS_LISTENER_PLAIN || !server->handshakes.is_in_round;
}

void arrivals_add(struct http_connection *connection)
{
    struct http_server *server = connection->server;

    if (!server->untrusted.is_enforced) {
        start(connection);
        return;
    }
    ms_queue_append(&server->arrivals[has_small_input(connection) ? 0 : 1], &connection->turn_node);
    server->arrival_count++;
}

void arrivals_pump(struct http_server *server)
{
    const struct http_untrusted *untrusted = &server->untrusted;
    const size_t count_max = server->options.untrusted_connections_max;

    if (server->arrival_count == 0 || server->handshakes.is_in_round) {
        return;
    }
    if (untrusted->is_enforced && untrusted->count >= count_max) {
        untrusted_evict_for_new(server);
    }
    for (unsigned i = 0; i < 2 * START_BATCH && server->arrival_count > 0 &&
                         (!untrusted->is_enforced || untrusted->count < count_max);
         i++) {
        struct http_connection *next =
            MS_QUEUE_FIRST(&server->arrivals[i % 2], struct http_connection, turn_node);

        if (next != NULL) {
            ms_queue_remove(&next->turn_node);
            server->arrival_count--;
            start(next);
        }
    }
}
