/*
 * Records leader changes and their causes in the event history (common/node/event.h).
 *
 * This module only observes. It combines what this member saw of the previous leader with what the
 * previous and the new leader report (raftd/leader/change.h). Without a report, the cause
 * comes from this member's observations alone.
 */
#ifndef METASTORE_RAFTD_LEADER_ELECTION_EVENTS_H
#define METASTORE_RAFTD_LEADER_ELECTION_EVENTS_H

#include "raftd/leader/change.h"
#include "raftd/leader/transfer.h"

struct election_events {
    /* The Raft node sets these borrowed pointers once, and zeroes all other fields. */
    const struct ms_config *config;
    const struct peers_network *network;
    const struct raft_basic_status *basic; /* The core's latest status. */
    const struct ms_conf_state *conf;
    const struct leader_transfer *transfer;

    /* The last known leader and its term. If `leader` is 0, `term` is the term at startup. */
    node_id leader;
    raft_term term;
    bool is_new_cluster;
    enum leader_cause cause; /* why that leader was elected */

    /* When this member last heard from the last known leader. */
    struct ms_instant heard_at;
    /* True if a message from the leader has arrived but heard_at is not updated yet. */
    bool has_heard;
    raft_term heartbeat_term; /* the highest term of any heartbeat */
    /*
     * The likely cause of the next leader change, such as a lost connection to the leader. Reset to
     * LEADER_CAUSE_UNKNOWN when this member hears from the leader.
     */
    enum leader_cause observed;
    /* The leader's own reason for giving up leadership, or LEADER_CAUSE_UNKNOWN. */
    enum leader_cause announced;
    struct ms_instant announced_at;
    /* Target of the last leadership transfer that this member announced to its peers. */
    node_id transferee;

    struct ms_instant lost_at; /* when this member stopped following the leader, or 0 */
    uint64_t silent_ms;        /* how long the leader had been silent at lost_at */
    bool is_loss_recorded;

    /*
     * The most recent report from a member that won an election. The next two fields are that
     * member, which can be this one, and the time when the report arrived.
     */
    struct leader_change elected;
    node_id elected_member;
    struct ms_instant elected_at;
};

/*
 * Starts watching for leader changes. Call it once the Raft core exists and `basic` is current.
 * `before` is the status that the previous raftd process published. It is all zeros if the whole
 * node has just started.
 */
void election_events_start(struct election_events *events, const struct ms_raft_status *before,
                           bool is_new_cluster, struct ms_instant now);

/*
 * Records leader changes that the Raft core's status shows. Call this function on every tick, and
 * before sending the messages of each Ready. Peers then learn the cause of a leader change before
 * they see the change itself.
 */
void election_events_update(struct election_events *events, struct ms_instant now);

/* Observes a Raft message from a peer. */
void election_events_on_message(struct election_events *events, const struct raft_message *message);

/* Observes that a peer was lost. `how` is LEADER_CAUSE_CONNECTION_LOST or _LEADER_DOWN. */
void election_events_on_peer_lost(struct election_events *events, node_id peer,
                                  enum leader_cause how);

/* Tells a newly connected peer why this member became the leader, or why it no longer is. */
void election_events_on_connected(const struct election_events *events, node_id peer,
                                  struct ms_instant now);

/* Handles PEERS_CONTROL_LEADER_CHANGE. Returns MS_EPROTO if the message is malformed. */
int election_events_handle_report(struct election_events *events, node_id from, const uint8_t *data,
                                  size_t len_bytes, struct ms_instant now);

#endif
