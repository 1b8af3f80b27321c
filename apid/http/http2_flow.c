#include "apid/http/http2_flow.h"

#include <sys/param.h>

/* Upper bounds of bodies_bytes_max(): a size, and a part of the memory for all requests. */
#define BODIES_BYTES_MAX ((size_t)16 << 20)
#define BODIES_SHARE     4

#define THROTTLED_WINDOW_BYTES (16 << 10)

/*
 * Limit on the unsent response bytes of a streaming call. Above it, the call's window is not
 * replenished, which keeps the client from sending more requests on it.
 */
#define UNREAD_BYTES_MAX (64 << 10)

static size_t full_window_bytes(const struct http2_connection *connection)
{
    return MIN(connection->server->options.body_max + HTTP2_BODY_SLACK_BYTES, BODIES_BYTES_MAX);
}

/* A connection is throttled once its bodies exceed this size, and until they use half of it. */
static size_t bodies_bytes_max(const struct http2_connection *connection)
{
    return MAX(MIN(connection->server->options.bodies_max / BODIES_SHARE, BODIES_BYTES_MAX),
               full_window_bytes(connection));
}

int http2_flow_start(struct http2_connection *connection)
{
    const uint32_t window_bytes = (uint32_t)full_window_bytes(connection);
    const nghttp2_settings_entry settings[] = {
        {NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS, connection->server->options.streams_max},
        {NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, window_bytes},
        {NGHTTP2_SETTINGS_MAX_HEADER_LIST_SIZE, HTTP2_HEADER_LIST_BYTES_MAX},
        {NGHTTP2_SETTINGS_NO_RFC7540_PRIORITIES, 1},
    };
    const int rc = nghttp2_submit_settings(connection->session, NGHTTP2_FLAG_NONE, settings,
                                           sizeof(settings) / sizeof(settings[0]));

    connection->awaits_acknowledgment = true;
    /* libnghttp2 replenishes a window when half of it is used, so one body always fits in this. */
    return rc != 0 ? rc
                   : nghttp2_session_set_local_window_size(connection->session, NGHTTP2_FLAG_NONE,
                                                           0, (int32_t)(2 * window_bytes));
}

/* Begins or ends the throttling, unless the previous change is still on its way. */
static int announce_window(struct http2_connection *connection)
{
    const bool throttles =
        connection->body_bytes > bodies_bytes_max(connection) / (connection->is_throttled ? 2 : 1);
    nghttp2_settings_entry window = {.settings_id = NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE};
    int rc;

    if (throttles == connection->is_throttled || connection->awaits_acknowledgment) {
        return 0;
    }
    window.value = throttles ? THROTTLED_WINDOW_BYTES : (uint32_t)full_window_bytes(connection);
    rc = nghttp2_submit_settings(connection->session, NGHTTP2_FLAG_NONE, &window, 1);
    if (rc == 0) {
        connection->is_throttled = throttles;
        connection->awaits_acknowledgment = true;
        connection->free_frames++;
        http2_schedule_flush(connection);
    }
    return rc;
}

int http2_flow_open_connection(struct http2_connection *connection, size_t len_bytes)
{
    const int rc = announce_window(connection);
    const size_t window_bytes = connection->deferred_window_bytes + len_bytes;

    /*
     * One blocked stream must not block the others, so this window is normally replenished at once.
     * But a client may use the full windows of all its streams until it acknowledges smaller ones.
     */
    if (rc != 0 || (connection->is_throttled && connection->awaits_acknowledgment)) {
        connection->deferred_window_bytes = window_bytes;
        return rc;
    }
    connection->deferred_window_bytes = 0;
    return nghttp2_session_consume_connection(connection->session, window_bytes);
}

int http2_flow_on_acknowledged(struct http2_connection *connection)
{
    connection->awaits_acknowledgment = false;
    /* libnghttp2 may be saving up an update for a window that the client has now lost. */
    MS_QUEUE_FOR_EACH(stream, &connection->streams, struct http2_stream, node) {
        const int rc = stream->is_complete
                           ? 0
                           : nghttp2_session_consume_stream(connection->session, stream->id, 0);

        if (rc != 0) {
            return rc;
        }
    }
    return http2_flow_open_connection(connection, 0);
}

/* Returns true if the older incomplete bodies and this one fit within the limit at any size. */
static bool is_among_oldest(const struct http2_stream *stream)
{
    const struct http2_connection *connection = stream->connection;
    size_t places = bodies_bytes_max(connection) / full_window_bytes(connection);

    for (const struct ms_queue_node *node = ms_queue_first(&connection->streams);
         node != &stream->node && places > 0; node = ms_queue_next(&connection->streams, node)) {
        const struct http2_stream *older = MS_CONTAINER_OF(node, struct http2_stream, node);

        places -= !older->is_complete && older->body_bytes > 0;
    }
    return places > 0;
}

static bool may_open(const struct http2_stream *stream)
{
    const struct http2_connection *connection = stream->connection;
    /* A client can put off the throttling by not acknowledging the previous SETTINGS. */
    const bool is_full =
        connection->is_throttled || connection->body_bytes > bodies_bytes_max(connection);

    return stream->retained_bytes == 0 && stream->base.send_queue.len_bytes <= UNREAD_BYTES_MAX &&
           (!is_full || is_among_oldest(stream));
}

int http2_flow_open_stream(struct http2_stream *stream, size_t len_bytes)
{
    struct http2_connection *connection = stream->connection;
    const size_t window_bytes = stream->deferred_window_bytes + len_bytes;
    int rc;

    if (!may_open(stream)) {
        stream->deferred_window_bytes = window_bytes;
        connection->has_deferred_windows = true;
        return 0;
    }
    if (stream->deferred_window_bytes > 0) {
        stream->deferred_window_bytes = 0;
        /* Restart the timeout for receiving the request, because the server caused the delay. */
        stream->received_at = http_now(connection->server);
    }
    rc = nghttp2_session_consume_stream(connection->session, stream->id, window_bytes);
    /*
     * A body whose turn has come may arrive at full speed. A streaming call would keep the large
     * window after its turn.
     */
    if (rc != 0 || !connection->is_throttled || stream->input.is_partial ||
        nghttp2_session_get_stream_effective_local_window_size(connection->session, stream->id) >
            THROTTLED_WINDOW_BYTES) {
        return rc;
    }
    return nghttp2_session_set_local_window_size(connection->session, NGHTTP2_FLAG_NONE, stream->id,
                                                 (int32_t)full_window_bytes(connection));
}

void http2_flow_resume(struct http2_connection *connection)
{
    (void)announce_window(connection); /* Without memory, the next flush tries again. */
    if (!connection->has_deferred_windows) {
        return;
    }
    connection->has_deferred_windows = false;
    MS_QUEUE_FOR_EACH(stream, &connection->streams, struct http2_stream, node) {
        if (stream->deferred_window_bytes > 0 && http2_flow_open_stream(stream, 0) == 0 &&
            stream->deferred_window_bytes == 0) {
            http2_schedule_flush(connection);
        }
    }
}
