/*
 * Lets a joining node ask for the membership, in which it finds its id.
 *
 * Without an id, the node cannot send HELLO. It sends MEMBERS_REQUEST instead, after the TLS
 * handshake and the preambles. The accepting side responds with MEMBERS and closes the connection.
 * The payload of MEMBERS is:
 *
 *   offset size (little-endian)
 *        0    8  log index of the membership
 *        8    .  the membership, encoded as in common/conf_state.h
 */
#include "common/le.h"
#include "raftd/peer/private.h"

#define INDEX_BYTES 8u

/* Time that the joining node has to read the response before the connection is closed. */
#define LINGER_MS 1000u

bool peer_member_list_permits(const struct peer_connection *connection, uint8_t type,
                              size_t len_bytes)
{
    const struct peers_events *events = connection->peers->options.events;

    if (connection->state != PEER_CONNECTION_HANDSHAKING) {
        return false;
    }
    if (!connection->dialed) {
        return type == PEER_FRAME_MEMBERS_REQUEST && len_bytes == 0 && events->list_members != NULL;
    }
    return type == PEER_FRAME_MEMBERS && len_bytes >= INDEX_BYTES &&
           len_bytes <= INDEX_BYTES + MS_CONF_STATE_BYTES_MAX && events->members_received != NULL;
}

static void respond(struct peer_connection *connection)
{
    const struct peers_events *events = connection->peers->options.events;
    uint8_t payload[INDEX_BYTES + MS_CONF_STATE_BYTES_MAX];
    raft_index index = 0;
    const struct ms_conf_state *conf = events->list_members(events->ctx, &index);

    ms_le_put_u64(payload, index);
    ms_conf_state_encode(conf, payload + INDEX_BYTES);
    peer_connection_put(connection, PEER_FRAME_MEMBERS, payload,
                        INDEX_BYTES + ms_conf_state_encoded_bytes(conf));
    peer_connection_finish(connection, peers_now_ms(connection->peers) + LINGER_MS);
}

static int receive(struct peer_connection *connection, const struct peer_frame *frame)
{
    const struct peers_events *events = connection->peers->options.events;
    struct ms_conf_state conf;

    if (ms_conf_state_decode(frame->payload + INDEX_BYTES, frame->len_bytes - INDEX_BYTES, &conf) !=
        MS_OK) {
        return MS_EPROTO;
    }
    events->members_received(events->ctx, &conf, ms_le_get_u64(frame->payload));
    /* End the connection like a rejected one: without a warning, and with a pause before the next.
     */
    connection->rejected = true;
    peer_connection_break(connection, MS_OK);
    return MS_OK;
}

int peer_member_list_on_frame(struct peer_connection *connection, const struct peer_frame *frame)
{
    if (connection->stream.tls != NULL && !peer_tls_recheck(connection->stream.tls)) {
        return MS_EPERM;
    }
    if (connection->dialed) {
        return receive(connection, frame);
    }
    respond(connection);
    return MS_OK;
}
