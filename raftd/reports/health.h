/*
 * Health: detects a stalled disk, a silent leader or peer, a stalled quorum and a diverged log. Any
 * of these can keep the node from serving requests, even while the Raft core reports a leader.
 */
#ifndef METASTORE_RAFTD_REPORTS_HEALTH_H
#define METASTORE_RAFTD_REPORTS_HEALTH_H

#include "common/config/config.h"
#include "raftd/api/read_queue.h"
#include "raftd/peer/peers.h"
#include "raftd/reports/members.h"
#include "raftd/storage/entry_store.h"

struct peer_contact {
    node_id id; /* 0 if the slot is unused. */
    struct ms_instant at;
};

struct health {
    /*
     * The fields in this group are inputs. The Raft node sets them once, and zeroes all other
     * fields of the struct. The pointers are borrowed.
     */
    const struct ms_config *config;
    const struct peers_network *network;
    const struct raft_basic_status *basic; /* The core's latest status. */
    const struct entry_store *store;
    const struct read_queue *reads;
    const struct member_reports *reports;
    uint64_t election_ticks;

    bool log_stalled; /* True if storaged has not acknowledged a write for an election timeout. */
    /*
     * Ticks left in the period after a restart of storaged. During this period, slow writes are
     * attributed to the restart rather than to the disk.
     */
    uint64_t restart_ticks;
    uint64_t silent_ticks; /* Ticks since the last message from the leader. */
    raft_index commit;     /* Commit index at the last tick. */
    /*
     * Number of ticks during which entries were waiting to be committed and the commit index did
     * not advance.
     */
    uint64_t waiting_ticks;
    raft_index leader_commit; /* Highest commit index that the latest leader has announced. */
    /* True if entries have been waiting too long to be committed, here or on the leader. */
    bool quorum_stalled;
    raft_term leader_term; /* Term of the last known leader. */
    /*
     * This node's commit index when it first learned of the leader of leader_term. A correct leader
     * has all committed entries, so it never responds to a ReadIndex request with a lower index
     * than this.
     */
    raft_index local_index_min;
    /*
     * Term of a leader whose log conflicts with entries that this node has applied, or 0 if there
     * is no such leader.
     */
    raft_term diverged_term;
    /* Time of the last message from each peer. */
    struct peer_contact last_contact[MS_STATUS_MEMBERS_MAX];
};

/*
 * Detects stalls and a silent leader. Call this function on every tick. It updates the flags
 * log_stalled and quorum_stalled. If the leader has stopped sending messages, it calls
 * raft_forget_leader(), which leaves this node without a known leader.
 *
 * log_pending_ms is the age of the oldest unacknowledged log write. has_storaged is false while
 * storaged is restarting.
 */
void health_tick(struct health *health, struct raft *raft, uint64_t log_pending_ms,
                 bool has_storaged);

/*
 * Records that part of a message from the leader has arrived, which shows that the leader is alive.
 * Returns true if no complete message has arrived since the last tick. The caller must then call
 * raft_report_contact() to restart the election timer.
 */
bool health_excuse_silence(struct health *health);

/*
 * Restarts the timer that detects a stalled quorum. Call this function while entries are still
 * being transmitted to a voter, because a slow network is not a stall.
 */
void health_excuse_commit_delay(struct health *health);

/* Records that a new leader has become known. */
void health_leader_changed(struct health *health);

/*
 * Records that a message from a leader arrived. Returns false if the leader's log diverges from
 * this node's log, in which case the core must not receive the message. `applied` is this node's
 * applied index.
 */
bool health_check_leader_message(struct health *health, const struct raft_message *message,
                                 raft_index applied);

/*
 * Returns false if the leader's read index shows that this node has applied entries that the leader
 * lacks. A read must then be rejected. A read index from an earlier term may give false too.
 */
bool health_check_read_index(const struct health *health, raft_index index, raft_index applied);

/* Records that a leader has committed `index`, even if this node cannot store that entry yet. */
void health_record_commit(struct health *health, raft_index index);

/* Returns the highest index that the latest leader is known to have committed. */
raft_index health_cluster_commit(const struct health *health);

/* Returns true if this node has committed entries that the leader lacks, and does not follow it. */
bool health_is_forked(const struct health *health);

/* Records that a Raft message from the peer arrived. */
void health_record_contact(struct health *health, node_id peer, struct ms_instant now);

/* Returns true if the peer is connected and has sent a message within the last election timeout. */
bool health_peer_is_active(const struct health *health, node_id peer, struct ms_instant now);

#endif
