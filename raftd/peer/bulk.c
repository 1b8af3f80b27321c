/*
 * Bulk traffic: the connection for log entries, and the RECEIPT frames that drive flow control
 * (flow.h) on that connection and on snapshot connections.
 *
 * A message normally goes straight into the connection's send queue. It waits in the `deferred`
 * queue instead if the peer is in another zone or the handshake is still in progress. Whenever the
 * send queue runs low, one part of the deferred data is moved to it, and compressed if needed. This
 * spreads the work of compression over time. The receiver joins the parts, and parses the result as
 * a sequence of MESSAGE frames.
 */
#include <sys/param.h>

#include "common/base/le.h"
#include "raftd/peer/private.h"

/*
 * When the send queue holds fewer than this many bytes, it is refilled from the `deferred` queue.
 */
#define REFILL_BYTES (64u * 1024u)

/*
 * A peer counts as sending data only if at least this many bytes have arrived since the last
 * peers_poll_transit(). Fewer bytes could be just pings.
 */
#define TRANSFER_BYTES_MIN 512u

/* A link counts as blocked only after this many more round trips, as TCP may be resending. */
#define BLOCKED_ROUND_TRIPS 4u

/* Limit on the unacknowledged entries of a peer. It keeps the send queue from filling up. */
#define IN_FLIGHT_BYTES_MAX (PEERS_QUEUE_BYTES_MAX / 4 * 3)

bool peer_bulk_has_receipts(const struct peer_connection *connection)
{
    return connection->channel != PEER_CHANNEL_MESSAGES;
}

/* ---- sending ---- */

size_t peer_bulk_unsent_bytes(const struct peer_connection *connection)
{
    return peer_stream_unsent_bytes(&connection->stream) + connection->deferred.bytes;
}

struct peer_queue *peer_bulk_queue(struct peer_connection *connection)
{
    const bool is_deferred = connection->is_compressed || connection->deferred.bytes > 0 ||
                             connection->state != PEER_CONNECTION_ADMITTED;

    return is_deferred ? &connection->deferred : &connection->stream.queue;
}

int peer_bulk_refill(struct peer_connection *connection)
{
    struct peers *peers = connection->peers;
    size_t compressed_bytes = 0;
    size_t len_bytes;

    if (connection->deferred.bytes == 0 || connection->admitted_ms == 0 ||
        peer_stream_unsent_bytes(&connection->stream) >= REFILL_BYTES) {
        return MS_OK;
    }
    len_bytes = peer_queue_take(&connection->deferred, peers->part, sizeof(peers->part));
    if (connection->is_compressed) {
        compressed_bytes =
            peer_compress(&peers->compressor, &connection->compression, peers->part, len_bytes);
        peers->stats.compression_input_bytes += len_bytes;
        peers->stats.compression_output_bytes +=
            compressed_bytes != 0 ? compressed_bytes : len_bytes;
    }
    return compressed_bytes != 0
               ? peer_frame_put(&connection->stream.queue, PEER_FRAME_PART_ZSTD,
                                peers->compressor.compressed, compressed_bytes, NULL, 0)
               : peer_frame_put(&connection->stream.queue, PEER_FRAME_PART, peers->part, len_bytes,
                                NULL, 0);
}

uint64_t peers_in_flight_limit(const struct peers *peers, node_id peer)
{
    const struct peer_member *member = peer_members_find(peers, peer);
    uint64_t window_bytes = PEER_FLOW_WINDOW_INITIAL;

    if (peer_members_is_up(member) && member->entries->stream.has_flow_control) {
        const struct peer_connection *entries = member->entries;

        window_bytes = entries->stream.flow.window_bytes;
        if (entries->is_compressed) {
            window_bytes = peer_compress_input_for(&entries->compression, window_bytes);
        }
    }
    /*
     * The limit is twice the flow control window, so that one window of entries can be in transit
     * while the previous one waits for the peer's fsync.
     */
    return MIN(2 * window_bytes, IN_FLIGHT_BYTES_MAX);
}

/* ---- receiving ---- */

void peer_bulk_on_read(struct peer_connection *connection)
{
    const uint64_t offset = connection->stream.bytes_received;
    uint8_t payload[PEERS_RECEIPT_BYTES];

    if (!connection->dialed && connection->state == PEER_CONNECTION_ADMITTED &&
        peer_bulk_has_receipts(connection) &&
        peer_flow_is_receipt_due(connection->receipt_offset, offset)) {
        connection->receipt_offset = offset;
        ms_le_put_u64(payload, offset);
        peer_connection_put(connection, PEER_FRAME_RECEIPT, payload, sizeof(payload));
    }
}

int peer_bulk_on_part(struct peer_connection *connection, const struct peer_frame *frame)
{
    struct peer_compressor *compressor = &connection->peers->compressor;
    size_t len_bytes = 0;

    if (frame->type == PEER_FRAME_PART) {
        return peer_frame_feed(&connection->parts, frame->payload, frame->len_bytes);
    }
    MS_TRY(peer_decompress(compressor, frame->payload, frame->len_bytes, &len_bytes));
    return peer_frame_feed(&connection->parts, compressor->decompressed, len_bytes);
}

/* ---- progress ---- */

static void poll_incoming(struct peer_connection *connection, struct peers_transit *transit)
{
    const uint64_t new_bytes = connection->stream.bytes_received - connection->polled_offset;
    const bool is_incomplete =
        connection->stream.reader.buffer != NULL || connection->parts.buffer != NULL;

    connection->polled_offset = connection->stream.bytes_received;
    if (new_bytes >= TRANSFER_BYTES_MIN && connection->channel != PEER_CHANNEL_MESSAGES) {
        transit->is_receiving = true;
    }
    transit->has_incoming_backlog |= is_incomplete;
}

/*
 * Returns true if the peer has not responded on a dialed bulk connection for most of the idle
 * timeout, but has on the message connection. Pings wait behind the data, so nothing is being
 * delivered. A slow link still yields receipts.
 */
static bool is_blocked(struct peer_connection *connection)
{
    const struct peers *peers = connection->peers;
    const struct peer_member *member = peer_members_find(peers, connection->peer);
    const uint64_t now_ms = peers_now_ms(peers);
    const uint64_t resend_ms =
        BLOCKED_ROUND_TRIPS * (uint64_t)peers_round_trip_us(peers, connection->peer) / 1000;

    /* After an outage of the whole link, TCP resumes one connection long before another. */
    if (!peer_members_is_up(member) || !peer_connection_is_active(member->out)) {
        connection->link_silent_ms = now_ms;
    }
    return !peer_connection_is_active(connection) &&
           now_ms >= MAX(connection->last_activity_ms, connection->link_silent_ms) +
                         peers->idle_timeout_ms / 3 * 2 +
                         MIN(resend_ms, peers->idle_timeout_ms / 2);
}

struct peers_transit peers_poll_transit(struct peers *peers, node_id peer)
{
    struct peers_transit transit = {0};
    bool hears_messages = false;

    MS_QUEUE_FOR_EACH(at, &peers->connections, struct peer_connection, node) {
        if (at->peer != peer || at->state != PEER_CONNECTION_ADMITTED) {
            continue;
        }
        if (at->dialed) {
            transit.has_outgoing_backlog |=
                at->channel != PEER_CHANNEL_SNAPSHOT && peer_bulk_unsent_bytes(at) > 0;
            transit.is_blocked |= at->channel != PEER_CHANNEL_MESSAGES && is_blocked(at);
        } else if (peer_members_confirms(at)) {
            hears_messages |= at->channel == PEER_CHANNEL_MESSAGES;
            poll_incoming(at, &transit);
        }
    }
    /*
     * Incoming data counts as a sign of life only if the peer also has a message connection to this
     * node. Otherwise the data could come from a former leader that has no way to tell this node
     * that it has stepped down.
     */
    transit.is_receiving &= hears_messages;
    return transit;
}
