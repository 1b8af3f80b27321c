/*
 * Enforces limits on the total memory of requests, and on request and idle time.
 *
 * A request stays in memory until its response is sent, and libh2o does not report incomplete
 * requests. A periodic check therefore adds up the sizes shortly after any activity. Above the
 * memory limit, incomplete requests are rejected, oldest connection first, until the remainder
 * fits. Requests that arrive slowly are already rejected above half of the limit. A connection that
 * holds less than an equal share of the limit is never affected.
 *
 * The same check tracks the phase of every HTTP/1 connection. It rejects requests that take too
 * long to arrive, and closes connections that are idle for too long.
 */
#include <sys/socket.h>

#include "apid/http/http2.h"
#include "common/clock.h"

#define CHECK_AFTER_MS 10
#define SLOW_AFTER_MS  1000 /* A request that has been arriving for this long counts as slow. */
/* Check interval without activity, which is needed to enforce timeouts. */
#define CHECK_EVERY_MS 500

/*
 * A check takes time proportional to the number of connections. The interval grows by 1 ms per this
 * many connections, which bounds the CPU share of the checks.
 */
#define CONNECTIONS_PER_MS 64

struct usage {
    struct ms_instant at;
    size_t held_bytes;
    size_t holders;
    /*
     * While held_bytes exceeds max_bytes, incomplete requests are rejected if they are at least
     * min_age_ms old and their connection holds more than share_bytes.
     */
    size_t max_bytes;
    size_t share_bytes;
    uint64_t min_age_ms;
};

static void add_usage(struct usage *usage, size_t held_bytes)
{
    usage->held_bytes += held_bytes;
    usage->holders += held_bytes > 0;
}

/* ---- timeouts ---- */

static enum http_phase phase_of(const struct http_connection *connection)
{
    if (connection->is_negotiating && connection->tls != NULL) {
        return HTTP_ARRIVING;
    }
    /* libh2o stops reading once a request is complete. Any later read is apid's own read-ahead. */
    if (connection->request_buffer != NULL || !h2o_socket_is_reading(connection->socket)) {
        return HTTP_RESPONDING;
    }
    return connection->socket->input->size > 0 ? HTTP_ARRIVING : HTTP_IDLE;
}

/*
 * Updates the connection's phase. Returns true if the connection has been idle, or receiving one
 * request, for too long.
 */
static bool has_timed_out(struct http_connection *connection, struct ms_instant now)
{
    const struct http_options *options = &connection->server->options;
    enum http_phase phase = phase_of(connection);

    if (phase != connection->phase) {
        connection->phase = phase;
        connection->phase_since = now;
    }
    return phase != HTTP_RESPONDING &&
           ms_clock_elapsed_ms(connection->phase_since, now) >=
               (phase == HTTP_IDLE ? options->idle_timeout_ms : options->arrival_timeout_ms);
}

/* Responds to an incomplete request with `status` and closes the connection. */
static void reject_http1(h2o_req_t *request, int status)
{
    h2o_socket_read_stop(http1_connection_of(request)->socket);
    if (request->version == 0) {
        /* The request line has not been parsed yet. */
        request->input.path = h2o_iovec_init(H2O_STRLIT("/"));
    }
    /* on_setup_ostream() in http1.c supplies the response body. */
    h2o_send_error_generic(request, status, "", "", H2O_SEND_ERROR_HTTP1_CLOSE_CONNECTION);
}

static int check_http1(h2o_req_t *request, void *ctx)
{
    struct usage *usage = ctx;
    struct http_connection *connection = http1_connection_of(request);

    add_usage(usage,
              connection->socket->input->size +
                  (connection->request_buffer != NULL ? connection->request_buffer->size : 0));
    if (connection->http1 != NULL) {
        http1_stream_check_stall(connection->http1, usage->at);
    }
    if (has_timed_out(connection, usage->at)) {
        if (connection->phase == HTTP_IDLE) {
            http_connection_end(connection);
        } else {
            reject_http1(request, 408);
        }
    }
    return 0;
}

/*
 * Checks the connections that libh2o does not track (HTTP/2 and not yet negotiated), and shuts down
 * those that received a TLS alert.
 */
static void check_other_connections(const struct http_server *server, struct usage *usage)
{
    struct ms_queue_node *node = ms_queue_first(&server->connections);

    while (node != NULL) {
        struct http_connection *connection = MS_QUEUE_OWNER(node, struct http_connection, node);

        node = ms_queue_next(&server->connections, node);
        if (connection->has_tls_alert && h2o_socket_is_reading(connection->socket)) {
            /*
             * libh2o does not treat a TLS alert as the end of input, and would buffer all later
             * data.
             */
            (void)shutdown(h2o_socket_get_fd(connection->socket), SHUT_RDWR);
        }
        if (connection->http2 != NULL) {
            add_usage(usage, connection->http2->body_bytes);
            http2_check_timeouts(connection->http2, usage->at);
        } else if (connection->is_negotiating && has_timed_out(connection, usage->at)) {
            h2o_socket_close(connection->socket);
        }
    }
}

/* ---- memory limit ---- */

/*
 * Rejects the request if it qualifies for eviction. Returns nonzero, which stops the iteration,
 * once usage is within the limit.
 */
static int evict_http1(h2o_req_t *request, void *ctx)
{
    struct usage *usage = ctx;
    const struct http_connection *connection = http1_connection_of(request);
    size_t held_bytes = connection->socket->input->size;

    if (held_bytes > usage->share_bytes && phase_of(connection) == HTTP_ARRIVING &&
        ms_clock_elapsed_ms(connection->phase_since, usage->at) >= usage->min_age_ms) {
        usage->held_bytes -= held_bytes;
        reject_http1(request, 503);
    }
    return usage->held_bytes <= usage->max_bytes;
}

static void evict_http2(struct http2_connection *connection, struct usage *usage)
{
    struct ms_queue_node *node = ms_queue_first(&connection->streams);

    for (; node != NULL && usage->held_bytes > usage->max_bytes &&
           connection->body_bytes > usage->share_bytes;
         node = ms_queue_next(&connection->streams, node)) {
        struct http2_stream *stream = MS_QUEUE_OWNER(node, struct http2_stream, node);

        if (stream->body_bytes > 0 && !stream->is_complete &&
            ms_clock_elapsed_ms(stream->received_at, usage->at) >= usage->min_age_ms) {
            usage->held_bytes -= stream->body_bytes;
            http2_stream_reject(stream);
        }
    }
}

/*
 * Rejects incomplete requests that are at least min_age_ms old until the remaining requests hold at
 * most max_bytes.
 */
static void enforce_memory_limit(struct http_server *server, struct usage *usage, size_t max_bytes,
                                 unsigned min_age_ms)
{
    if (usage->held_bytes <= max_bytes) {
        return;
    }
    usage->max_bytes = max_bytes;
    usage->share_bytes = max_bytes / usage->holders;
    usage->min_age_ms = min_age_ms;
    if (H2O_HTTP1_CALLBACKS.foreach_request(&server->context, evict_http1, usage) == 0) {
        for (struct http2_connection *connection = http2_next(server, NULL); connection != NULL;
             connection = http2_next(server, connection)) {
            evict_http2(connection, usage);
        }
    }
}

/*
 * Checks all connections. Returns true if memory usage is low enough that the next check can wait
 * for new activity or the regular interval.
 */
static bool check_all(struct http_server *server, struct ms_instant now)
{
    const size_t max_bytes = server->options.bodies_max;
    struct usage usage = {.at = now};

    (void)H2O_HTTP1_CALLBACKS.foreach_request(&server->context, check_http1, &usage);
    check_other_connections(server, &usage);
    enforce_memory_limit(server, &usage, max_bytes / 2, SLOW_AFTER_MS);
    enforce_memory_limit(server, &usage, max_bytes, 0);
    return usage.held_bytes <= max_bytes / 2;
}

void http_request_limits_enforce(struct http_server *server, struct ms_instant now)
{
    const uint64_t soon_ms = CHECK_AFTER_MS + server->connection_count / CONNECTIONS_PER_MS;
    const struct ms_instant soon = ms_clock_add_ms(now, soon_ms);

    if (server->check_at.ns <= now.ns) {
        server->is_quiet = check_all(server, now);
        server->check_at = server->is_quiet ? ms_clock_add_ms(now, CHECK_EVERY_MS) : soon;
    } else if (server->is_quiet) {
        server->is_quiet = false;
        server->check_at = soon.ns < server->check_at.ns ? soon : server->check_at;
    }
}
