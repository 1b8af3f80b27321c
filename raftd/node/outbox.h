/*
 * Sends the Raft core's messages to the other members.
 */
#ifndef METASTORE_RAFTD_NODE_OUTBOX_H
#define METASTORE_RAFTD_NODE_OUTBOX_H

#include "raftd/leader/election.h"
#include "raftd/leader/read_lease.h"
#include "raftd/node/requests.h"
#include "raftd/peer/commit_coalescer.h"

/* Set the pointers in the first group, which are borrowed, and initialize `coalescer`. */
struct raftd_outbox {
    const struct raftd_env *env;
    const struct entry_store *store;
    const struct read_lease *lease;
    const struct leader_transfer *transfer;
    struct election *election;
    struct raftd_requests *requests;
    struct raftd_snapshots *snapshots;

    struct commit_coalescer coalescer;
};

/*
 * Returns true if the message carries a lease guarantee: this node's promise to the leader not to
 * vote for another node for some time. Only heartbeat responses carry the promise, and only if
 * lease reads are enabled. Without lease reads, the node is free to vote as soon as its leader is
 * down.
 */
static inline bool raftd_carries_guarantee(const struct raftd_env *env,
                                           const struct raft_message *message)
{
    return message->type == RAFT_MSG_HEARTBEAT_RESP && env->config.read_mode == MS_READ_LEASE;
}

/*
 * Sends a message from the Raft core to another member. The function takes the contents of *message
 * and leaves the struct empty.
 */
void raftd_outbox_send(struct raftd_outbox *outbox, struct raft_message *message);

/*
 * Sends the delayed commit index updates that are due. If this node is not the leader or is
 * transferring leadership, all updates are sent without delay.
 */
void raftd_outbox_send_commit_updates(struct raftd_outbox *outbox);

#endif
