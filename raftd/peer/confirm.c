/*
 * Tells a member from a copy of it, such as a cloned volume or virtual machine.
 *
 * A copy has the member's ids and credentials, but the member's peer URL does not lead to it. Each
 * process therefore sends a random run id in its handshakes. An incoming connection is confirmed if
 * it has the run id of the process that last responded when this node dialed the member. Messages
 * on other connections are ignored. That costs no availability, because this node could not respond
 * to them either.
 *
 * The handshake itself cannot wait for the confirmation, or two nodes would wait for each other.
 */
#include <sodium.h>
#include <sys/param.h>

#include "raftd/peer/private.h"

void peer_confirm_renew_run_id(struct peers *peers)
{
    randombytes_buf(&peers->run_id, sizeof(peers->run_id));
    peers->run_id |= 1;
    peers->confirmed_activity_ms = 0;
    MS_QUEUE_FOR_EACH(at, &peers->connections, struct peer_connection, node) {
        if (at->ours.run_id != 0 && at->state <= PEER_CONNECTION_ADMITTED) {
            peer_connection_break(at, MS_EPEER);
        }
    }
}

/* Pauses a new connection while this node dials the member, so that normally no message is lost. */
static void review_incoming(struct peers *peers, struct peer_connection *connection)
{
    const struct peer_member *member = peer_members_find(peers, connection->peer);
    const bool is_confirmed = peer_members_confirms(connection);

    if (is_confirmed ? connection->was_ignored
                     : peer_members_is_up(member) && peer_connection_is_active(member->out)) {
        /* When it dials again, a member resends what was ignored, and a copy is rejected. */
        peer_connection_break(connection, MS_OK);
        return;
    }
    if (is_confirmed) {
        peers->confirmed_activity_ms =
            MAX(peers->confirmed_activity_ms, connection->last_activity_ms);
    }
    peer_stream_set_paused(&connection->stream,
                           !is_confirmed && !connection->was_ignored && member->out != NULL);
}

void peer_confirm_review(struct peers *peers, uint64_t now_ms)
{
    const struct peer_connection *outgoing = NULL;
    bool has_incoming = false;

    MS_QUEUE_FOR_EACH(at, &peers->connections, struct peer_connection, node) {
        if (at->state == PEER_CONNECTION_ADMITTED && at->dialed) {
            outgoing = at;
        } else if (at->state == PEER_CONNECTION_ADMITTED) {
            has_incoming = true;
            review_incoming(peers, at);
        }
    }
    if (has_incoming || now_ms < peers->confirmed_activity_ms + peers->idle_timeout_ms) {
        return;
    }
    if (peers->confirmed_activity_ms != 0) {
        /* This may be the clone of a running machine, which has even the original's run id. */
        peer_confirm_renew_run_id(peers);
    } else if (outgoing != NULL && now_ms >= outgoing->admitted_ms + peers->idle_timeout_ms) {
        peers_warn_limited(peers, PEER_WARNING_NOT_DIALED,
                           "no member reaches this node at its peer URL", outgoing->address,
                           "check DNS and firewalls; if this node is a copy of a member, stop it");
    }
}
