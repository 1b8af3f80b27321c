/*
 * Connects the snapshot exchange (raftd/snapshot/exchange.h) to the Raft core and to storaged.
 */
#ifndef METASTORE_RAFTD_NODE_SNAPSHOTS_H
#define METASTORE_RAFTD_NODE_SNAPSHOTS_H

#include "raftd/node/env.h"
#include "raftd/reports/members.h"
#include "raftd/snapshot/exchange.h"
#include "raftd/storage/apply_client.h"

/* Set the pointers in the first group, which are borrowed, and zero the rest. */
struct raftd_snapshots {
    struct raftd_env *env;
    struct apply_client *apply;
    const struct membership *membership;
    struct member_reports *reports;

    struct snapshot_exchange *exchange;
    /*
     * Lowest index of a snapshot that may be sent to a peer. It is raised when a snapshot turns out
     * to predate the addition of the member that needs it, because that member would reject the
     * snapshot.
     */
    raft_index floor;
};

/* Creates snapshots->exchange, which the caller must destroy. Returns MS_OK or MS_ENOMEM. */
int raftd_snapshots_create_exchange(struct raftd_snapshots *snapshots);

/*
 * Like snapshot_exchange_newest(), but skips snapshots that a new member would reject, and chooses
 * a checkpoint if the member `to` can install one.
 */
int raftd_snapshots_newest(struct raftd_snapshots *snapshots, node_id to, raft_index first,
                           struct raft_snapshot **out);

/* Starts the transfer that a MsgSnap asks for. The result is reported to the core. */
void raftd_snapshots_send(struct raftd_snapshots *snapshots, const struct raft_message *message);

#endif
