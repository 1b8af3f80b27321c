/*
 * HTTP/1 requests and responses, using libh2o.
 *
 * libh2o delivers a request only when it is complete, so HTTP/1 can stream responses but not
 * requests.
 */
#include "apid/http/http1.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <string.h>
#include <sys/socket.h>

#include <h2o/http1.h>

#include "apid/http/connection.h"
#include "apid/http/cors.h"
#include "apid/http/dispatch.h"
#include "apid/http/exchange.h"
#include "apid/http/headers.h"
#include "apid/http/untrusted.h"
#include "common/base/clock.h"

/*
 * Limit on the unsent bytes that the kernel buffers for a streaming response (TCP_NOTSENT_LOWAT).
 * apid can tell that a client is reading only when the kernel accepts more data. A large buffer
 * takes so long to drain that a slow client would seem to have stopped reading.
 */
#define SOCKET_UNSENT_BYTES (128 << 10)

/*
 * Limit on pipelined input that is read while a request is in progress. Beyond the limit, reading
 * stops and a disconnect is not detected.
 */
#define READ_AHEAD_BYTES_MAX 65536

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

/* Passed to h2o_start_response() to mark a response as created by apid, not by libh2o itself. */
static h2o_generator_t apid_generator;

/* Holds a large response body until it is sent. */
struct kept_body {
    struct http_connection *connection;
    size_t len_bytes;
    char bytes[];
};

/* Output stream that replaces the body of a libh2o error response with apid's JSON error. */
struct replaced_body {
    h2o_ostream_t super;
    h2o_iovec_t body;
};

/*
 * State of one request, allocated in the request's memory pool. The chunks of a streaming response
 * are sent one at a time, whenever libh2o calls on_proceed().
 *
 * The connection's protocol_state points to this struct from the call to track() until the request
 * ends.
 */
struct http1_exchange {
    struct http_exchange base;
    h2o_req_t *request;
    /*
     * libh2o's original input buffer, which holds the current request. Set only while further input
     * is being read into a separate buffer; otherwise NULL.
     */
    h2o_buffer_t *request_buffer;
    h2o_generator_t generator;
    bool detects_disconnect;
    bool has_begun;
    /* True while the first chunk in the send queue is being written to the socket. */
    bool is_sending;
    bool has_ended;
    bool client_disconnected; /* The client has closed the connection. */
};

static struct http_connection *connection_of(h2o_req_t *request)
{
    return request->conn->callbacks->get_socket(request->conn)->on_close.data;
}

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

/*
 * Links a request to its connection, and arranges for cleanup when the request ends. A request that
 * gets its complete response immediately does not need this function.
 */
static void track(struct http1_exchange *exchange)
{
    struct http_connection *connection = exchange->base.connection;

    if (connection->protocol_state == NULL) {
        struct http_connection **owner = h2o_mem_alloc_shared(
            exchange->base.pool, sizeof(struct http_connection *), on_request_ends);

        *owner = connection;
        connection->protocol_state = exchange;
    }
}

/*
 * Keeps reading from the socket while a request is being handled. New data goes into a separate
 * buffer, because growing the original buffer could move it and invalidate the request's pointers
 * into it.
 */
static void start_read_ahead(struct http1_exchange *exchange, h2o_socket_cb on_read)
{
    h2o_socket_t *socket = exchange->base.connection->socket;

    track(exchange);
    if (socket->input->size > exchange->request->entity.len + READ_AHEAD_BYTES_MAX) {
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
static struct request_text authority_of(const h2o_req_t *request)
{
    /* libh2o substitutes its configured host name for a missing header. */
    if (request->input.authority.base == request->hostconf->authority.hostport.base) {
        return (struct request_text){0};
    }
    return http_text_of(request->input.authority);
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
    struct http_connection *connection = connection_of(request);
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
                 .send_queue.total_bytes = &connection->server->response_bytes,
                 .send_queue.connection_bytes = &connection->response_bytes},
        .request = request,
    };
    http_read_headers(&request->headers, &input);
    http_add_cors(&exchange->base, &request->res.headers);
    /* After a framing defect, the start of the next request cannot be determined. */
    if (input.framing != FRAMING_VALID ||
        (untrusted_is_limited(connection) && pipelines_too_much(connection))) {
        request->http1_is_persistent = 0;
        http_linger_on_close(connection);
    }
    http_dispatch(&exchange->base, &input);
    if (request->res.status == 0 && connection->has_tls_alert) {
        track(exchange);
    } else if (request->res.status == 0 && exchange->request_buffer == NULL) {
        /*
         * Keep reading, so that the socket stays registered with epoll. Removing and re-adding the
         * socket would raise the cost of a PUT from two system calls to four.
         */
        start_read_ahead(exchange, on_read_ahead);
    }
    return 0;
}

/* ---- complete responses ---- */

static void on_body_gone(void *memory)
{
    struct kept_body *kept = memory;

    kept->connection->server->response_bytes -= kept->len_bytes;
    kept->connection->response_bytes -= kept->len_bytes;
}

/*
 * Returns a pointer to the response body that stays valid until it is sent, copying the body if
 * necessary. Large bodies count toward the limit on unsent responses.
 */
static const void *keep_body(h2o_req_t *request, const struct response *response)
{
    const size_t copy_bytes = response->body_is_stable ? 0 : response->body_bytes;
    void *buf;

    if (response->body_bytes <= HTTP_SMALL_RESPONSE_BYTES) {
        buf = h2o_mem_alloc_pool(&request->pool, copy_bytes);
    } else {
        struct http_connection *connection = connection_of(request);
        struct kept_body *kept =
            h2o_mem_alloc_shared(&request->pool, sizeof(*kept) + copy_bytes, on_body_gone);

        kept->connection = connection;
        kept->len_bytes = response->body_bytes;
        connection->server->response_bytes += kept->len_bytes;
        connection->response_bytes += kept->len_bytes;
        connection->last_sent_at = ms_clock_now();
        buf = kept->bytes;
    }
    return response->body_is_stable ? response->body : memcpy(buf, response->body, copy_bytes);
}

static void set_headers(h2o_req_t *request, const struct response *response)
{
    request->res.status = response->status;
    request->res.reason = response_reason_phrase(response->status);
    h2o_add_header(&request->pool, &request->res.headers, H2O_TOKEN_SERVER, "Server",
                   H2O_STRLIT(HTTP_SERVER_NAME));
    http_add_headers(&request->pool, &request->res.headers, response);
}

static void respond(struct http_exchange *base, const struct response *response)
{
    const struct http1_exchange *exchange = (struct http1_exchange *)base;
    h2o_req_t *request = exchange->request;
    h2o_iovec_t body = h2o_iovec_init(response->body, response->body_bytes);
    size_t body_count = 0;

    if (exchange->client_disconnected) {
        return; /* The client has disconnected, and libh2o is already ending the request. */
    }
    set_headers(request, response);
    if (response->type != RESPONSE_EMPTY) {
        request->res.content_length = response->body_bytes;
        if (body.len > 0 && !http_is_head(base)) {
            body = h2o_iovec_init(keep_body(request, response), body.len);
            body_count = 1;
        }
    }
    h2o_start_response(request, &apid_generator);
    h2o_send(request, &body, body_count, H2O_SEND_STATE_FINAL);
}

/* ---- streaming responses ---- */

/* Sends the next chunk or the end of the response, unless a write is still in progress. */
static void send_next(struct http1_exchange *exchange)
{
    const struct http_chunk *chunk = exchange->base.send_queue.first;
    h2o_iovec_t bytes;

    if (exchange->is_sending || exchange->client_disconnected ||
        (chunk == NULL && !exchange->has_ended)) {
        return;
    }
    if (chunk == NULL) {
        h2o_send(exchange->request, NULL, 0, H2O_SEND_STATE_FINAL);
        return;
    }
    exchange->is_sending = true;
    exchange->base.connection->last_sent_at = ms_clock_now();
    bytes = h2o_iovec_init(chunk->bytes, chunk->len_bytes);
    h2o_send(exchange->request, &bytes, 1,
             exchange->has_ended && chunk->next == NULL ? H2O_SEND_STATE_FINAL
                                                        : H2O_SEND_STATE_IN_PROGRESS);
}

static void on_proceed(h2o_generator_t *self, h2o_req_t *request)
{
    struct http1_exchange *exchange =
        H2O_STRUCT_FROM_MEMBER(struct http1_exchange, generator, self);

    http_refresh_poll(exchange->base.connection->socket);
    exchange->is_sending = false;
    http_send_queue_drop_first(&exchange->base.send_queue);
    if (exchange->client_disconnected) {
        h2o_send(request, NULL, 0, H2O_SEND_STATE_ERROR);
        return;
    }
    if (exchange->base.send_queue.first == NULL && !exchange->has_ended) {
        http_queue_on_sent(&exchange->base);
    }
    send_next(exchange);
}

/*
 * A no-op callback. is_apid_response() recognizes apid's streaming responses by the address of this
 * function.
 */
static void on_stop(h2o_generator_t *self, h2o_req_t *request)
{
    (void)self;
    (void)request;
}

/* Sets a TCP option. On a Unix-domain socket, setsockopt() fails harmlessly. */
static void set_tcp_option(const struct http_connection *connection, int option, int value)
{
    (void)setsockopt(h2o_socket_get_fd(connection->socket), IPPROTO_TCP, option, &value,
                     sizeof(value));
}

static void begin(struct http1_exchange *exchange, const struct response *headers)
{
    exchange->has_begun = true;
    if (exchange->request->version < 0x101) {
        /*
         * Turn off keep-alive. HTTP/1.0 has no chunked coding, so the only way to mark the end of a
         * streamed body is to close the connection.
         */
        exchange->request->http1_is_persistent = 0;
    }
    set_tcp_option(exchange->base.connection, TCP_NOTSENT_LOWAT, SOCKET_UNSENT_BYTES);
    set_headers(exchange->request, headers);
    http_add_stream_headers(&exchange->request->pool, &exchange->request->res.headers);
    exchange->generator = (h2o_generator_t){.proceed = on_proceed, .stop = on_stop};
    h2o_start_response(exchange->request, &exchange->generator);
}

/*
 * Detects a client disconnect during a streaming response. libh2o itself does not read from the
 * socket until the response has ended.
 */
static void on_client_read(h2o_socket_t *socket, const char *error)
{
    struct http1_exchange *exchange =
        ((struct http_connection *)socket->on_close.data)->protocol_state;

    if (error == NULL && socket->input->size < READ_AHEAD_BYTES_MAX) {
        return;
    }
    h2o_socket_read_stop(socket);
    if (error == NULL || exchange == NULL || exchange->base.responded) {
        return;
    }
    exchange->client_disconnected = true;
    /* Start a response first, because libh2o cannot end a request that has no response. */
    if (!exchange->has_begun) {
        begin(exchange, &(struct response){.status = 408});
    }
    if (!exchange->is_sending) {
        /*
         * Ending the request takes a write, and libh2o allows only one write at a time. If a chunk
         * is still being written, on_proceed() ends the request instead.
         */
        h2o_send(exchange->request, NULL, 0, H2O_SEND_STATE_ERROR);
    }
}

static void detect_disconnect(struct http_exchange *base)
{
    struct http1_exchange *exchange = (struct http1_exchange *)base;

    if (!exchange->detects_disconnect) {
        exchange->detects_disconnect = true;
        start_read_ahead(exchange, on_client_read);
    }
}

static void send_chunk(struct http_exchange *base, const struct response *headers,
                       struct http_chunk *chunk, size_t len_bytes)
{
    struct http1_exchange *exchange = (struct http1_exchange *)base;

    if (!exchange->has_begun) {
        begin(exchange, headers);
        detect_disconnect(base);
    }
    http_send_queue_append(&base->send_queue, chunk, len_bytes);
    send_next(exchange);
}

static void end_response(struct http_exchange *base, const struct response *end)
{
    struct http1_exchange *exchange = (struct http1_exchange *)base;

    (void)end; /* Ignore `end`, because apid does not send trailers over HTTP/1. */
    exchange->has_ended = true;
    send_next(exchange);
}

/* ---- responses generated by libh2o ---- */

static void send_replaced(h2o_ostream_t *self, h2o_req_t *request, h2o_iovec_t *buffers,
                          size_t buffer_count, h2o_send_state_t state)
{
    struct replaced_body *replaced = (struct replaced_body *)self;

    /*
     * Send apid's error body instead of libh2o's. libh2o passes its whole body in one call. For a
     * HEAD request it passes no buffers, and then no body is sent.
     */
    (void)buffers;
    h2o_ostream_send_next(self, request, &replaced->body, buffer_count > 0 ? 1 : 0, state);
}

static bool is_apid_response(const h2o_req_t *request)
{
    return request->_generator == &apid_generator || request->_generator->stop == on_stop;
}

/*
 * Converts libh2o's own error responses (such as 400, 413 and 417) to apid's JSON format. libh2o
 * generates these errors before a request reaches apid's handlers.
 */
static void on_setup_ostream(h2o_filter_t *self, h2o_req_t *request, h2o_ostream_t **slot)
{
    struct replaced_body *replaced;
    struct response response;

    (void)self;
    if (!is_apid_response(request)) {
        response = response_error(response_error_of_status(request->res.status));
        response.status = request->res.status;
        request->res.headers = (h2o_headers_t){NULL};
        set_headers(request, &response);
        request->res.content_length = response.body_bytes;
        replaced = (void *)h2o_add_ostream(request, sizeof(*replaced), slot);
        replaced->super.do_send = send_replaced;
        replaced->body = h2o_iovec_init(response.body, response.body_bytes);
        slot = &replaced->super.next;
        if (!request->http1_is_persistent) {
            http_linger_on_close(connection_of(request));
        }
    }
    h2o_setup_next_ostream(request, slot);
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
        on_client_read(socket, h2o_socket_error_closed);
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
    h2o_socket_read_stop(connection_of(request)->socket);
    if (request->version == 0) {
        /* The request line has not been parsed yet, so the request has no path. Use "/". */
        request->input.path = h2o_iovec_init(H2O_STRLIT("/"));
    }
    /* on_setup_ostream() supplies the response body. */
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
    struct http_connection *connection = connection_of(request);
    struct http1_exchange *exchange = connection->protocol_state;

    if (!untrusted_is_limited(connection)) {
        http_usage_add(usage, connection->socket->input->size + held_bytes_of(connection));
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
    const struct http_connection *connection = connection_of(request);
    size_t held_bytes = connection->socket->input->size;

    if (held_bytes > usage->share_bytes && phase_of(connection) == HTTP_ARRIVING &&
        !untrusted_is_limited(connection) &&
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
    .respond = respond,
    .send = send_chunk,
    .end = end_response,
    .detect_disconnect = detect_disconnect,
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
    h2o_create_filter(path, sizeof(h2o_filter_t))->on_setup_ostream = on_setup_ostream;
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
