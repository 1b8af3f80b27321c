/*
 * HTTP/1 requests and connections, using libh2o.
 *
 * libh2o delivers a request only when it is complete, so HTTP/1 can stream responses but not
 * requests.
 */
#include "apid/http/http1.h"

#include <sys/socket.h>

#include <h2o/http1.h>

#include "apid/http/connection.h"
#include "apid/http/cors.h"
#include "apid/http/dispatch.h"
#include "apid/http/exchange.h"
#include "apid/http/headers.h"
#include "apid/http/http1_exchange.h"
#include "apid/http/http1_response.h"
#include "apid/http/untrusted.h"
#include "apid/http/websocket.h"
#include "common/base/clock.h"

/*
 * libh2o accepts bodies that exceed apid's size limit by up to this many bytes. A slightly
 * oversized body thus reaches the API front end, which rejects it with its own error. For a larger
 * body, libh2o responds with 413 and closes the connection.
 */
#define BODY_SLACK_BYTES ((size_t)4 << 20)

/*
 * libh2o serves pipelined requests without returning to the event loop, so an untrusted connection
 * is closed after this many in a row.
 */
#define UNTRUSTED_PIPELINED_MAX 8

/*
 * Checks the framing of the raw request, which libh2o keeps at the front of the socket's input
 * buffer until the response is sent.
 */
static enum framing_defect framing_of(h2o_req_t *request)
{
    const h2o_socket_t *socket = request->conn->callbacks->get_socket(request->conn);

    return framing_check(socket->input->bytes, socket->input->size, request->version >= 0x101);
}

/* ---- requests -------------------------------------------------------------------------------- */

/*
 * Called if more data or the end of input arrives while a request is being handled. Stops reading
 * from the socket. libh2o handles that input after the current response is sent.
 */
static void on_read_ahead(h2o_socket_t *socket, const char *error)
{
    (void)error;
    h2o_socket_read_stop(socket);
}

/* Returns the request's Host header, or no text if an HTTP/1.0 client sent none. */
static struct ms_bytes authority_of(const h2o_req_t *request)
{
    /* libh2o substitutes its configured host name for a missing header. */
    if (request->input.authority.base == request->hostconf->authority.hostport.base) {
        return (struct ms_bytes){0};
    }
    return http_text_of(request->input.authority);
}

/*
 * Reduces a target in absolute form to its path and query. Its authority then replaces the Host
 * header (RFC 9112 3.2.2).
 */
static void resolve_target(struct http_exchange *exchange, struct ms_bytes *target)
{
    struct ms_bytes rest = *target;
    const struct ms_bytes scheme = ms_bytes_split(&rest, ':');
    size_t at = 0;

    if ((!h2o_lcstris(ms_bytes_chars(scheme), scheme.len_bytes, H2O_STRLIT("http")) &&
         !h2o_lcstris(ms_bytes_chars(scheme), scheme.len_bytes, H2O_STRLIT("https"))) ||
        !ms_bytes_skip(&rest, "//")) {
        return;
    }
    while (at < rest.len_bytes && rest.data[at] != '/' && rest.data[at] != '?') {
        at++;
    }
    exchange->authority = ms_bytes_of(rest.data, at);
    *target = ms_bytes_of(rest.data + at, rest.len_bytes - at);
    if (!ms_bytes_starts_with(*target, "/")) {
        *target = http_text_of(h2o_concat(exchange->pool, h2o_iovec_init(H2O_STRLIT("/")),
                                          h2o_iovec_init(target->data, target->len_bytes)));
    }
}

/*
 * Returns true if the connection may carry another request (RFC 9112 9.3). libh2o reads only the
 * last Connection header, and takes any without "keep-alive" as "close".
 */
static bool is_persistent(const h2o_req_t *request)
{
    for (size_t i = 0; i < request->headers.size; i++) {
        const h2o_header_t *header = &request->headers.entries[i];

        if (header->name == &H2O_TOKEN_CONNECTION->buf &&
            h2o_contains_token(header->value.base, header->value.len, H2O_STRLIT("close"), ',')) {
            return false;
        }
    }
    return request->version >= 0x101 ? !request->conn->ctx->shutdown_requested
                                     : request->http1_is_persistent;
}

/* Returns true if an untrusted connection has sent too many requests without waiting. */
static bool pipelines_too_much(struct http_connection *connection)
{
    const struct ms_instant iteration = http_now(connection->server);
    const bool is_pipelined = connection->requested_at.ns == iteration.ns;

    connection->requested_at = iteration;
    connection->pipelined_count = is_pipelined ? connection->pipelined_count + 1 : 0;
    return connection->pipelined_count >= UNTRUSTED_PIPELINED_MAX;
}

static int on_request(h2o_handler_t *self, h2o_req_t *request)
{
    struct http_connection *connection = http1_connection_of(request);
    struct http1_exchange *exchange = h2o_mem_alloc_pool(&request->pool, sizeof(*exchange));
    struct request_input input = {
        .method = http_text_of(request->method),
        .target = http_text_of(request->path),
        .framing = framing_of(request),
        .body = http_text_of(request->entity),
    };

    (void)self;
    *exchange = (struct http1_exchange){
        .base = {.connection = connection,
                 .pool = &request->pool,
                 .headers = &request->headers,
                 .method = input.method,
                 .authority = authority_of(request),
                 .is_http_1_0 = request->version < 0x101,
                 .send_queue.tally = &connection->responses},
        .request = request,
    };
    if (!ms_bytes_starts_with(input.target, "/")) {
        resolve_target(&exchange->base, &input.target);
    }
    http_read_headers(&request->headers, &input);
    if (request->upgrade.base != NULL && websocket_upgrade(request, &exchange->base, &input)) {
        return 0;
    }
    request->http1_is_persistent = is_persistent(request);
    http_add_cors(&exchange->base, &request->res.headers);
    /* After a framing defect, the start of the next request cannot be determined. */
    if (input.framing != FRAMING_VALID ||
        http_is_too_old(connection->server, connection->accepted_at) ||
        (untrusted_is_limited(connection) && pipelines_too_much(connection))) {
        request->http1_is_persistent = 0;
        http_linger_on_close(connection);
    }
    http_dispatch(&exchange->base, &input);
    if (request->res.status == 0 && connection->has_tls_alert) {
        http1_track(exchange);
    } else if (request->res.status == 0 && exchange->request_buffer == NULL) {
        /*
         * Keep reading, so that the socket stays registered with epoll. Removing and re-adding the
         * socket would raise the cost of a PUT from two system calls to four.
         */
        http1_start_read_ahead(exchange, on_read_ahead);
    }
    return 0;
}

/* ---- closing and limits ---- */

/*
 * Returns true if input is buffered in libh2o, or has reached the kernel since the last event loop
 * iteration.
 */
static bool has_input(h2o_socket_t *socket)
{
    char byte;

    return socket->input->size > 0 ||
           recv(h2o_socket_get_fd(socket), &byte, 1, MSG_PEEK | MSG_DONTWAIT) > 0;
}

static bool is_idle(const struct http_connection *connection)
{
    return connection->phase == HTTP_IDLE && !has_input(connection->socket);
}

/*
 * Asks an HTTP/1 connection to close. The graceful shutdown modes (HTTP_CLOSE_ANNOUNCE and
 * HTTP_CLOSE_GRACE_OVER) need no action here, because libh2o adds "Connection: close" to each
 * response during a shutdown.
 */
static void close_connection(struct http_connection *connection, enum http_close how)
{
    const struct http1_exchange *exchange = connection->protocol_state;

    if (how == HTTP_CLOSE_CERTIFICATE) {
        if (exchange != NULL && exchange->base.events == NULL) {
            exchange->request->http1_is_persistent = 0;
        } else {
            http_connection_abort(connection);
        }
    } else if (how == HTTP_CLOSE_WHEN_IDLE || how == HTTP_CLOSE_REJECT_INCOMPLETE) {
        /*
         * Shut down the reading side, so that libh2o sees end of input when it tries to read the
         * next request.
         */
        (void)shutdown(h2o_socket_get_fd(connection->socket), SHUT_RD);
    }
}

/* Frees the connection's request now, instead of when libh2o has read or written the rest. */
static void abort_connection(struct http_connection *connection)
{
    const struct http1_exchange *exchange = connection->protocol_state;
    h2o_socket_t *socket = connection->socket;

    http_connection_abort(connection);
    if (exchange != NULL && !exchange->client_disconnected) {
        http1_on_client_read(socket, h2o_socket_error_closed);
    } else if (ms_queue_is_linked(&connection->handshake_node)) {
        h2o_socket_close(socket);
    } else if (exchange == NULL && h2o_socket_is_reading(socket) &&
               !h2o_socket_is_writing(socket)) {
        socket->_cb.read(socket, h2o_socket_error_closed);
    }
}

static enum http_phase phase_of(const struct http_connection *connection)
{
    /*
     * http_connection_phase() cannot tell that a request is being handled. It expects reading from
     * the socket to stop during a request, but apid keeps reading.
     */
    return connection->protocol_state != NULL ? HTTP_RESPONDING : http_connection_phase(connection);
}

/* Responds to an incomplete request with `status` and closes the connection. */
static void reject(h2o_req_t *request, int status)
{
    h2o_socket_read_stop(http1_connection_of(request)->socket);
    if (request->version == 0) {
        /* The request line has not been parsed yet, so the request has no path. Use "/". */
        request->input.path = h2o_iovec_init(H2O_STRLIT("/"));
    }
    /* http1_on_setup_ostream() supplies the response body. */
    h2o_send_error_generic(request, status, "", "", H2O_SEND_ERROR_HTTP1_CLOSE_CONNECTION);
}

static size_t held_bytes_of(const struct http_connection *connection)
{
    const struct http1_exchange *exchange = connection->protocol_state;

    return exchange != NULL && exchange->request_buffer != NULL ? exchange->request_buffer->size
                                                                : 0;
}

static int check_request(h2o_req_t *request, void *ctx)
{
    struct http_usage *usage = ctx;
    struct http_connection *connection = http1_connection_of(request);
    struct http1_exchange *exchange = connection->protocol_state;

    if (!untrusted_is_limited(connection)) {
        http_usage_add(usage, connection,
                       connection->socket->input->size + held_bytes_of(connection));
    } else {
        untrusted_offer_input(connection);
    }
    if (exchange != NULL) {
        (void)http_end_stalled(&exchange->base,
                               ms_clock_elapsed_ms(connection->last_sent_at, usage->at));
    }
    if (http_connection_timed_out(connection, phase_of(connection), usage->at)) {
        if (connection->phase == HTTP_IDLE) {
            close_connection(connection, HTTP_CLOSE_WHEN_IDLE);
        } else {
            reject(request, 408);
        }
    }
    return 0;
}

static void check_all(struct http_server *server, struct http_usage *usage)
{
    (void)H2O_HTTP1_CALLBACKS.foreach_request(&server->context, check_request, usage);
}

/*
 * Frees memory by rejecting an incomplete request with 503. A request is rejected only if it is
 * both large and old, by the thresholds in `ctx` (a struct http_usage).
 *
 * libh2o calls this function for each request. The function returns nonzero, which stops the
 * iteration, once total memory usage is within the limit.
 */
static int evict_request(h2o_req_t *request, void *ctx)
{
    struct http_usage *usage = ctx;
    const struct http_connection *connection = http1_connection_of(request);
    size_t held_bytes = connection->socket->input->size;

    if (http_usage_is_unfair(usage, connection, held_bytes) &&
        phase_of(connection) == HTTP_ARRIVING && !untrusted_is_limited(connection) &&
        ms_clock_elapsed_ms(connection->phase_since, usage->at) >= usage->min_age_ms) {
        usage->held_bytes -= held_bytes;
        reject(request, 503);
    }
    return usage->held_bytes <= usage->max_bytes;
}

static void evict(struct http_server *server, struct http_usage *usage)
{
    (void)H2O_HTTP1_CALLBACKS.foreach_request(&server->context, evict_request, usage);
}

/* ---- setup ---- */

const struct http_protocol http1_protocol = {
    .respond = http1_respond,
    .send = http1_send_chunk,
    .end = http1_end_response,
    .detect_disconnect = http1_detect_disconnect,
    .is_idle = is_idle,
    .close = close_connection,
    .abort = abort_connection,
    .held_bytes = held_bytes_of,
    .check_all = check_all,
    .evict = evict,
};

void http1_setup(struct http_server *server)
{
    h2o_globalconf_t *config = &server->config;
    h2o_pathconf_t *path;

    /* libh2o would move large buffers to files in /tmp, which the sandbox does not allow. */
    h2o_socket_buffer_mmap_settings.threshold = SIZE_MAX;
    h2o_config_init(config);
    /*
     * Leave libh2o's server name empty. set_headers() adds the Server header instead, which avoids
     * a printf call in libh2o.
     */
    config->server_name = h2o_iovec_init(H2O_STRLIT(""));
    config->max_request_entity_size = server->options.body_max + BODY_SLACK_BYTES;
    config->http1.upgrade_to_http2 = 0; /* libh2o's HTTP/2 is not used; see negotiate.c. */
    /*
     * Register a single catch-all handler for all URL paths. apid parses the raw path itself,
     * because libh2o's path normalization would alter keys.
     */
    path = &h2o_config_register_host(config, h2o_iovec_init(H2O_STRLIT("default")), 65535)
                ->fallback_path;
    h2o_create_handler(path, sizeof(h2o_handler_t))->on_req = on_request;
    h2o_create_filter(path, sizeof(h2o_filter_t))->on_setup_ostream = http1_on_setup_ostream;
    h2o_context_init(&server->context, server->loop, config);
    /*
     * Disable libh2o's request timeout. libh2o still uses the timeout object, but the event loop no
     * longer checks it.
     */
    h2o_timeout_dispose(server->loop, &server->context.http1.req_timeout);
}

void http1_start(struct http_connection *connection)
{
    struct http_server *server = connection->server;
    h2o_accept_ctx_t accept = {.ctx = &server->context, .hosts = server->config.hosts};

    h2o_http1_accept(&accept, connection->socket, *h2o_get_timestamp(&server->context, NULL, NULL));
}
