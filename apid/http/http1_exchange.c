#include "apid/http/http1_exchange.h"

#include <string.h>

/*
 * Gives the original input buffer back to libh2o, after appending any input that arrived while the
 * request was in progress.
 */
static void restore_request_buffer(h2o_socket_t *socket, h2o_buffer_t *request_buffer)
{
    h2o_buffer_t *read_ahead = socket->input;

    socket->input = request_buffer;
    if (read_ahead->size > 0) {
        char *buf = h2o_buffer_reserve(&socket->input, read_ahead->size).base;

        if (buf == NULL) {
            h2o_fatal("out of memory"); /* Abort, as libh2o itself does when an allocation fails. */
        }
        memcpy(buf, read_ahead->bytes, read_ahead->size);
        socket->input->size += read_ahead->size;
    }
    h2o_buffer_dispose(&read_ahead);
}

static void on_request_ends(void *memory)
{
    struct http_connection *connection = *(struct http_connection **)memory;
    struct http1_exchange *exchange = connection->protocol_state;

    connection->protocol_state = NULL;
    http_send_queue_clear(&exchange->base.send_queue);
    if (exchange->request_buffer != NULL) {
        restore_request_buffer(connection->socket, exchange->request_buffer);
    }
}

void http1_track(struct http1_exchange *exchange)
{
    struct http_connection *connection = exchange->base.connection;

    if (connection->protocol_state == NULL) {
        struct http_connection **owner = h2o_mem_alloc_shared(
            exchange->base.pool, sizeof(struct http_connection *), on_request_ends);

        *owner = connection;
        connection->protocol_state = exchange;
    }
}

void http1_start_read_ahead(struct http1_exchange *exchange, h2o_socket_cb on_read)
{
    h2o_socket_t *socket = exchange->base.connection->socket;

    http1_track(exchange);
    if (socket->input->size > exchange->request->entity.len + HTTP1_READ_AHEAD_BYTES_MAX) {
        /*
         * Enough input is already buffered, so do not read ahead. Otherwise a client that pipelines
         * requests could grow the input buffer without bound.
         */
        return;
    }
    if (exchange->request_buffer == NULL) {
        exchange->request_buffer = socket->input;
        h2o_buffer_init(&socket->input, &h2o_socket_buffer_prototype);
    }
    h2o_socket_read_start(socket, on_read);
}
