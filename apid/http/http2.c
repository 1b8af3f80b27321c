/*
 * HTTP/2 connection handling: socket I/O, backpressure, timeouts and graceful shutdown.
 */
#include "apid/http/http2.h"

#include <string.h>

#include "common/clock.h"

/* Maximum concurrent streams per connection. Each watch stream counts as one. */
#define STREAMS_MAX 1000
/* Initial flow control window for the body of each request. */
#define STREAM_WINDOW_BYTES (16 << 10)
/* Flow control window for all request bodies on a connection. */
#define CONNECTION_WINDOW_BYTES (4 << 20)
/* Header size limit that is advertised to clients; http2_stream.c enforces it. */
#define HEADER_LIST_BYTES_MAX (64 << 10)

/*
 * Input is passed to libnghttp2 in slices of this size, and output is collected after each slice.
 * libnghttp2's limits on queued output therefore apply per slice.
 */
#define READ_BYTES 16384

/* Frames are collected for one write until they reach this size. The last frame may exceed it. */
#define WRITE_BYTES       (64 << 10)
#define WRITE_BYTES_START 2048

#define CREDIT_MAX     10000
#define CREDIT_PER_S   1000
#define CHECK_EVERY_MS 2000

/* ---- teardown ---- */

static void destroy(struct http2_connection *connection)
{
    struct ms_queue_node *node;

    /* nghttp2_session_del() does not invoke the close callback for open streams. */
    while ((node = ms_queue_first(&connection->streams)) != NULL) {
        http2_stream_destroy(MS_QUEUE_OWNER(node, struct http2_stream, node));
    }
    h2o_timeout_unlink(&connection->flush);
    nghttp2_session_del(connection->session);
    free(connection->out);
    free(connection->writing);
    connection->base->http2 = NULL;
    h2o_socket_close(connection->base->socket);
    free(connection);
}

/* ---- sending --------------------------------------------------------------------------------- */

/* Reserves frame_bytes at the end of the output buffer and returns a pointer to that space. */
static uint8_t *reserve(struct http2_connection *connection, size_t frame_bytes)
{
    size_t needed_bytes = connection->out_bytes + frame_bytes;

    if (needed_bytes > connection->out_capacity_bytes) {
        connection->out_capacity_bytes =
            needed_bytes > WRITE_BYTES_START ? WRITE_BYTES + needed_bytes : WRITE_BYTES_START;
        connection->out = h2o_mem_realloc(connection->out, connection->out_capacity_bytes);
    }
    return connection->out + connection->out_bytes;
}

/*
 * Copies ready frames into the output buffer until it holds WRITE_BYTES. Returns false if
 * libnghttp2 runs out of memory.
 */
static bool collect_frames(struct http2_connection *connection)
{
    const uint8_t *frame;
    ssize_t frame_bytes = 0;

    while (connection->out_bytes < WRITE_BYTES &&
           (frame_bytes = nghttp2_session_mem_send(connection->session, &frame)) > 0) {
        memcpy(reserve(connection, (size_t)frame_bytes), frame, (size_t)frame_bytes);
        connection->out_bytes += (size_t)frame_bytes;
    }
    return frame_bytes >= 0;
}

static bool is_finished(const struct http2_connection *connection)
{
    return nghttp2_session_want_read(connection->session) == 0 &&
           nghttp2_session_want_write(connection->session) == 0;
}

static void on_written(h2o_socket_t *socket, const char *error);

static void start_writing(struct http2_connection *connection)
{
    h2o_iovec_t bytes = h2o_iovec_init(connection->out, connection->out_bytes);

    connection->writing = connection->out;
    connection->write_at = ms_clock_now();
    connection->out = NULL;
    connection->out_bytes = 0;
    connection->out_capacity_bytes = 0;
    h2o_socket_write(connection->base->socket, &bytes, 1, on_written);
}

/* Sends pending frames. May destroy the connection. */
static void flush(struct http2_connection *connection)
{
    if (!collect_frames(connection)) {
        destroy(connection);
        return;
    }
    http2_resume_streams(connection);
    if (connection->writing != NULL) {
        return; /* on_written() flushes again. */
    }
    if (connection->out_bytes > 0) {
        start_writing(connection);
    } else if (is_finished(connection)) {
        http_linger_on_close(connection->base); /* Let the client read the GOAWAY frame. */
        destroy(connection);
    }
}

static void on_flush(h2o_timeout_entry_t *entry)
{
    flush(H2O_STRUCT_FROM_MEMBER(struct http2_connection, flush, entry));
}

void http2_schedule_flush(struct http2_connection *connection)
{
    if (!h2o_timeout_is_linked(&connection->flush)) {
        h2o_timeout_link(connection->server->loop, &connection->server->context.zero_timeout,
                         &connection->flush);
    }
}

/* ---- receiving ------------------------------------------------------------------------------- */

/*
 * Returns true if a write is in progress and the next output buffer is already full, which means
 * that the client is not reading.
 */
static bool is_stalled(const struct http2_connection *connection)
{
    return connection->writing != NULL && connection->out_bytes >= WRITE_BYTES;
}

/* Processes buffered input. Returns false if the connection must be destroyed. */
static bool receive(struct http2_connection *connection)
{
    h2o_socket_t *socket = connection->base->socket;
    size_t done_bytes = 0;

    while (done_bytes < socket->input->size && !is_stalled(connection) && connection->credit >= 0) {
        size_t left_bytes = socket->input->size - done_bytes;
        ssize_t consumed_bytes = nghttp2_session_mem_recv(
            connection->session, (const uint8_t *)socket->input->bytes + done_bytes,
            left_bytes < READ_BYTES ? left_bytes : READ_BYTES);

        if (consumed_bytes < 0 || !collect_frames(connection)) {
            return false;
        }
        done_bytes += (size_t)consumed_bytes;
        if (connection->writing == NULL && connection->out_bytes >= WRITE_BYTES) {
            /* Otherwise is_stalled() would never detect a client that sends but does not read. */
            start_writing(connection);
        }
    }
    h2o_buffer_consume(&socket->input, done_bytes);
    if (is_stalled(connection) || connection->credit < 0) {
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

static void on_written(h2o_socket_t *socket, const char *error)
{
    struct http2_connection *connection = socket->data;

    http_refresh_poll(socket);
    free(connection->writing);
    connection->writing = NULL;
    if (error != NULL) {
        destroy(connection);
        return;
    }
    if (connection->is_paused && connection->credit >= 0) {
        connection->is_paused = false;
        h2o_socket_read_start(socket, on_read);
        if (!receive(connection)) {
            destroy(connection);
            return;
        }
    }
    flush(connection);
}

void http2_charge(struct http2_connection *connection, int32_t cost)
{
    if (connection->credit < 0) {
        return; /* The connection is already being terminated. */
    }
    connection->credit -= cost;
    if (connection->credit > CREDIT_MAX) {
        connection->credit = CREDIT_MAX;
    } else if (connection->credit < 0) {
        (void)nghttp2_session_terminate_session(connection->session, NGHTTP2_ENHANCE_YOUR_CALM);
        http2_schedule_flush(connection);
    }
}

/* ---- timeouts and shutdown ---- */

void http2_check_timeouts(struct http2_connection *connection, struct ms_instant now)
{
    struct ms_queue_node *node = ms_queue_first(&connection->streams);

    if (ms_clock_elapsed_ms(connection->checked_at, now) < CHECK_EVERY_MS) {
        return;
    }
    connection->checked_at = now;
    if (connection->writing != NULL &&
        ms_clock_elapsed_ms(connection->write_at, now) > HTTP_SEND_TIMEOUT_MS) {
        /* This also disconnects a client that reads only an occasional byte. */
        destroy(connection);
        return;
    }
    http2_charge(connection, -CREDIT_PER_S * CHECK_EVERY_MS / 1000);
    if (node != NULL) {
        connection->busy_at = now;
    } else if (ms_clock_elapsed_ms(connection->busy_at, now) >
               connection->server->options.idle_timeout_ms) {
        http2_drain(connection);
    }
    while (node != NULL) {
        struct http2_stream *stream = MS_QUEUE_OWNER(node, struct http2_stream, node);

        node = ms_queue_next(&connection->streams, node);
        http2_stream_check_timeouts(stream, now);
    }
}

void http2_announce_shutdown(struct http2_connection *connection)
{
    (void)nghttp2_submit_shutdown_notice(connection->session);
    http2_schedule_flush(connection);
}

void http2_drain(struct http2_connection *connection)
{
    (void)nghttp2_submit_goaway(connection->session, NGHTTP2_FLAG_NONE,
                                nghttp2_session_get_last_proc_stream_id(connection->session),
                                NGHTTP2_NO_ERROR, NULL, 0);
    http2_schedule_flush(connection);
}

struct http2_connection *http2_next(const struct http_server *server,
                                    const struct http2_connection *connection)
{
    struct ms_queue_node *node = connection == NULL
                                     ? ms_queue_first(&server->connections)
                                     : ms_queue_next(&server->connections, &connection->base->node);

    for (; node != NULL; node = ms_queue_next(&server->connections, node)) {
        struct http_connection *next = MS_QUEUE_OWNER(node, struct http_connection, node);

        if (next->http2 != NULL) {
            return next->http2;
        }
    }
    return NULL;
}

void http2_reject_unfinished(struct http2_connection *connection)
{
    for (struct ms_queue_node *node = ms_queue_first(&connection->streams); node != NULL;
         node = ms_queue_next(&connection->streams, node)) {
        struct http2_stream *stream = MS_QUEUE_OWNER(node, struct http2_stream, node);

        if (!stream->is_dispatched) {
            http2_reset(stream, NGHTTP2_REFUSED_STREAM);
        }
    }
}

/* ---- setup ---- */

int http2_setup(struct http_server *server)
{
    if (nghttp2_session_callbacks_new(&server->http2_callbacks) != 0 ||
        nghttp2_option_new(&server->http2_option) != 0) {
        return MS_ENOMEM;
    }
    http2_stream_setup(server->http2_callbacks);
    /*
     * Replenish flow control windows when data is consumed, not when it arrives. See
     * http2_stream.c.
     */
    nghttp2_option_set_no_auto_window_update(server->http2_option, 1);
    nghttp2_option_set_no_closed_streams(server->http2_option, 1);
    /* h2_header_check.c validates the headers instead. */
    nghttp2_option_set_no_http_messaging(server->http2_option, 1);
    /*
     * Raise libnghttp2's limit on queued acks, which closes the connection without a GOAWAY.
     * http2_charge() handles such floods instead.
     */
    nghttp2_option_set_max_outbound_ack(server->http2_option, READ_BYTES);
    return MS_OK;
}

static int submit_settings(nghttp2_session *session)
{
    const nghttp2_settings_entry settings[] = {
        {NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS, STREAMS_MAX},
        {NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, STREAM_WINDOW_BYTES},
        {NGHTTP2_SETTINGS_MAX_HEADER_LIST_SIZE, HEADER_LIST_BYTES_MAX},
        {NGHTTP2_SETTINGS_NO_RFC7540_PRIORITIES, 1},
    };
    int rc = nghttp2_submit_settings(session, NGHTTP2_FLAG_NONE, settings,
                                     sizeof(settings) / sizeof(settings[0]));

    return rc != 0 ? rc
                   : nghttp2_session_set_local_window_size(session, NGHTTP2_FLAG_NONE, 0,
                                                           CONNECTION_WINDOW_BYTES);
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
                                            .busy_at = now,
                                            .credit = CREDIT_MAX};
    ms_queue_init(&connection->streams);
    ms_queue_init(&connection->waiting);
    base->http2 = connection;
    base->socket->data = connection;
    if (nghttp2_session_server_new2(&connection->session, server->http2_callbacks, connection,
                                    server->http2_option) != 0 ||
        submit_settings(connection->session) != 0) {
        destroy(connection);
        return;
    }
    if (server->is_draining) {
        http2_announce_shutdown(connection);
    }
    h2o_socket_read_start(base->socket, on_read);
    /* Process the input that arrived with the preface, and send the SETTINGS frame. */
    on_read(base->socket, NULL);
}
