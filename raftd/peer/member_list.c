/*
 * Lets a joining node ask for the membership, in which it finds its id.
 *
 * Without an id, the node cannot send HELLO. It sends MEMBERS_REQUEST instead, after the TLS
 * handshake and the preambles. The accepting side responds with MEMBERS and closes the connection.
 * The payload of MEMBERS is:
 *
 *   offset size (little-endian)
 *        0    8  log index of the membership
 *        8    .  the membership, encoded as in common/node/conf_state.h
 *
 * With automatic membership, the two sides exchange AUTO_REQUEST and AUTO_RESPONSE in the same way.
 */
#include <string.h>

#include "common/base/le.h"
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
    if (type == PEER_FRAME_AUTO_REQUEST) {
        return !connection->dialed && len_bytes <= AUTO_REQUEST_BYTES_MAX &&
               events->auto_respond != NULL;
    }
    if (type == PEER_FRAME_AUTO_RESPONSE) {
        return connection->dialed && len_bytes <= AUTO_RESPONSE_BYTES_MAX &&
               events->auto_received != NULL;
    }
    if (!connection->dialed) {
        return type == PEER_FRAME_MEMBERS_REQUEST && len_bytes == 0 && events->list_members != NULL;
    }
    return type == PEER_FRAME_MEMBERS && len_bytes >= INDEX_BYTES &&
           len_bytes <= INDEX_BYTES + MS_CONF_STATE_BYTES_MAX && events->members_received != NULL;
}

void peer_member_list_ask(struct peer_connection *connection)
{
    const struct peers_events *events = connection->peers->options.events;
    const struct peer_member *member = peer_members_find(connection->peers, connection->peer);
    uint8_t payload[AUTO_REQUEST_BYTES_MAX];
    struct auto_request request = {0};

    if (events->auto_fill == NULL) {
        peer_connection_put(connection, PEER_FRAME_MEMBERS_REQUEST, NULL, 0);
    } else if (member != NULL) {
        memcpy(request.target, member->url, sizeof(request.target));
        events->auto_fill(events->ctx, &request);
        peer_connection_put(connection, PEER_FRAME_AUTO_REQUEST, payload,
                            auto_codec_encode_request(&request, payload));
    }
}

/*
 * Closes the connection after the response has arrived. The connection is marked as rejected, so
 * that no warning is logged and the next attempt is delayed.
 */
static void end_exchange(struct peer_connection *connection)
{
    connection->rejected = true;
    peer_connection_break(connection, MS_OK);
}

static int respond_auto(struct peer_connection *connection, const struct peer_frame *frame)
{
    const struct peers_events *events = connection->peers->options.events;
    uint8_t payload[AUTO_RESPONSE_BYTES_MAX];
    struct auto_response response = {0};
    struct auto_request request;

    if (auto_codec_decode_request(frame->payload, frame->len_bytes, &request) != MS_OK) {
        return MS_EPROTO;
    }
    events->auto_respond(events->ctx, connection, &request, &response);
    peer_connection_put(connection, PEER_FRAME_AUTO_RESPONSE, payload,
                        auto_codec_encode_response(&response, payload));
    peer_connection_finish(connection, peers_now_ms(connection->peers) + LINGER_MS);
    return MS_OK;
}

static int receive_auto(struct peer_connection *connection, const struct peer_frame *frame)
{
    const struct peers_events *events = connection->peers->options.events;
    struct auto_response response;

    if (auto_codec_decode_response(frame->payload, frame->len_bytes, &response) != MS_OK) {
        return MS_EPROTO;
    }
    events->auto_received(events->ctx, connection->peer, &response);
    end_exchange(connection);
    return MS_OK;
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
    end_exchange(connection);
    return MS_OK;
}

int peer_member_list_on_frame(struct peer_connection *connection, const struct peer_frame *frame)
{
    if (connection->stream.tls != NULL && !peer_tls_recheck(connection->stream.tls)) {
        return MS_EPERM;
    }
    if (frame->type == PEER_FRAME_AUTO_REQUEST) {
        return respond_auto(connection, frame);
    }
    if (frame->type == PEER_FRAME_AUTO_RESPONSE) {
        return receive_auto(connection, frame);
    }
    if (connection->dialed) {
        return receive(connection, frame);
    }
    respond(connection);
    return MS_OK;
}
