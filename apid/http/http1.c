/*
 * HTTP/1 requests and responses, using libh2o.
 *
 * libh2o delivers a request only when it is complete, so HTTP/1 can stream responses but not
 * requests.
 */
#include <assert.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <string.h>

#include "apid/http/private.h"
#include "common/clock.h"

/*
 * Limit on a stream's unsent bytes in the kernel (TCP_NOTSENT_LOWAT). With a larger buffer, a slow
 * client would appear stalled.
 */
#define SOCKET_UNSENT_BYTES (128 << 10)

/*
 * Limit on pipelined input that is read while a request is in progress. Beyond the limit, reading
 * stops and a disconnect is not detected.
 */
#define READ_AHEAD_BYTES_MAX 65536

/* Identifies responses that apid generated. libh2o's own responses use a different generator. */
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

/* A streaming response. Chunks are sent one at a time, each when libh2o calls on_proceed(). */
struct http1_stream {
    h2o_generator_t super;
    h2o_req_t *request;
    struct http_connection *connection;
    struct http_attachment *attachment;
    struct http_send_queue send_queue;
    bool has_begun;
    bool is_sending; /* The first chunk in the queue is being written. */
    bool has_ended;
    bool client_disconnected; /* The client has closed the connection. */
};

struct http_connection *http1_connection_of(h2o_req_t *request)
{
    return request->conn->callbacks->get_socket(request->conn)->on_close.data;
}

/*
 * Closing a socket that has unread input makes the kernel reset the connection, and the client
 * might then never see the response. A duplicate of the socket is therefore kept open, for a
 * bounded time, until the client closes it (RFC 9112 9.6).
 */
void http_linger_on_close(struct http_connection *connection)
{
    if (connection->linger_fd < 0) {
        connection->linger_fd = fcntl(h2o_socket_get_fd(connection->socket), F_DUPFD_CLOEXEC, 0);
    }
}

static struct request_text text_of(h2o_iovec_t bytes)
{
    return (struct request_text){.data = bytes.base, .len_bytes = bytes.len};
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
 * Runs when a request ends. Gives libh2o its original input buffer back, with any read-ahead data
 * appended.
 */
static void restore_request_buffer(void *memory)
{
    struct http_connection *connection = *(struct http_connection **)memory;
    h2o_socket_t *socket = connection->socket;
    h2o_buffer_t *read_ahead = socket->input;

    socket->input = connection->request_buffer;
    connection->request_buffer = NULL;
    if (read_ahead->size > 0) {
        char *buf = h2o_buffer_reserve(&socket->input, read_ahead->size).base;

        if (buf == NULL) {
            h2o_fatal("out of memory"); /* libh2o also aborts when an allocation fails. */
        }
        memcpy(buf, read_ahead->bytes, read_ahead->size);
        socket->input->size += read_ahead->size;
    }
    h2o_buffer_dispose(&read_ahead);
}

/*
 * Keeps reading from the socket while the request is in progress. The data goes into a separate
 * buffer, because growing the original buffer could move the request.
 */
static void start_read_ahead(h2o_req_t *request, h2o_socket_cb on_read)
{
    struct http_connection *connection = http1_connection_of(request);

    if (connection->socket->input->size > request->entity.len + READ_AHEAD_BYTES_MAX) {
        return; /* Reading ahead for every pipelined request would grow the buffer without bound. */
    }
    if (connection->request_buffer == NULL) {
        struct http_connection **owner = h2o_mem_alloc_shared(
            &request->pool, sizeof(struct http_connection *), restore_request_buffer);

        *owner = connection;
        connection->request_buffer = connection->socket->input;
        h2o_buffer_init(&connection->socket->input, &h2o_socket_buffer_prototype);
    }
    h2o_socket_read_start(connection->socket, on_read);
}

/*
 * Stops reading ahead when the next request or the end of input arrives. libh2o handles either
 * after the response is sent.
 */
static void on_read_ahead(h2o_socket_t *socket, const char *error)
{
    (void)error;
    h2o_socket_read_stop(socket);
}

static int on_request(h2o_handler_t *self, h2o_req_t *request)
{
    struct http_connection *connection = http1_connection_of(request);
    struct request_input input = {
        .method = text_of(request->method),
        .target = text_of(request->path),
        .framing = framing_of(request),
        .body = text_of(request->entity),
    };

    (void)self;
    http_read_headers(&request->headers, &input);
    http_add_cors(connection->server, &request->pool, &request->headers, &request->res.headers);
    if (input.framing != FRAMING_VALID) {
        /* The start of the next request cannot be determined, so close the connection. */
        request->http1_is_persistent = 0;
        http_linger_on_close(connection);
    }
    http_dispatch(connection, request, &input);
    if (request->res.status == 0 && connection->request_buffer == NULL &&
        !connection->has_tls_alert) {
        /*
         * Keep the socket registered with epoll. Removing and adding it again would cost two of the
         * four system calls of a PUT.
         */
        start_read_ahead(request, on_read_ahead);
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
        struct http_connection *connection = http1_connection_of(request);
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

void http1_respond(struct http_exchange exchange, const struct response *response)
{
    const struct http_attachment *attachment = exchange.attachment;
    h2o_req_t *request = exchange.request;
    h2o_iovec_t body = h2o_iovec_init(response->body, response->body_bytes);
    size_t body_count = 0;

    if (attachment != NULL && attachment->http1 != NULL && attachment->http1->client_disconnected) {
        return; /* The client has disconnected, and libh2o is already ending the request. */
    }
    set_headers(request, response);
    if (response->type != RESPONSE_EMPTY) {
        request->res.content_length = response->body_bytes;
        if (body.len > 0 && !http_is_head(exchange)) {
            body = h2o_iovec_init(keep_body(request, response), body.len);
            body_count = 1;
        }
    }
    h2o_start_response(request, &apid_generator);
    h2o_send(request, &body, body_count, H2O_SEND_STATE_FINAL);
}

/* ---- streaming responses ---- */

/* Sends the next chunk or the end of the response, unless a write is still in progress. */
static void send_next(struct http1_stream *stream)
{
    const struct http_chunk *chunk = stream->send_queue.first;
    h2o_iovec_t bytes;

    if (stream->is_sending || stream->client_disconnected ||
        (chunk == NULL && !stream->has_ended)) {
        return;
    }
    if (chunk == NULL) {
        h2o_send(stream->request, NULL, 0, H2O_SEND_STATE_FINAL);
        return;
    }
    stream->is_sending = true;
    stream->connection->last_sent_at = ms_clock_now();
    bytes = h2o_iovec_init(chunk->bytes, chunk->len_bytes);
    h2o_send(stream->request, &bytes, 1,
             stream->has_ended && chunk->next == NULL ? H2O_SEND_STATE_FINAL
                                                      : H2O_SEND_STATE_IN_PROGRESS);
}

static void on_proceed(h2o_generator_t *self, h2o_req_t *request)
{
    struct http1_stream *stream = (struct http1_stream *)self;

    http_refresh_poll(stream->connection->socket);
    stream->is_sending = false;
    http_send_queue_drop_first(&stream->send_queue);
    if (stream->client_disconnected) {
        h2o_send(request, NULL, 0, H2O_SEND_STATE_ERROR);
        return;
    }
    if (stream->send_queue.first == NULL && !stream->has_ended) {
        http_queue_on_sent(stream->attachment);
    }
    send_next(stream);
}

/* Does nothing. Its address identifies apid's streaming responses; see is_apid_response(). */
static void on_stop(h2o_generator_t *self, h2o_req_t *request)
{
    (void)self;
    (void)request;
}

/* Sets a TCP option. The call fails harmlessly on a Unix-domain socket. */
static void set_tcp_option(const struct http_connection *connection, int option, int value)
{
    (void)setsockopt(h2o_socket_get_fd(connection->socket), IPPROTO_TCP, option, &value,
                     sizeof(value));
}

static void begin(struct http1_stream *stream, const struct response *headers)
{
    stream->has_begun = true;
    if (stream->request->version < 0x101) {
        /* HTTP/1.0 has no chunked coding, so closing the connection ends the body. */
        stream->request->http1_is_persistent = 0;
    }
    set_tcp_option(stream->connection, TCP_NOTSENT_LOWAT, SOCKET_UNSENT_BYTES);
    set_headers(stream->request, headers);
    h2o_start_response(stream->request, &stream->super);
}

/*
 * Detects a client disconnect during a streaming response. libh2o itself does not read from the
 * socket until the response has ended.
 */
static void on_client_read(h2o_socket_t *socket, const char *error)
{
    struct http1_stream *stream = ((struct http_connection *)socket->on_close.data)->http1;

    if (error == NULL && socket->input->size < READ_AHEAD_BYTES_MAX) {
        return;
    }
    h2o_socket_read_stop(socket);
    if (error == NULL || stream == NULL || stream->attachment->responded) {
        return;
    }
    stream->client_disconnected = true;
    if (!stream->has_begun) { /* libh2o cannot end a request that has no response. */
        begin(stream, &(struct response){.status = 408});
    }
    if (!stream->is_sending) {
        /* Only one write may be active. If one is, on_proceed() ends the request. */
        h2o_send(stream->request, NULL, 0, H2O_SEND_STATE_ERROR);
    }
}

void http1_stream_create(h2o_req_t *request, struct http_attachment *attachment)
{
    struct http1_stream *stream = h2o_mem_alloc_pool(&request->pool, sizeof(*stream));

    *stream = (struct http1_stream){
        .super = {.proceed = on_proceed, .stop = on_stop},
        .request = request,
        .connection = http1_connection_of(request),
        .attachment = attachment,
        .send_queue.total_bytes = &attachment->server->response_bytes,
        .send_queue.connection_bytes = &http1_connection_of(request)->response_bytes,
    };
    attachment->http1 = stream;
}

void http1_stream_destroy(struct http1_stream *stream)
{
    http_send_queue_clear(&stream->send_queue);
    stream->connection->http1 = NULL;
}

void http1_detect_disconnect(struct http1_stream *stream)
{
    if (stream->connection->http1 == NULL) {
        stream->connection->http1 = stream;
        start_read_ahead(stream->request, on_client_read);
    }
}

void http1_stream_check_stall(struct http1_stream *stream, struct ms_instant now)
{
    if (http_end_stalled(stream->attachment, &stream->send_queue,
                         ms_clock_elapsed_ms(stream->connection->last_sent_at, now))) {
        /*
         * The kernel's timeout started when the client stopped reading. Extend it, so that the
         * client has time to read the error.
         */
        set_tcp_option(stream->connection, TCP_USER_TIMEOUT, 2 * HTTP_SEND_TIMEOUT_MS);
    }
}

void http1_send(struct http1_stream *stream, const struct response *headers,
                struct http_chunk *chunk, size_t len_bytes)
{
    if (!stream->has_begun) {
        begin(stream, headers);
        http1_detect_disconnect(stream);
    }
    http_send_queue_append(&stream->send_queue, chunk, len_bytes);
    send_next(stream);
}

size_t http1_unsent(const struct http1_stream *stream)
{
    return stream->send_queue.len_bytes;
}

void http1_end(struct http1_stream *stream)
{
    stream->has_ended = true;
    send_next(stream);
}

/* ---- responses generated by libh2o ---- */

static void send_replaced(h2o_ostream_t *self, h2o_req_t *request, h2o_iovec_t *buffers,
                          size_t buffer_count, h2o_send_state_t state)
{
    struct replaced_body *replaced = (struct replaced_body *)self;

    /* A HEAD response has no buffers. libh2o sends every error body in a single call. */
    (void)buffers;
    h2o_ostream_send_next(self, request, &replaced->body, buffer_count > 0 ? 1 : 0, state);
}

static bool is_apid_response(const h2o_req_t *request)
{
    return request->_generator == &apid_generator || request->_generator->stop == on_stop;
}

/*
 * Converts the errors that libh2o generates before dispatch (such as 400, 413 and 417) to apid's
 * JSON format.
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
            http_linger_on_close(http1_connection_of(request));
        }
    }
    h2o_setup_next_ostream(request, slot);
}

void http1_setup(h2o_hostconf_t *host)
{
    /*
     * Register only the fallback path. apid parses the raw path itself, because libh2o's path
     * normalization would alter keys.
     */
    h2o_create_handler(&host->fallback_path, sizeof(h2o_handler_t))->on_req = on_request;
    h2o_create_filter(&host->fallback_path, sizeof(h2o_filter_t))->on_setup_ostream =
        on_setup_ostream;
}
