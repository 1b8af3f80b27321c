/*
 * Delays the stop of a member until the quorum can do without it. This applies to SIGTERM if
 * --initial-cluster is a file (common/config/initial_cluster.h).
 *
 * On every tick, a stopping member announces that to all others. Only the leader releases it, so
 * two members never leave because each counts on the other. A released member counts as unreachable
 * for all later releases and membership changes.
 */
#ifndef METASTORE_RAFTD_NODE_DEPARTURES_H
#define METASTORE_RAFTD_NODE_DEPARTURES_H

#include "raftd/leader/policy.h"
#include "raftd/node/env.h"
#include "raftd/reports/health.h"
#include "raftd/reports/members.h"

struct departure {
    node_id id;
    uint64_t expiry_tick;
    bool is_released;
};

/* Set the pointers in the first group, which are borrowed, and zero the rest. */
struct departures {
    struct raftd_env *env;
    const struct ms_conf_state *conf;
    const struct health *health;
    const struct member_reports *reports;
    const struct leader_policy *policy;

    uint64_t tick;
    uint64_t needed_tick; /* When this member last had a reason to keep running. */
    struct departure members[MS_STATUS_MEMBERS_MAX];
};

/*
 * Announces this member's stop, and tells the supervisor when it may begin. Call this function on
 * every tick, even before the Raft core exists.
 */
void departures_tick(struct departures *departures);

/* Responds to all stopping members. An established leader calls this function on every tick. */
void departures_lead(struct departures *departures);

/* Handles a PEERS_CONTROL_DEPARTURE message. Returns MS_EPROTO if it is malformed. */
int departures_handle(struct departures *departures, node_id from, const uint8_t *data,
                      size_t len_bytes);

/* Returns true if a member wants to stop, whether or not it has been released. */
bool departures_is_stopping(const struct departures *departures, node_id id);

/* Returns true if a member, which may be this one, is active and has not been released. */
bool departures_is_present(const struct departures *departures, node_id id);

#endif
