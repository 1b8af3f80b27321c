/*
 * HTTP/2 connection handling: socket I/O, backpressure, timeouts and graceful shutdown.
 */
#include "apid/http/http2.h"

#include <string.h>

#include "apid/http/connection.h"
#include "apid/http/dispatch.h"
#include "apid/http/http2_flow.h"
#include "apid/http/http2_response.h"
#include "apid/http/http2_stream.h"
#include "apid/http/turns.h"
#include "apid/http/untrusted.h"
#include "common/base/clock.h"

/*
 * Input is passed to libnghttp2 in slices of this size. Input frames can trigger output, such as
 * acknowledgments, and libnghttp2 limits how much output it queues. The output is therefore
 * collected after each slice. A connection's turn can end only between slices.
 */
#define READ_BYTES 2048
/* The slices of an untrusted connection hold only a few requests. */
#define UNTRUSTED_READ_BYTES 256
/* A slice that was nearly all one body is likely to be followed by more of it. */
#define BODY_READ_BYTES 16384

#define QUEUED_ACKS_MAX 16384
#define CREDIT_PER_S    1000
#define CHECK_EVERY_MS  2000

/* Interval between PING frames, which keep a proxy from ending idle long-lived calls. */
#define PING_EVERY_MS 20000

/*
 * If the server finishes its response while the client is still sending the request, the server
 * resets the stream after this delay.
 */
#define EARLY_RESPONSE_GRACE_MS 1000

/* ---- teardown ---- */

static void destroy(struct http2_connection *connection)
{
    struct ms_queue_node *node;

    /* nghttp2_session_del() does not invoke the close callback for open streams. */
    while ((node = ms_queue_first(&connection->streams)) != NULL) {
        http2_stream_destroy(MS_CONTAINER_OF(node, struct http2_stream, node));
    }
    h2o_timeout_unlink(&connection->flush);
    nghttp2_session_del(connection->session);
    free(connection->out);
    free(connection->writing);
    http_connection_close(connection->base);
    free(connection);
}

/* ---- sending --------------------------------------------------------------------------------- */

/*
 * Copies ready frames into the output buffer until it holds HTTP2_WRITE_BYTES. Returns false if
 * libnghttp2 runs out of memory.
 */
static bool collect_frames(struct http2_connection *connection)
{
    const uint8_t *frame;
    ssize_t frame_bytes = 0;

    while (connection->out_bytes < HTTP2_WRITE_BYTES &&
           (frame_bytes = nghttp2_session_mem_send(connection->session, &frame)) > 0) {
        memcpy(http2_extend_output(connection, (size_t)frame_bytes), frame, (size_t)frame_bytes);
    }
    return frame_bytes >= 0;
}

static bool is_finished(const struct http2_connection *connection)
{
    return connection->credit < 0 || (nghttp2_session_want_read(connection->session) == 0 &&
                                      nghttp2_session_want_write(connection->session) == 0);
}

static void on_written(h2o_socket_t *socket, const char *error);

static void start_writing(struct http2_connection *connection)
{
    h2o_iovec_t bytes = h2o_iovec_init(connection->out, connection->out_bytes);

    connection->writing = connection->out;
    connection->write_at = http_now(connection->server);
    connection->out = NULL;
    connection->out_bytes = 0;
    connection->out_capacity_bytes = 0;
    h2o_socket_write(connection->base->socket, &bytes, 1, on_written);
}

/* Sends pending frames. May destroy the connection. */
static void flush(struct http2_connection *connection)
{
    /* Even a handshake that GOAWAY follows would let a gRPC client send calls in between. */
    if (!collect_frames(connection) || (connection->is_held && is_finished(connection))) {
        destroy(connection);
        return;
    }
    if (connection->is_held) {
        return;
    }
    http2_resume_streams(connection);
    if (connection->writing != NULL) {
        return; /* on_written() flushes again when the current write completes. */
    }
    if (connection->out_bytes > 0) {
        start_writing(connection);
    } else if (is_finished(connection)) {
        /* Delay closing the socket, so that the client can read the GOAWAY frame. */
        http_linger_on_close(connection->base);
        destroy(connection);
    }
}

static void on_flush(h2o_timeout_entry_t *entry)
{
    flush(H2O_STRUCT_FROM_MEMBER(struct http2_connection, flush, entry));
}

/* ---- receiving ------------------------------------------------------------------------------- */

/*
 * Returns true if the client appears not to be reading: one socket write is still in progress, and
 * the buffer for the next write is already full.
 */
static bool is_stalled(const struct http2_connection *connection)
{
    return connection->writing != NULL && connection->out_bytes >= HTTP2_WRITE_BYTES;
}

/* Processes buffered input. Returns false if the connection must be destroyed. */
static bool receive(struct http2_connection *connection)
{
    h2o_socket_t *socket = connection->base->socket;
    const bool is_limited = untrusted_is_limited(connection->base);
    const struct ms_instant began =
        is_limited || socket->input->size > READ_BYTES ? ms_clock_now() : (struct ms_instant){0};
    size_t slice_bytes = is_limited ? UNTRUSTED_READ_BYTES : READ_BYTES;
    size_t done_bytes = 0;
    bool has_turn = connection->base->group == NULL || turns_may_begin(connection->base);

    while (has_turn && done_bytes < socket->input->size && !is_stalled(connection) &&
           connection->credit >= 0) {
        const size_t body_bytes = connection->body_bytes;
        const size_t stream_count = connection->stream_count;
        size_t left_bytes = socket->input->size - done_bytes;
        ssize_t consumed_bytes = nghttp2_session_mem_recv(
            connection->session, (const uint8_t *)socket->input->bytes + done_bytes,
            left_bytes < slice_bytes ? left_bytes : slice_bytes);

        if (consumed_bytes < 0 || !collect_frames(connection)) {
            return false;
        }
        done_bytes += (size_t)consumed_bytes;
        if (!is_limited) {
            slice_bytes = connection->stream_count == stream_count &&
                                  connection->body_bytes > body_bytes + slice_bytes / 8 * 7
                              ? BODY_READ_BYTES
                              : READ_BYTES;
        }
        connection->keepalive.has_received = true;
        if (connection->writing == NULL && connection->out_bytes >= HTTP2_WRITE_BYTES) {
            /*
             * Start the write now, so that is_stalled() can detect a client that keeps sending
             * requests but reads no responses. is_stalled() can detect this only while a write is
             * in progress.
             */
            start_writing(connection);
        }
        has_turn = (done_bytes == socket->input->size && !untrusted_is_limited(connection->base)) ||
                   turns_may_continue(connection->base, began);
    }
    h2o_buffer_consume(&socket->input, done_bytes);
    if (!has_turn || is_stalled(connection) || connection->credit < 0) {
        connection->is_paused = true;
        h2o_socket_read_stop(socket);
    }
    return true;
}

static void on_read(h2o_socket_t *socket, const char *error)
{
    struct http2_connection *connection = socket->data;

    if (error != NULL || !receive(connection)) {
        destroy(connection);
        return;
    }
    http2_schedule_flush(connection);
}

/* Continues reading, unless the connection must wait for its turn, and sends pending frames. */
static void resume(struct http_connection *base)
{
    struct http2_connection *connection = base->protocol_state;

    if (connection->is_paused && connection->credit >= 0 && !ms_queue_is_linked(&base->turn_node)) {
        connection->is_paused = false;
        h2o_socket_read_start(base->socket, on_read);
        if (!receive(connection)) {
            destroy(connection);
            return;
        }
    }
    flush(connection);
}

static void on_written(h2o_socket_t *socket, const char *error)
{
    struct http2_connection *connection = socket->data;

    http_refresh_poll(socket);
    free(connection->writing);
    connection->writing = NULL;
    if (error != NULL) {
        destroy(connection);
    } else {
        resume(connection->base);
    }
}

/* ---- closing ---- */

static bool is_idle(const struct http_connection *base)
{
    const struct http2_connection *connection = base->protocol_state;

    return ms_queue_is_empty(&connection->streams);
}

/*
 * Asks an HTTP/2 connection to close. In a graceful shutdown, the first GOAWAY asks the client to
 * stop opening streams (RFC 9113 6.8). After the final GOAWAY, the connection accepts no new
 * streams, and closes when its open streams have ended.
 */
static void close_connection(struct http_connection *base, enum http_close how)
{
    struct http2_connection *connection = base->protocol_state;

    if (how == HTTP_CLOSE_ANNOUNCE && !connection->is_held) {
        (void)nghttp2_submit_shutdown_notice(connection->session);
    } else {
        http2_send_goaway(connection);
    }
    if (how == HTTP_CLOSE_REJECT_INCOMPLETE || how == HTTP_CLOSE_CERTIFICATE) {
        http2_reject_incomplete(connection);
    }
    http2_schedule_flush(connection);
}

static void abort_connection(struct http_connection *base)
{
    http_connection_abort(base);
    destroy(base->protocol_state);
}

/* ---- timeouts and the memory limit ---- */

static size_t held_bytes_of(const struct http_connection *base)
{
    const struct http2_connection *connection = base->protocol_state;

    return connection->body_bytes + UNTRUSTED_SHARED_WEIGHT * connection->base->streams.bytes +
           connection->out_capacity_bytes + (connection->writing != NULL ? HTTP2_WRITE_BYTES : 0);
}

static void ping(struct http2_connection *connection, struct ms_instant now)
{
    connection->pinged_at = now;
    /* If memory is exhausted, skip this PING. At worst, the connection is closed as dead. */
    (void)nghttp2_submit_ping(connection->session, NGHTTP2_FLAG_NONE, NULL);
    http2_schedule_flush(connection);
}

/* Ends the stream if its request or its response has made no progress for too long. */
static void check_stream(struct http2_stream *stream, struct ms_instant now)
{
    uint64_t since_received_ms = ms_clock_elapsed_ms(stream->received_at, now);
    uint64_t since_sent_ms = ms_clock_elapsed_ms(stream->sent_at, now);
    uint64_t send_timeout_ms =
        stream->is_long_lived ? stream->connection->base->send_timeout_ms : HTTP_SEND_TIMEOUT_MS;
    bool is_arriving = !stream->is_complete && stream->deferred_window_bytes == 0 &&
                       (!stream->is_dispatched || stream->body_bytes > 0);

    if (http_end_stalled(&stream->base, since_sent_ms)) {
        return;
    }
    if ((is_arriving &&
         since_received_ms > stream->connection->server->options.arrival_timeout_ms) ||
        (stream->base.send_queue.first != NULL && since_sent_ms > send_timeout_ms)) {
        http2_reset(stream, NGHTTP2_CANCEL);
    } else if (stream->response_ended && !stream->is_complete &&
               stream->base.send_queue.first == NULL && since_sent_ms > EARLY_RESPONSE_GRACE_MS) {
        /*
         * The response is complete but the client is still sending, so ask it to stop (RFC 9113
         * 8.1). The reset is delayed because some clients discard the response if a reset follows
         * immediately.
         */
        http2_reset(stream, NGHTTP2_NO_ERROR);
    }
}

/*
 * Enforces the timeouts of a connection and its streams. Also refills the connection's abuse
 * budget, which limits wasteful frames (see http2_charge()). May destroy the connection.
 */
static void check_connection(struct http2_connection *connection, struct ms_instant now)
{
    struct ms_queue_node *node = ms_queue_first(&connection->streams);
    const bool must_reconnect =
        http_is_too_old(connection->server, connection->began_at) ||
        (connection->server->is_diverting && !connection->is_held && !connection->is_exempt);

    if (ms_clock_elapsed_ms(connection->checked_at, now) < CHECK_EVERY_MS &&
        (!must_reconnect || connection->has_announced_close)) {
        return;
    }
    connection->checked_at = now;
    http2_acknowledge_probe(connection);
    if (connection->writing != NULL &&
        ms_clock_elapsed_ms(connection->write_at, now) > connection->base->send_timeout_ms) {
        /*
         * One socket write has taken longer than the send timeout, so disconnect the client.
         * Partial progress does not restart the timeout, so a client cannot stay connected by
         * reading an occasional byte.
         */
        destroy(connection);
        return;
    }
    http2_charge(connection, -CREDIT_PER_S * CHECK_EVERY_MS / 1000);
    if (connection->long_lived_count > 0 &&
        ms_clock_elapsed_ms(connection->pinged_at, now) >= PING_EVERY_MS) {
        ping(connection, now);
    }
    if (must_reconnect || (node == NULL && ms_clock_elapsed_ms(connection->busy_at, now) >
                                               connection->server->options.idle_timeout_ms)) {
        /* The announcement comes one check earlier, so that a request in transit is served. */
        close_connection(connection->base, connection->has_announced_close ? HTTP_CLOSE_WHEN_IDLE
                                                                           : HTTP_CLOSE_ANNOUNCE);
        connection->has_announced_close = true;
    }
    while (node != NULL) {
        struct http2_stream *stream = MS_CONTAINER_OF(node, struct http2_stream, node);

        node = ms_queue_next(&connection->streams, node);
        check_stream(stream, now);
    }
}

static void measure_and_check(struct http2_connection *connection, struct http_usage *usage)
{
    if (connection->is_held && !connection->server->is_diverting) {
        connection->is_held = false;
        http2_schedule_flush(connection);
    }
    if (!untrusted_is_limited(connection->base)) {
        http_usage_add(usage, connection->base, connection->body_bytes);
    }
    switch (keepalive_check(&connection->keepalive, &connection->server->options.keepalive,
                            usage->at)) {
    case KEEPALIVE_WAIT:
        break;
    case KEEPALIVE_PING:
        ping(connection, usage->at);
        break;
    case KEEPALIVE_CLOSE:
        destroy(connection);
        return;
    }
    check_connection(connection, usage->at);
}

static void evict_streams(struct http2_connection *connection, struct http_usage *usage)
{
    struct ms_queue_node *node = ms_queue_first(&connection->streams);

    for (; node != NULL && usage->held_bytes > usage->max_bytes &&
           http_usage_is_unfair(usage, connection->base, connection->body_bytes) &&
           !untrusted_is_limited(connection->base);
         node = ms_queue_next(&connection->streams, node)) {
        struct http2_stream *stream = MS_CONTAINER_OF(node, struct http2_stream, node);

        if (stream->body_bytes > 0 && !stream->is_complete &&
            ms_clock_elapsed_ms(stream->received_at, usage->at) >= usage->min_age_ms) {
            usage->held_bytes -= stream->body_bytes;
            http2_stream_reject(stream);
        }
    }
}

/* Calls `visit` for every HTTP/2 connection. `visit` may destroy that connection. */
static void for_each_connection(const struct http_server *server, struct http_usage *usage,
                                void (*visit)(struct http2_connection *connection,
                                              struct http_usage *usage))
{
    struct ms_queue_node *node = ms_queue_first(&server->connections);

    while (node != NULL) {
        const struct http_connection *base = MS_CONTAINER_OF(node, struct http_connection, node);

        node = ms_queue_next(&server->connections, node);
        if (base->protocol == &http2_protocol) {
            visit(base->protocol_state, usage);
        }
    }
}

static void check_all(struct http_server *server, struct http_usage *usage)
{
    for_each_connection(server, usage, measure_and_check);
}

static void evict(struct http_server *server, struct http_usage *usage)
{
    for_each_connection(server, usage, evict_streams);
}

/* ---- setup ---- */

const struct http_protocol http2_protocol = {
    .is_multiplexed = true,
    .respond = http2_respond,
    .send = http2_send,
    .end = http2_end,
    .set_retained_bytes = http2_set_retained_bytes,
    .stream_response = http2_stream_response,
    .admit = http2_admit,
    .is_idle = is_idle,
    .close = close_connection,
    .abort = abort_connection,
    .held_bytes = held_bytes_of,
    .resume = resume,
    .check_all = check_all,
    .evict = evict,
};

static void set_options(nghttp2_option *option)
{
    /*
     * Replenish flow control windows when data is consumed, not when it arrives. See
     * http2_flow.h.
     */
    nghttp2_option_set_no_auto_window_update(option, 1);
    nghttp2_option_set_no_auto_ping_ack(option, 1);
    nghttp2_option_set_no_closed_streams(option, 1);
    /* Disable libnghttp2's header validation. h2_header_check.c validates the headers instead. */
    nghttp2_option_set_no_http_messaging(option, 1);
    /*
     * Raise libnghttp2's limit on queued acknowledgments. When that limit is exceeded, libnghttp2
     * closes the connection without sending a GOAWAY. http2_charge() protects against floods of
     * acknowledgments instead.
     */
    nghttp2_option_set_max_outbound_ack(option, QUEUED_ACKS_MAX);
    /*
     * Turn off the rate limit for stream resets, because etcd's client resets a stream for each
     * single renewal and each wait for a lock. A reset cancels its request, so a flood of them
     * (CVE-2023-44487) costs no more than the requests would.
     */
    nghttp2_option_set_stream_reset_rate_limit(option, UINT64_MAX, 0);
}

/* Creates the connection's libnghttp2 session. Returns false if memory is exhausted. */
static bool create_session(struct http2_connection *connection)
{
    nghttp2_session_callbacks *callbacks = NULL;
    nghttp2_option *option = NULL;
    bool ok = nghttp2_session_callbacks_new(&callbacks) == 0 && nghttp2_option_new(&option) == 0;

    if (ok) {
        http2_stream_setup(callbacks);
        http2_response_setup(callbacks);
        set_options(option);
        /* The session copies the callbacks and the options. */
        ok = nghttp2_session_server_new2(&connection->session, callbacks, connection, option) == 0;
    }
    nghttp2_option_del(option);
    nghttp2_session_callbacks_del(callbacks);
    return ok;
}

void http2_start(struct http_connection *base)
{
    struct http_server *server = base->server;
    struct http2_connection *connection = h2o_mem_alloc(sizeof(*connection));
    const struct ms_instant now = ms_clock_now();

    *connection = (struct http2_connection){.base = base,
                                            .server = server,
                                            .flush.cb = on_flush,
                                            .checked_at = now,
                                            .pinged_at = now,
                                            .began_at = now,
                                            .busy_at = now,
                                            .is_held = server->is_diverting,
                                            .keepalive.has_received = true,
                                            .credit = HTTP2_CREDIT_MAX};
    ms_queue_init(&connection->streams);
    ms_queue_init(&connection->waiting);
    base->protocol_state = connection;
    base->socket->data = connection;
    if (!create_session(connection) || http2_flow_start(connection) != 0) {
        destroy(connection);
        return;
    }
    if (server->is_draining) {
        close_connection(base, HTTP_CLOSE_ANNOUNCE);
    }
    h2o_socket_read_start(base->socket, on_read);
    /*
     * Process the input that arrived with the HTTP/2 connection preface, and send the SETTINGS
     * frame.
     */
    on_read(base->socket, NULL);
}
