#include "apid/http/http1_response.h"

#include <string.h>

#include "apid/http/dispatch.h"
#include "apid/http/headers.h"
#include "apid/http/http1_exchange.h"
#include "common/base/clock.h"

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

/* ---- complete responses ---- */

static void on_body_gone(void *memory)
{
    struct kept_body *kept = memory;

    http_tally_remove(&kept->connection->responses, kept->len_bytes);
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
        http_tally_add(&connection->responses, kept->len_bytes);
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

void http1_respond(struct http_exchange *base, const struct response *response)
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
    http_limit_unsent(exchange->base.connection, HTTP_STREAM_UNSENT_BYTES);
    set_headers(exchange->request, headers);
    http_add_stream_headers(&exchange->request->pool, &exchange->request->res.headers);
    exchange->generator = (h2o_generator_t){.proceed = on_proceed, .stop = on_stop};
    h2o_start_response(exchange->request, &exchange->generator);
}

void http1_on_client_read(h2o_socket_t *socket, const char *error)
{
    struct http1_exchange *exchange =
        ((struct http_connection *)socket->on_close.data)->protocol_state;

    if (error == NULL && socket->input->size < HTTP1_READ_AHEAD_BYTES_MAX) {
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

void http1_detect_disconnect(struct http_exchange *base)
{
    struct http1_exchange *exchange = (struct http1_exchange *)base;

    if (!exchange->detects_disconnect) {
        exchange->detects_disconnect = true;
        http1_start_read_ahead(exchange, http1_on_client_read);
    }
}

void http1_send_chunk(struct http_exchange *base, const struct response *headers,
                      struct http_chunk *chunk, size_t len_bytes)
{
    struct http1_exchange *exchange = (struct http1_exchange *)base;

    if (!exchange->has_begun) {
        begin(exchange, headers);
        http1_detect_disconnect(base);
    }
    http_send_queue_append(&base->send_queue, chunk, len_bytes);
    send_next(exchange);
}

void http1_end_response(struct http_exchange *base, const struct response *end)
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

void http1_on_setup_ostream(h2o_filter_t *self, h2o_req_t *request, h2o_ostream_t **slot)
{
    struct replaced_body *replaced;
    struct response response;

    (void)self;
    if (!is_apid_response(request)) {
        response = response_error(response_error_of_status(request->res.status));
        response.status = request->res.status;
        request->res.headers = (h2o_headers_t){0};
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
