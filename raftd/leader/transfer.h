/*
 * Leadership transfer: decides when a leader gives up leadership, and to whom (Raft thesis 3.10).
 *
 * A leader transfers leadership when it shuts down gracefully, is removed from the cluster, runs
 * out of disk space, or has had a stalled disk for an election timeout. A leader with a stalled
 * disk would not be replaced otherwise, because it still sends heartbeats.
 *
 * The leader asks the best voter to campaign immediately. The best voter is the one with the
 * highest leader_policy_rank(), and the longest log breaks a tie. The request might be lost, or the
 * voter might first have to apply a membership change. The leader therefore repeats the request,
 * and then tries other voters.
 *
 * If the transfer has not finished after half an election timeout, the leader steps down. The
 * exception is a leader with a full or failing disk, which remains leader to serve what it can.
 *
 * A leader whose links are blocked steps down at once, because no voter could catch up. It then
 * gives the others time to elect one of themselves, although its own log is the longest.
 */
#ifndef METASTORE_RAFTD_LEADER_TRANSFER_H
#define METASTORE_RAFTD_LEADER_TRANSFER_H

#include "raftd/leader/policy.h"
#include "raftd/reports/blockage.h"
#include "raftd/reports/disk_pressure.h"

/* The reason why this node is transferring leadership. */
enum leader_transfer_reason {
    LEADER_TRANSFER_NONE = 0,
    LEADER_TRANSFER_SHUTTING_DOWN, /* The process is about to exit. */
    LEADER_TRANSFER_REMOVED,       /* This node is no longer a voter. */
    LEADER_TRANSFER_DISK_STALLED,  /* storaged has not acknowledged a write for an election timeout.
                                    */
    /* The local disk is full, and another member might have more space. */
    LEADER_TRANSFER_DISK_FULL,
    LEADER_TRANSFER_DISK_FAILED, /* A follower needs a snapshot, but none can be read. */
    /*
     * The local state has diverged. The repair needs a snapshot from the leader, so another member
     * must become the leader.
     */
    LEADER_TRANSFER_DIVERGED,
    LEADER_TRANSFER_BLOCKED, /* Entries do not pass the links between this node and a quorum. */
};

struct leader_transfer {
    /*
     * The fields in this group are inputs. The Raft node sets them once and zeroes all other
     * fields. The pointers are borrowed.
     */
    const struct ms_config *config;
    const struct peers_network *network;
    const struct raft_basic_status *basic; /* The core's latest status. */
    const struct blockage *blockage;
    const struct disk_pressure *disk;
    const struct leader_policy *policy;

    /*
     * is_quarantined is true if this node's state has diverged from the majority. `diverged` lists
     * the members whose state has diverged. The Raft node updates these two fields and
     * diverged_count from storaged's STATE_STATUS message.
     */
    bool is_quarantined;
    size_t diverged_count;
    node_id diverged[MS_STATUS_MEMBERS_MAX];
    /* The engine has no space for committed entries, so this node cannot expire leases. */
    bool cannot_apply;
    bool cannot_read_snapshots;

    enum leader_transfer_reason reason;
    struct ms_instant since;    /* Start time of the current leadership transfer. */
    struct ms_instant tried_at; /* Start of the last transfer for a full or failing disk, or 0. */
    node_id transferee;         /* Member chosen to become leader, or 0 if none is chosen yet. */
    struct ms_instant requested_at; /* Time of the last request to the transferee. */
    /* Number of consecutive requests to the same member to take over leadership. */
    uint32_t attempts;
    /* Last term in which leader_transfer_before_removal tried to transfer leadership. */
    raft_term removal_term;
    struct ms_instant blocked_at; /* When this node last stepped down for blocked links, or 0. */
    bool is_making_way;           /* True from then until a leader is known. */
};

/*
 * Starts, continues or cancels a leadership transfer, depending on the node's state. Call this
 * function on every tick.
 */
void leader_transfer_tick(struct leader_transfer *transfer, struct raft *raft, bool disk_stalled,
                          struct ms_instant now);

/*
 * Tries to transfer leadership before the leader proposes its own removal. Returns true if a
 * transfer is in progress. The next leader can then remove this node without an outage. Returns
 * false if no other member can become leader. This node then removes itself.
 */
bool leader_transfer_before_removal(struct leader_transfer *transfer, struct raft *raft,
                                    struct ms_instant now);

/*
 * Starts the leadership transfer that precedes a shutdown. This transfer replaces any other
 * transfer and is never canceled. `raft` can be NULL if the node has never been the leader.
 */
void leader_transfer_begin_shutdown(struct leader_transfer *transfer, struct raft *raft,
                                    struct ms_instant now);

/* Returns true if this node's links have recently cost it the leadership, so it should not lead. */
bool leader_transfer_was_blocked(const struct leader_transfer *transfer, struct ms_instant now);

/* Returns true if the last state check found that the state of member `id` has diverged. */
bool leader_transfer_has_diverged(const struct leader_transfer *transfer, node_id id);

/* Returns true if this node is the leader and is not the only voter. */
bool leader_transfer_is_possible(const struct leader_transfer *transfer);

/* Returns true if this node leads, and no voter can relieve it (leader_policy_can_relieve()). */
bool leader_transfer_is_harmful(const struct leader_transfer *transfer, bool can_store);

/*
 * Returns true if this leader's disk is full and a recent attempt to transfer leadership found no
 * member with more space. Retrying a rejected proposal is then unlikely to help, because this node
 * will probably remain the leader and reject it again.
 */
bool leader_transfer_stays_full(const struct leader_transfer *transfer, struct ms_instant now);

#endif
