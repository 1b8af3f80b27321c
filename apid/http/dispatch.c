/*
 * Runs the callbacks of the API front ends: on_request, on_sent and on_stalled.
 */
#include "apid/http/dispatch.h"

#include "apid/http/cors.h"
#include "apid/http/exchange.h"

void http_dispatch(struct http_exchange *exchange, const struct request_input *input)
{
    struct http_connection *connection = exchange->connection;
    struct http_server *server = connection->server;

    connection->phase = HTTP_RESPONDING;
    ms_queue_remove(&connection->node);
    ms_queue_append(&server->connections, &connection->node);
    server->open_exchanges++;
    if (!http_handle_cors(exchange, input)) {
        server->options.on_request(server->options.ctx, exchange, input);
    }
}

void http_queue_on_sent(struct http_exchange *exchange)
{
    if (exchange->events->on_sent != NULL && !ms_queue_is_linked(&exchange->sent)) {
        ms_queue_append(&exchange->connection->server->sent, &exchange->sent);
    }
}

void http_run_on_sent(struct http_server *server)
{
    struct ms_queue sent;
    struct ms_queue_node *node;

    ms_queue_init(&sent);
    ms_queue_append_all(&sent, &server->sent);
    while ((node = ms_queue_first(&sent)) != NULL) {
        struct http_exchange *exchange = MS_CONTAINER_OF(node, struct http_exchange, sent);

        ms_queue_remove(node);
        if (!exchange->responded) {
            exchange->events->on_sent(exchange->memory);
        }
    }
}

bool http_end_stalled(struct http_exchange *exchange, uint64_t stalled_ms)
{
    if (exchange->events == NULL || exchange->responded || exchange->events->on_stalled == NULL ||
        exchange->send_queue.first == NULL ||
        stalled_ms < exchange->connection->server->options.stall_timeout_ms) {
        return false;
    }
    http_send_queue_keep_first(&exchange->send_queue);
    exchange->events->on_stalled(exchange->memory);
    return true;
}
