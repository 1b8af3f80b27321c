#include "apid/http/http2_divert.h"

#include <xxhash.h>

#include "apid/http/connection.h"
#include "common/v3/extensions.h"

/* Longer than the 250 ms after which gRPC tries the next address. A kubelet's probe waits 1 s. */
#define FIRST_HOLD_MS 400
/* After 20 s, a gRPC client would give up, and then back off for up to two minutes. */
#define SECOND_HOLD_MS 15000

static uint64_t address_hash(const struct http2_connection *connection)
{
    const struct http_address address = http_connection_address(connection->base);

    return XXH3_64bits(&address, sizeof(address));
}

void http2_hold(struct http2_connection *connection)
{
    struct http_server *server = connection->server;
    bool has_returned;

    if (!server->is_diverting || connection->base->is_monitoring) {
        return;
    }
    has_returned = http_returns_take(server->returns, address_hash(connection), http_now(server));
    connection->held_until =
        ms_clock_add_ms(connection->began_at, has_returned ? SECOND_HOLD_MS : FIRST_HOLD_MS);
}

void http2_check_hold(struct http2_connection *connection, struct ms_instant now)
{
    if (!connection->server->is_diverting || now.ns >= connection->held_until.ns) {
        connection->held_until.ns = 0;
        http2_schedule_flush(connection);
    }
}

void http2_exempt(struct http2_connection *connection)
{
    connection->held_until.ns = 0;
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

bool http2_divert(struct http_exchange *exchange, bool resends_on_error)
{
    const struct http2_stream *stream = (const struct http2_stream *)exchange;
    struct http2_connection *connection = stream->connection;

    if (connection->is_exempt) {
        return false;
    }
    if (!connection->has_announced_close) {
        http_returns_add(connection->server->returns, address_hash(connection),
                         http_now(connection->server));
        connection->has_announced_close = true;
    }
    /* The client resends every stream above the ID in GOAWAY, so none of them may have run. */
    if (resends_on_error || stream->id <= connection->last_run_id) {
        (void)nghttp2_submit_shutdown_notice(connection->session);
    } else {
        http2_send_goaway(connection, connection->last_run_id);
        http2_reject_incomplete(connection);
    }
    return true;
}
