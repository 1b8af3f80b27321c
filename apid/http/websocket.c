#include "apid/http/websocket.h"

#include <string.h>
#include <sys/param.h>

#include <h2o/http1.h>
#include <wslay/wslay.h>

#include "apid/http/connection.h"
#include "apid/http/cors.h"
#include "apid/http/dispatch.h"
#include "apid/http/exchange.h"
#include "apid/http/headers.h"
#include "apid/http/turns.h"
#include "apid/http/untrusted.h"
#include "apid/http/websocket_handshake.h"
#include "common/base/wire.h"

/* Input is passed to libwslay in slices of this size. Reading can pause only between slices. */
#define SLICE_BYTES 1024
/* Reading pauses while the front end has more than this to process. */
#define RETAINED_BYTES_MAX (64 << 10)
/* Memory of libwslay's state and of this file's. */
#define STATE_BYTES (16 << 10)

#define FRAME_FINAL     0x80
#define FRAME_LENGTH_16 126
#define FRAME_LENGTH_64 127
#define OUTPUT_BYTES    256

#define CODE_TRY_AGAIN_LATER 1013

struct websocket {
    struct http_exchange base;
    h2o_mem_pool_t pool;
    h2o_headers_t headers;
    size_t header_bytes;
    struct request_input input;
    wslay_event_context_ptr frames;
    h2o_timeout_entry_t pump; /* Linked while pump() is due in this event loop iteration. */

    size_t slice_bytes;    /* What libwslay may still read of the current slice. */
    h2o_buffer_t *message; /* The message that is arriving, or the body of the request. */
    size_t retained_bytes; /* See http_set_retained_bytes(). */
    bool is_in_data_frame;
    bool is_receiving; /* A message has begun to arrive. */
    bool is_dispatched;

    /* The control frames or the frame header that are being written. */
    uint8_t output[OUTPUT_BYTES];
    size_t output_bytes;
    bool is_writing_chunk; /* The write includes the first chunk of the send queue. */
    bool is_in_line;       /* The last frame did not end its message. */
    bool has_begun;
    bool has_ended; /* The whole response is in the send queue. */
};

static void schedule(struct websocket *ws)
{
    struct http_server *server = ws->base.connection->server;

    if (!h2o_timeout_is_linked(&ws->pump)) {
        h2o_timeout_link(server->loop, &server->context.zero_timeout, &ws->pump);
    }
}

/* Drops all further input and output, and sends a Close frame. */
static void close_with(struct websocket *ws, uint16_t code, const char *reason)
{
    wslay_event_shutdown_read(ws->frames);
    if (wslay_event_queue_close(ws->frames, code, (const uint8_t *)reason, strlen(reason)) ==
        WSLAY_ERR_NOMEM) {
        wslay_event_shutdown_write(ws->frames);
    }
    schedule(ws);
}

static void destroy(struct websocket *ws)
{
    http_send_queue_clear(&ws->base.send_queue);
    h2o_mem_clear_pool(&ws->pool); /* If the response is still pending, this calls on_gone. */
    h2o_timeout_unlink(&ws->pump);
    h2o_buffer_dispose(&ws->message);
    wslay_event_context_free(ws->frames);
    free(ws);
}

static void disconnect(struct http_connection *connection)
{
    destroy(connection->protocol_state);
    http_connection_close(connection);
}

/* ---- receiving ------------------------------------------------------------------------------- */

static ssize_t read_input(wslay_event_context_ptr frames, uint8_t *buf, size_t capacity_bytes,
                          int flags, void *ctx)
{
    struct websocket *ws = ctx;
    h2o_buffer_t **input = &ws->base.connection->socket->input;
    const size_t len_bytes = MIN(MIN(capacity_bytes, ws->slice_bytes), (*input)->size);

    (void)flags;
    if (len_bytes == 0) {
        wslay_event_set_error(frames, WSLAY_ERR_WOULDBLOCK);
        return -1;
    }
    memcpy(buf, (*input)->bytes, len_bytes);
    h2o_buffer_consume(input, len_bytes);
    ws->slice_bytes -= len_bytes;
    return (ssize_t)len_bytes;
}

static bool wants_message(const struct websocket *ws)
{
    return wslay_event_get_read_enabled(ws->frames) && !ws->base.responded &&
           (ws->input.is_partial || !ws->is_dispatched);
}

static void on_frame(wslay_event_context_ptr frames,
                     const struct wslay_event_on_frame_recv_start_arg *frame, void *ctx)
{
    struct websocket *ws = ctx;

    (void)frames;
    ws->is_in_data_frame = !wslay_is_ctrl_frame(frame->opcode) && wants_message(ws);
    ws->is_receiving |= ws->is_in_data_frame;
    if (ws->is_in_data_frame &&
        frame->payload_length > ws->base.connection->server->options.body_max - ws->message->size) {
        close_with(ws, WSLAY_CODE_MESSAGE_TOO_BIG, "the request is too large");
    }
}

static void on_payload(wslay_event_context_ptr frames,
                       const struct wslay_event_on_frame_recv_chunk_arg *part, void *ctx)
{
    struct websocket *ws = ctx;
    char *dst;

    (void)frames;
    if (!ws->is_in_data_frame || !wants_message(ws) || part->data_length == 0) {
        return;
    }
    dst = h2o_buffer_reserve(&ws->message, part->data_length).base;
    if (dst == NULL) {
        h2o_fatal("out of memory"); /* Abort, as libh2o itself does when an allocation fails. */
    }
    memcpy(dst, part->data, part->data_length);
    ws->message->size += part->data_length;
}

static void dispatch(struct websocket *ws)
{
    ws->is_dispatched = true;
    ws->input.body = ms_bytes_of(ws->message->bytes, ws->message->size);
    http_dispatch(&ws->base, &ws->input);
}

static void on_message(wslay_event_context_ptr frames,
                       const struct wslay_event_on_msg_recv_arg *message, void *ctx)
{
    struct websocket *ws = ctx;

    (void)frames;
    if (wslay_is_ctrl_frame(message->opcode) || !wants_message(ws)) {
        return;
    }
    ws->is_receiving = false;
    ws->base.connection->phase = HTTP_RESPONDING; /* Each message has its own time to arrive. */
    if (!ws->is_dispatched) {
        dispatch(ws);
    } else if (ws->message->size > 0) {
        (void)ws->base.events->on_body(ws->base.memory, (const uint8_t *)ws->message->bytes,
                                       ws->message->size, false);
        h2o_buffer_consume(&ws->message, ws->message->size);
    }
}

/* A client that sends pings without reading the replies must not make them pile up. */
static bool may_read(const struct websocket *ws)
{
    return wslay_event_want_read(ws->frames) && !wslay_event_want_write(ws->frames) &&
           ws->retained_bytes <= RETAINED_BYTES_MAX &&
           !ms_queue_is_linked(&ws->base.connection->turn_node);
}

/* Processes buffered input. Returns false if libwslay has run out of memory. */
static bool receive(struct websocket *ws)
{
    struct http_connection *connection = ws->base.connection;
    const struct ms_instant began = ms_clock_now();

    while (connection->socket->input->size > 0 && may_read(ws)) {
        ws->slice_bytes = SLICE_BYTES;
        if (wslay_event_recv(ws->frames) != 0) {
            return false;
        }
        if (connection->socket->input->size > 0) {
            (void)turns_may_continue(connection, began); /* may_read() shows the result. */
        }
    }
    return true;
}

/* ---- sending --------------------------------------------------------------------------------- */

static ssize_t write_control(wslay_event_context_ptr frames, const uint8_t *data, size_t len_bytes,
                             int flags, void *ctx)
{
    struct websocket *ws = ctx;
    const size_t part_bytes = MIN(len_bytes, sizeof(ws->output) - ws->output_bytes);

    (void)flags;
    if (part_bytes == 0) {
        wslay_event_set_error(frames, WSLAY_ERR_WOULDBLOCK);
        return -1;
    }
    memcpy(ws->output + ws->output_bytes, data, part_bytes);
    ws->output_bytes += part_bytes;
    return (ssize_t)part_bytes;
}

/* Writes the header of a data frame (RFC 6455 5.2). libwslay would copy the payload twice. */
static void write_header(struct websocket *ws, size_t payload_bytes, bool ends_line)
{
    const uint8_t opcode = ws->is_in_line ? WSLAY_CONTINUATION_FRAME : WSLAY_TEXT_FRAME;
    struct ms_wire wire = ms_wire_writer(ws->output, sizeof(ws->output));

    ms_wire_constant(&wire, ends_line ? FRAME_FINAL | opcode : opcode, 1);
    if (payload_bytes < FRAME_LENGTH_16) {
        ms_wire_constant(&wire, payload_bytes, 1);
    } else {
        const bool is_short = payload_bytes <= UINT16_MAX;

        ms_wire_constant(&wire, is_short ? FRAME_LENGTH_16 : FRAME_LENGTH_64, 1);
        (void)ms_wire_be(&wire, payload_bytes, is_short ? sizeof(uint16_t) : sizeof(uint64_t));
    }
    ws->output_bytes = sizeof(ws->output) - ms_wire_left_bytes(&wire);
    ws->is_in_line = !ends_line;
}

static void on_written(h2o_socket_t *socket, const char *error);

/* Starts the next write, if there is output. Returns false if the connection has ended. */
static bool transmit(struct websocket *ws)
{
    struct http_connection *connection = ws->base.connection;
    const struct http_chunk *chunk = ws->base.send_queue.first;
    h2o_iovec_t parts[2] = {{.base = (char *)ws->output}};

    if (ws->has_ended && chunk == NULL && !ws->is_in_line) {
        (void)wslay_event_queue_close(ws->frames, WSLAY_CODE_NORMAL_CLOSURE, NULL, 0);
    }
    ws->output_bytes = 0;
    if (!wslay_event_get_write_enabled(ws->frames) || wslay_event_send(ws->frames) != 0) {
        return false;
    }
    ws->is_writing_chunk = ws->output_bytes == 0 && chunk != NULL;
    if (ws->is_writing_chunk) {
        const bool ends_line = chunk->len_bytes > 0 && chunk->bytes[chunk->len_bytes - 1] == '\n';

        parts[1] = h2o_iovec_init(chunk->bytes, chunk->len_bytes - ends_line);
        write_header(ws, parts[1].len, ends_line || (ws->has_ended && chunk->next == NULL));
    } else if (ws->output_bytes == 0 && ws->has_ended) {
        if (!ws->is_in_line) {
            return false; /* There was no memory for the Close frame. */
        }
        write_header(ws, 0, true);
    }
    parts[0].len = ws->output_bytes;
    if (ws->output_bytes > 0) {
        connection->last_sent_at = ms_clock_now();
        h2o_socket_write(connection->socket, parts, parts[1].len > 0 ? 2 : 1, on_written);
    }
    return true;
}

static void on_read(h2o_socket_t *socket, const char *error);

/* Processes the input, and sends the output, as far as possible. May free the connection. */
static void pump(struct http_connection *connection)
{
    struct websocket *ws = connection->protocol_state;
    h2o_socket_t *socket = connection->socket;
    bool reads;

    if (!receive(ws) || (!h2o_socket_is_writing(socket) && !transmit(ws))) {
        http_linger_on_close(connection);
        disconnect(connection);
        return;
    }
    reads = socket->input->size == 0 && may_read(ws);
    if (reads && !h2o_socket_is_reading(socket)) {
        h2o_socket_read_start(socket, on_read);
    } else if (!reads && h2o_socket_is_reading(socket)) {
        h2o_socket_read_stop(socket);
    }
}

static void on_due(h2o_timeout_entry_t *entry)
{
    pump(H2O_STRUCT_FROM_MEMBER(struct websocket, pump, entry)->base.connection);
}

static void on_read(h2o_socket_t *socket, const char *error)
{
    if (error != NULL) {
        disconnect(socket->data);
    } else {
        pump(socket->data);
    }
}

static void on_written(h2o_socket_t *socket, const char *error)
{
    struct http_connection *connection = socket->data;
    struct websocket *ws = connection->protocol_state;

    http_refresh_poll(socket);
    if (ws->is_writing_chunk) {
        http_send_queue_drop_first(&ws->base.send_queue);
        if (ws->base.send_queue.first == NULL && !ws->has_ended) {
            http_queue_on_sent(&ws->base);
        }
    }
    on_read(socket, error);
}

/* ---- the response ---- */

static void end_response(struct http_exchange *exchange, const struct response *end)
{
    struct websocket *ws = (struct websocket *)exchange;

    (void)end;
    ws->has_ended = true;
    ws->retained_bytes = 0;
    schedule(ws);
}

static void respond(struct http_exchange *exchange, const struct response *response)
{
    if (response->body_bytes > 0) {
        http_send_queue_add(&exchange->send_queue, response->body, response->body_bytes,
                            response->body_is_stable);
    }
    end_response(exchange, response);
}

static void send_chunk(struct http_exchange *exchange, const struct response *headers,
                       struct http_chunk *chunk, size_t len_bytes)
{
    struct websocket *ws = (struct websocket *)exchange;

    (void)headers;
    if (!ws->has_begun && !untrusted_is_limited(exchange->connection)) {
        ws->has_begun = true;
        http_limit_unsent(exchange->connection, HTTP_STREAM_UNSENT_BYTES);
    }
    if (len_bytes == 1 && chunk->bytes[0] == ' ') {
        /* The space only keeps a proxy from closing an idle stream. Without memory, skip it. */
        (void)wslay_event_queue_msg(ws->frames, &(struct wslay_event_msg){.opcode = WSLAY_PING});
        free(chunk);
    } else {
        http_send_queue_append(&exchange->send_queue, chunk, len_bytes);
    }
    schedule(ws);
}

static void set_retained_bytes(struct http_exchange *exchange, size_t retained_bytes)
{
    struct websocket *ws = (struct websocket *)exchange;

    if (ws->retained_bytes > RETAINED_BYTES_MAX) {
        schedule(ws);
    }
    ws->retained_bytes = retained_bytes;
}

/* ---- closing and limits ---- */

static enum http_phase phase_of(const struct websocket *ws)
{
    if (ws->is_receiving && may_read(ws)) {
        return HTTP_ARRIVING;
    }
    return ws->is_dispatched ? HTTP_RESPONDING : HTTP_IDLE;
}

static bool is_idle(const struct http_connection *connection)
{
    return phase_of(connection->protocol_state) == HTTP_IDLE;
}

static void close_connection(struct http_connection *connection, enum http_close how)
{
    struct websocket *ws = connection->protocol_state;

    if (how == HTTP_CLOSE_CERTIFICATE && (!ws->is_dispatched || ws->base.events != NULL)) {
        close_with(ws, WSLAY_CODE_POLICY_VIOLATION, "the certificate is no longer accepted");
    } else if (how != HTTP_CLOSE_ANNOUNCE && !ws->is_dispatched) {
        close_with(ws, WSLAY_CODE_GOING_AWAY, "");
    }
}

static void abort_connection(struct http_connection *connection)
{
    http_connection_abort(connection);
    disconnect(connection);
}

static size_t held_bytes_of(const struct http_connection *connection)
{
    const struct websocket *ws = connection->protocol_state;

    return STATE_BYTES + ws->header_bytes + ws->message->capacity + ws->retained_bytes;
}

static size_t request_bytes_of(const struct websocket *ws)
{
    return ws->base.connection->socket->input->size + ws->message->size + ws->retained_bytes;
}

static void check_all(struct http_server *server, struct http_usage *usage)
{
    MS_QUEUE_FOR_EACH(at, &server->connections, struct http_connection, node) {
        struct websocket *ws = at->protocol_state;

        if (at->protocol != &websocket_protocol) {
            continue;
        }
        if (!untrusted_is_limited(at)) {
            http_usage_add(usage, at, request_bytes_of(ws));
        }
        if (h2o_socket_is_writing(at->socket)) {
            (void)http_end_stalled(&ws->base, ms_clock_elapsed_ms(at->last_sent_at, usage->at));
        }
        if (http_connection_timed_out(at, phase_of(ws), usage->at)) {
            close_with(ws, WSLAY_CODE_POLICY_VIOLATION, "timed out while receiving the request");
        }
    }
}

static void evict(struct http_server *server, struct http_usage *usage)
{
    MS_QUEUE_FOR_EACH(at, &server->connections, struct http_connection, node) {
        struct websocket *ws = at->protocol_state;

        if (at->protocol == &websocket_protocol && usage->held_bytes > usage->max_bytes &&
            ws->is_receiving && http_usage_is_unfair(usage, at, ws->message->size) &&
            !untrusted_is_limited(at) &&
            ms_clock_elapsed_ms(at->phase_since, usage->at) >= usage->min_age_ms) {
            usage->held_bytes -= ws->message->size;
            h2o_buffer_consume(&ws->message, ws->message->size);
            close_with(ws, CODE_TRY_AGAIN_LATER, "too many requests");
        }
    }
}

/* ---- setup ---- */

const struct http_protocol websocket_protocol = {
    .respond = respond,
    .send = send_chunk,
    .end = end_response,
    .set_retained_bytes = set_retained_bytes,
    .is_idle = is_idle,
    .close = close_connection,
    .abort = abort_connection,
    .held_bytes = held_bytes_of,
    .resume = pump,
    .check_all = check_all,
    .evict = evict,
};

/* Called when the response 101 has been written. If that failed, `socket` is NULL and closed. */
static void on_upgraded(void *ctx, h2o_socket_t *socket, size_t handshake_bytes)
{
    struct websocket *ws = ctx;
    struct http_connection *connection = ws->base.connection;

    if (socket == NULL) {
        destroy(ws);
        return;
    }
    connection->protocol = &websocket_protocol;
    connection->protocol_state = ws;
    socket->data = connection;
    h2o_buffer_consume(&socket->input, handshake_bytes);
    http_refresh_poll(socket);
    untrusted_offer_credentials(&ws->base);
    if (ws->input.is_partial) {
        dispatch(ws);
    }
    pump(connection);
}

static struct ms_bytes copy_text(struct websocket *ws, struct ms_bytes text)
{
    ws->header_bytes += text.len_bytes;
    return http_text_of(h2o_strdup(&ws->pool, ms_bytes_chars(text), text.len_bytes));
}

/* Creates the call, with copies of all that it needs from the handshake. */
static struct websocket *create(struct http_exchange *handshake, const struct request_input *input)
{
    static const struct wslay_event_callbacks callbacks = {
        .recv_callback = read_input,
        .send_callback = write_control,
        .on_frame_recv_start_callback = on_frame,
        .on_frame_recv_chunk_callback = on_payload,
        .on_msg_recv_callback = on_message,
    };
    struct websocket *ws = h2o_mem_alloc(sizeof(*ws));

    *ws = (struct websocket){.base = {.connection = handshake->connection,
                                      .pool = &ws->pool,
                                      .headers = &ws->headers,
                                      .method = input->method,
                                      .is_foreign = http_is_foreign(handshake),
                                      .send_queue = handshake->send_queue},
                             .input = *input,
                             .pump.cb = on_due};
    if (wslay_event_context_server_init(&ws->frames, &callbacks, ws) != 0) {
        h2o_fatal("out of memory");
    }
    wslay_event_config_set_no_buffering(ws->frames, 1);
    h2o_mem_init_pool(&ws->pool);
    h2o_buffer_init(&ws->message, &h2o_socket_buffer_prototype);
    ws->header_bytes =
        websocket_handshake_copy_headers(handshake, ws->base.is_foreign, &ws->pool, &ws->headers);
    ws->base.authority = copy_text(ws, handshake->authority);
    ws->input.target = copy_text(ws, input->target);
    return ws;
}

bool websocket_upgrade(h2o_req_t *request, struct http_exchange *handshake,
                       const struct request_input *input)
{
    const struct http_options *options = &handshake->connection->server->options;
    struct request_input call = {.method = MS_BYTES_LITERAL("POST"),
                                 .target = input->target,
                                 .timeout_ms = input->timeout_ms,
                                 .is_websocket = true};

    if (!h2o_contains_token(request->upgrade.base, request->upgrade.len, H2O_STRLIT("websocket"),
                            ',') ||
        input->framing != FRAMING_VALID || options->accepts_websocket == NULL ||
        !options->accepts_websocket(options->ctx, handshake, &call) ||
        http_is_blocked(handshake, input)) {
        return false;
    }
    if (!websocket_handshake_accept(request, handshake)) {
        h2o_send_error_generic(request, 400, "", "", H2O_SEND_ERROR_HTTP1_CLOSE_CONNECTION);
        return true;
    }
    call.is_partial = options->wants_stream(options->ctx, &call);
    h2o_http1_upgrade(request, NULL, 0, on_upgraded, create(handshake, &call));
    return true;
}
