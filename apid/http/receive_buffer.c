#include "apid/http/receive_buffer.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/param.h>
#include <sys/socket.h>

/* The small buffer holds 1/BODY_SHARE of the largest body, but at least SMALL_BYTES_MIN. */
#define BODY_SHARE      16
#define SMALL_BYTES_MIN (64 << 10)

/* With one body each, the growing buffers hold 1/GROWING_SHARE of the memory for requests. */
#define GROWING_SHARE 4

/* After it has sent little for this long, a connection can lose its place to another. */
#define QUIET_MS 1000

/* On a Unix-domain socket, a TCP option fails harmlessly. */
static void set_option(const struct http_connection *connection, int level, int option, int value)
{
    (void)setsockopt(h2o_socket_get_fd(connection->socket), level, option, &value, sizeof(value));
}

void receive_buffer_limit(struct http_connection *connection)
{
    const int size_bytes =
        (int)MAX(connection->server->options.body_max / BODY_SHARE, SMALL_BYTES_MIN);

    /* Set on the listener, the size would fix a window scale that allows no larger buffer. */
    set_option(connection, SOL_SOCKET, SO_RCVBUF, size_bytes);
    set_option(connection, IPPROTO_TCP, TCP_WINDOW_CLAMP, size_bytes);
}

void receive_buffer_release(struct http_connection *connection)
{
    if (ms_queue_is_linked(&connection->growing_node)) {
        ms_queue_remove(&connection->growing_node);
        connection->server->growing_count--;
    }
}

/* Returns true if another buffer may grow. May take the place of a quiet connection for that. */
static bool find_place(struct http_server *server, struct ms_instant now)
{
    struct http_connection *oldest =
        MS_QUEUE_FIRST(&server->growing, struct http_connection, growing_node);

    if (server->growing_count * server->options.body_max <=
        server->options.bodies_max / GROWING_SHARE) {
        return true;
    }
    if (ms_clock_elapsed_ms(oldest->bulk_at, now) < QUIET_MS) {
        return false;
    }
    receive_buffer_release(oldest);
    receive_buffer_limit(oldest);
    return true;
}

void receive_buffer_adapt(struct http_connection *connection, size_t held_bytes,
                          struct ms_instant now)
{
    struct http_server *server = connection->server;

    if (held_bytes < RECEIVE_BUFFER_BULK_BYTES) {
        return;
    }
    if (ms_queue_is_linked(&connection->growing_node)) {
        receive_buffer_release(connection);
    } else if (find_place(server, now)) {
        /* Before Linux 5.14 this fails, and the buffer stays small. */
        set_option(connection, SOL_SOCKET, SO_BUF_LOCK, 0);
    } else {
        return;
    }
    connection->bulk_at = now;
    ms_queue_append(&server->growing, &connection->growing_node);
    server->growing_count++;
}
