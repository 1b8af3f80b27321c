/*
 * Applies the members' zones and leader priorities. This file connects the policy
 * (raftd/leader/policy.h) to the health reports and to the Raft core.
 */
#ifndef METASTORE_RAFTD_LEADER_PRIORITIES_H
#define METASTORE_RAFTD_LEADER_PRIORITIES_H

#include "raftd/leader/election_events.h"
#include "raftd/reports/health.h"
#include "raftd/reports/members.h"
#include "raftd/reports/status_writer.h"

/* Set the pointers in the first group, which are borrowed, and call leader_priorities_init(). */
struct leader_priorities {
    const struct ms_config *config;
    const struct peers_network *network;
    const struct raft_basic_status *basic; /* The core's latest status. */
    const struct ms_conf_state *conf;
    const struct member_reports *reports;
    const struct health *health;
    const struct leader_transfer *transfer;
    const struct election_events *election_events;
    struct status_writer *status_writer;
    struct ms_metrics *metrics;

    uint64_t election_ticks;
    struct leader_policy policy;
    /*
     * The zone and leader priority from this node's options. They take effect only once they are
     * recorded in the membership.
     */
    struct ms_placement placement;
};

/* Initializes the policy, and takes this node's placement from its options. */
void leader_priorities_init(struct leader_priorities *priorities, uint64_t election_ticks);

/* Takes this node's placement from reloaded options. */
void leader_priorities_reload(struct leader_priorities *priorities, const struct ms_config *config);

/* Runs the policy for leader priorities. Call this function on every tick. */
void leader_priorities_tick(struct leader_priorities *priorities, struct raft *raft,
                            struct ms_instant now);

#endif
