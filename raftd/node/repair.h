/*
 * Fetches a snapshot for a member whose state has diverged (storaged/divergence/quarantine.h).
 *
 * The member sends the leader a request that holds the lowest acceptable snapshot index, as 8
 * little-endian bytes. The leader responds with an ordinary snapshot transfer, and the member's
 * storaged rebuilds its state from the received file.
 *
 * The member's Raft core plays no part in the repair. It usually ignores the MsgSnap, because its
 * log already contains the entries that the snapshot covers.
 */
#ifndef METASTORE_RAFTD_NODE_REPAIR_H
#define METASTORE_RAFTD_NODE_REPAIR_H

#include "raftd/node/outbox.h"

/* Set the pointers in the first group, which are borrowed, and zero the rest. */
struct raftd_repair {
    const struct raftd_env *env;
    const struct raftd_storage *storage;
    struct leader_transfer *transfer;
    struct raftd_snapshots *snapshots;
    struct raftd_outbox *outbox;

    /* If not 0, storaged needs a snapshot with at least this index to repair its diverged state. */
    raft_index repair_index;
    /* Earliest time to ask the leader for a snapshot that repairs the local state. */
    struct ms_instant repair_at;
};

/*
 * Handles STATE_STATUS, in which storaged reports the members whose state has diverged. Returns
 * MS_EPROTO if the message is malformed.
 */
int raftd_repair_handle_state_status(struct raftd_repair *repair,
                                     const struct ms_ipc_message *message);

/*
 * Forgets what storaged last reported about diverged members in STATE_STATUS. Called when the IPC
 * link to storaged's main thread closes.
 */
void raftd_repair_forget_state_status(struct raftd_repair *repair);

/*
 * Asks the leader for a snapshot if storaged needs one to repair its diverged state. Called on
 * every tick.
 */
void raftd_repair_request(struct raftd_repair *repair);

/*
 * Postpones the next request for a snapshot that repairs the local state. The delay keeps
 * repeatedly failing transfers from overloading the leader.
 */
void raftd_repair_delay(struct raftd_repair *repair);

/*
 * Handles a member's request for a snapshot to repair its diverged state. Returns MS_EPROTO if the
 * request is malformed.
 */
int raftd_repair_handle_request(struct raftd_repair *repair, node_id from, const uint8_t *data,
                                size_t len_bytes);

#endif
