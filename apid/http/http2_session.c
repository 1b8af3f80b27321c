/*
 * Schedules flushes, admits and resets streams, and limits abusive clients on an HTTP/2 connection.
 */
#include "apid/http/http2_session.h"
#include "common/base/share.h"
#include "common/v3/extensions.h"

#include <string.h>

/*
 * Memory allowance per stream. Multiplied by the maximum number of streams, it gives the memory
 * limit for the streams of one connection.
 */
#define STREAM_ALLOWANCE_BYTES ((size_t)8 << 10)
#define CONNECTION_BYTES_MIN   ((size_t)8 << 20)

/* Initial capacity of the output buffer. */
#define WRITE_BYTES_START 2048

/*
 * The payload of a probe, and the data that its acknowledgment waits for. That is well below what
 * makes the client enlarge its first window of 64 KiB, so a large response is measured at once.
 */
static const uint8_t probe[] = {2, 4, 16, 16, 9, 14, 7, 7};
#define PROBED_BYTES_MIN ((size_t)24 << 10)

void http2_schedule_flush(struct http2_connection *connection)
{
    if (!h2o_timeout_is_linked(&connection->flush)) {
        h2o_timeout_link(connection->server->loop, &connection->server->context.zero_timeout,
                         &connection->flush);
    }
}

uint8_t *http2_extend_output(struct http2_connection *connection, size_t len_bytes)
{
    const size_t used_bytes = connection->out_bytes;
    const size_t needed_bytes = used_bytes + len_bytes;

    if (needed_bytes > connection->out_capacity_bytes) {
        connection->out_capacity_bytes =
            needed_bytes > WRITE_BYTES_START ? HTTP2_WRITE_BYTES + needed_bytes : WRITE_BYTES_START;
        connection->out = h2o_mem_realloc(connection->out, connection->out_capacity_bytes);
    }
    connection->out_bytes = needed_bytes;
    return connection->out + used_bytes;
}

void http2_charge(struct http2_connection *connection, int32_t cost)
{
    if (connection->credit < 0) {
        return; /* The connection is already being terminated. */
    }
    connection->credit -= cost;
    if (connection->credit > HTTP2_CREDIT_MAX) {
        connection->credit = HTTP2_CREDIT_MAX;
    } else if (connection->credit < 0) {
        (void)nghttp2_session_terminate_session(connection->session, NGHTTP2_ENHANCE_YOUR_CALM);
        http2_schedule_flush(connection);
    }
}

static void limit_pings(struct http2_connection *connection)
{
    static const char reason[] = "too_many_pings";
    /*
     * On a plaintext connection, a ping is needless if no call is open. TLS connections are exempt
     * from this rule for compatibility with etcd, which does not limit pings over TLS.
     */
    const bool is_needless = connection->stream_count == 0 && connection->base->tls == NULL;

    if (connection->credit < 0 ||
        keepalive_allows_ping(&connection->keepalive, &connection->server->options.keepalive,
                              is_needless, ms_clock_now())) {
        return;
    }
    /*
     * A client may retry any request whose stream ID is above the ID in GOAWAY. Requests that
     * arrived after the PING may still be executed here, so send the highest possible ID to prevent
     * such retries. If memory is exhausted, the connection is closed without a GOAWAY.
     */
    (void)nghttp2_submit_goaway(connection->session, NGHTTP2_FLAG_NONE, INT32_MAX,
                                NGHTTP2_ENHANCE_YOUR_CALM, (const uint8_t *)reason,
                                sizeof(reason) - 1);
    connection->credit = -1;
}

static void acknowledge(struct http2_connection *connection, const uint8_t *payload)
{
    if (nghttp2_submit_ping(connection->session, NGHTTP2_FLAG_ACK, payload) != 0) {
        http2_charge(connection, HTTP2_CREDIT_MAX + 1); /* Too many acknowledgments are unread. */
    }
    http2_schedule_flush(connection);
}

void http2_acknowledge_probe(struct http2_connection *connection)
{
    if (connection->holds_probe) {
        connection->holds_probe = false;
        connection->unprobed_bytes = 0;
        acknowledge(connection, probe);
    }
}

void http2_count_probed(struct http2_connection *connection, size_t len_bytes)
{
    connection->unprobed_bytes += len_bytes;
    if (connection->unprobed_bytes >= PROBED_BYTES_MIN) {
        http2_acknowledge_probe(connection);
    }
}

void http2_acknowledge_ping(struct http2_connection *connection, const nghttp2_ping *ping)
{
    http2_acknowledge_probe(connection); /* The acknowledgments keep their order. */
    if (memcmp(ping->opaque_data, probe, sizeof(probe)) == 0) {
        connection->holds_probe = true;
        http2_count_probed(connection, 0);
    } else {
        acknowledge(connection, ping->opaque_data);
    }
    limit_pings(connection);
}

void http2_exempt(struct http2_connection *connection)
{
    connection->is_held = false;
    connection->is_exempt = true;
}

void http2_read_settings(struct http2_connection *connection, const nghttp2_settings *settings)
{
    for (size_t i = 0; i < settings->niv; i++) {
        if (settings->iv[i].settings_id == V3_SETTING_OWN_FAILOVER) {
            http2_exempt(connection);
        }
    }
}

/*
 * Returns true if there is enough memory for another stream on this connection. The memory for
 * request headers is limited per connection and for the whole server. Usage must be below the
 * fraction eighths/8 of both limits. A connection that uses very little memory is exempt from the
 * server's limit.
 */
static bool has_memory(const struct http2_connection *connection, unsigned eighths)
{
    const struct http_server *server = connection->server;
    const size_t server_bytes = server->options.bodies_max / 8 * eighths;
    const size_t allowed_bytes = server->options.streams_max * STREAM_ALLOWANCE_BYTES;
    const size_t own_bytes =
        allowed_bytes > CONNECTION_BYTES_MIN ? allowed_bytes : CONNECTION_BYTES_MIN;
    const struct http_group *group = connection->base->group;

    if (group != NULL &&
        !ms_share_allows(group->streams.bytes, server->streams.bytes, server_bytes)) {
        return false;
    }
    return connection->base->streams.bytes < own_bytes / 8 * eighths &&
           (server->streams.bytes < server_bytes ||
            connection->base->streams.bytes <= server_bytes / 4 / server->connection_count);
}

bool http2_may_open(const struct http2_connection *connection)
{
    /* A client resends the requests beyond the final GOAWAY, so they must not run here. */
    return !connection->is_closing && has_memory(connection, 8);
}

bool http2_admit(struct http_exchange *exchange, unsigned eighths)
{
    struct http2_stream *stream = (struct http2_stream *)exchange;
    struct http2_connection *connection = stream->connection;

    if (connection->long_lived_count >= connection->server->options.streams_max * eighths / 8 ||
        !has_memory(connection, eighths)) {
        return false;
    }
    stream->is_long_lived = true;
    connection->long_lived_count++;
    return true;
}

void http2_reset(struct http2_stream *stream, uint32_t code)
{
    const bool causes_resend =
        code == NGHTTP2_CANCEL || (code == NGHTTP2_REFUSED_STREAM && !stream->response_started);

    if (causes_resend && stream->is_dispatched && !stream->input.is_partial) {
        code = NGHTTP2_INTERNAL_ERROR;
    }
    stream->is_reset = true;
    (void)nghttp2_submit_rst_stream(stream->connection->session, NGHTTP2_FLAG_NONE, stream->id,
                                    code);
    http2_schedule_flush(stream->connection);
}

void http2_send_goaway(struct http2_connection *connection)
{
    const int32_t last_id = nghttp2_session_get_last_proc_stream_id(connection->session);

    connection->is_closing = true;
    (void)nghttp2_submit_goaway(connection->session, NGHTTP2_FLAG_NONE, last_id, NGHTTP2_NO_ERROR,
                                NULL, 0);
}

void http2_reject_incomplete(struct http2_connection *connection)
{
    for (struct ms_queue_node *node = ms_queue_first(&connection->streams); node != NULL;
         node = ms_queue_next(&connection->streams, node)) {
        struct http2_stream *stream = MS_CONTAINER_OF(node, struct http2_stream, node);

        if (!stream->is_dispatched || (stream->is_long_lived && connection->base->is_rejected)) {
            http2_reset(stream, NGHTTP2_REFUSED_STREAM);
        }
    }
}

void http2_clear_pending(struct http2_stream *stream)
{
    if (stream->is_pending) {
        stream->is_pending = false;
        stream->connection->pending_count--;
    }
}
