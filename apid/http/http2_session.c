/*
 * Schedules flushes, resets streams and limits abusive clients on an HTTP/2 connection.
 */
#include "apid/http/http2_session.h"

void http2_schedule_flush(struct http2_connection *connection)
{
    if (!h2o_timeout_is_linked(&connection->flush)) {
        h2o_timeout_link(connection->server->loop, &connection->server->context.zero_timeout,
                         &connection->flush);
    }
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

void http2_reset(struct http2_stream *stream, uint32_t code)
{
    (void)nghttp2_submit_rst_stream(stream->connection->session, NGHTTP2_FLAG_NONE, stream->id,
                                    code);
    http2_schedule_flush(stream->connection);
}

void http2_clear_pending(struct http2_stream *stream)
{
    if (stream->is_pending) {
        stream->is_pending = false;
        stream->connection->pending_count--;
    }
}
