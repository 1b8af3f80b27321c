/*
 * Looks up a remote member and the state of its connection. Changes nothing.
 */
#include "raftd/peer/private.h"

struct peer_member *peer_members_find(const struct peers *peers, node_id id)
{
    for (size_t i = 0; i < peers->member_count; i++) {
        if (peers->members[i]->id == id) {
            return peers->members[i];
        }
    }
    return NULL;
}

bool peer_members_is_up(const struct peer_member *member)
{
    return member != NULL && member->out != NULL && member->out->state == PEER_CONNECTION_ADMITTED;
}

bool peer_members_confirms(const struct peer_connection *connection)
{
    const struct peer_member *member = peer_members_find(connection->peers, connection->peer);

    return connection->dialed || member == NULL || member->run_id == connection->theirs.run_id;
}

bool peers_is_connected(const struct peers *peers, node_id peer)
{
    return peer_members_is_up(peer_members_find(peers, peer));
}

const char *peers_connected_url(const struct peers *peers, node_id peer)
{
    const struct peer_member *member = peer_members_find(peers, peer);

    return peer_members_is_up(member) ? member->dialed_url : "";
}

uint32_t peers_round_trip_us(const struct peers *peers, node_id peer)
{
    const struct peer_member *member = peer_members_find(peers, peer);

    return peer_members_is_up(member) ? member->out->round_trip_us : 0;
}
