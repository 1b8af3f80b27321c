/*
 * libh2o has no hook between the steps of a handshake. After each step, this file therefore
 * replaces the callback that libh2o has set on the socket, and calls it later.
 */
#include "apid/http/handshakes.h"

#include <poll.h>
#include <sys/param.h>
#include <sys/socket.h>

/*
 * An iteration gives one turn, and one more for each such time that it spent on other work. A step
 * takes about a millisecond, so handshakes get about a third of a saturated server's time.
 */
#define OTHER_WORK_PER_TURN_NS 2000000

static void on_written(h2o_socket_t *socket, const char *error);

static void run_step(h2o_socket_t *socket, const char *error)
{
    struct http_connection *connection = socket->data;
    struct http_handshakes *handshakes = &connection->server->handshakes;
    const struct ms_instant began = ms_clock_now();

    handshakes->running = connection;
    if (h2o_socket_is_reading(socket)) {
        /* The step may leave its callback as it is. */
        socket->_cb.read = connection->handshake_step;
    }
    connection->handshake_step(socket, error);
    handshakes->spent_ns += ms_clock_elapsed_ns(began, ms_clock_now());
    if (handshakes->running == NULL || !connection->is_negotiating) {
        return;
    }
    if (h2o_socket_is_writing(socket)) {
        connection->handshake_step = socket->_cb.write;
        socket->_cb.write = on_written;
    } else if (connection->awaits_handshake_reply) {
        handshakes_add(connection);
    } else {
        /*
         * The rest of this flight needs no turn. Otherwise, clients that send single bytes could
         * fill every round, and keep new connections out.
         */
        connection->handshake_step = socket->_cb.read;
        socket->_cb.read = run_step;
    }
}

/* The step after a write has no new input, so it is cheap and needs no turn. */
static void on_written(h2o_socket_t *socket, const char *error)
{
    struct http_connection *connection = socket->data;

    connection->awaits_handshake_reply = true;
    run_step(socket, error);
}

/*
 * Returns true if a TLS client has disconnected before the server's first write. If such clients
 * took turns, a long backlog would stay so slow that every client in it gives up and tries again.
 * A client without TLS may shut down its side after a request, and still expect the response.
 */
static bool has_given_up(const struct http_connection *connection)
{
    struct pollfd end = {.fd = h2o_socket_get_fd(connection->socket), .events = POLLRDHUP};
    uint8_t first = 0;

    if (connection->awaits_handshake_reply || poll(&end, 1, 0) != 1) {
        return false;
    }
    return !connection->may_be_plain || recv(end.fd, &first, 1, MSG_PEEK) != 1 ||
           first == SSL3_RT_HANDSHAKE;
}

static void on_readable(h2o_socket_t *socket, const char *error)
{
    struct http_connection *connection = socket->data;
    struct http_handshakes *handshakes = &connection->server->handshakes;

    h2o_socket_dont_read(socket, 0);
    if (error != NULL || has_given_up(connection)) {
        run_step(socket, h2o_socket_error_closed);
        return;
    }
    h2o_socket_read_stop(socket);
    /* Finish handshakes before beginning others, or all could time out half done. */
    if (connection->awaits_handshake_reply) {
        connection->awaits_handshake_reply = false;
        ms_queue_prepend(&handshakes->round, &connection->handshake_node);
    } else {
        ms_queue_append(&handshakes->next_round, &connection->handshake_node);
    }
}

void handshakes_add(struct http_connection *connection)
{
    connection->handshake_step = connection->socket->_cb.read;
    h2o_socket_dont_read(connection->socket, 1);
    h2o_socket_read_start(connection->socket, on_readable);
}

void handshakes_remove(struct http_connection *connection)
{
    if (connection->server->handshakes.running == connection) {
        connection->server->handshakes.running = NULL;
    }
    if (ms_queue_is_linked(&connection->handshake_node)) {
        ms_queue_remove(&connection->handshake_node);
    }
}

void handshakes_pump(struct http_server *server)
{
    struct http_handshakes *handshakes = &server->handshakes;
    uint64_t turns = 1;

    if (!handshakes->is_in_round) {
        ms_queue_append_all(&handshakes->round, &handshakes->next_round);
    }
    if (ms_queue_is_empty(&handshakes->round) && !handshakes->is_in_round) {
        handshakes->pumped_at.ns = 0;
        return;
    }
    if (handshakes->pumped_at.ns != 0) {
        const uint64_t busy_ns = ms_clock_elapsed_ns(handshakes->pumped_at, http_now(server));

        turns += (busy_ns - MIN(busy_ns, handshakes->spent_ns)) / OTHER_WORK_PER_TURN_NS;
    }
    turns = MIN(turns, HANDSHAKES_TURNS_MAX);
    for (; turns > 0 && !ms_queue_is_empty(&handshakes->round); turns--) {
        struct http_connection *next =
            MS_QUEUE_FIRST(&handshakes->round, struct http_connection, handshake_node);

        ms_queue_remove(&next->handshake_node);
        h2o_socket_read_start(next->socket, run_step);
    }
    handshakes->is_in_round = !ms_queue_is_empty(&handshakes->round);
    handshakes->pumped_at = http_now(server);
    handshakes->spent_ns = 0;
    server->has_responded = true; /* More turns may be due, even if these connections close. */
}
