/*
 * Delays the stop of a member until the quorum can do without it. This applies to SIGTERM if
 * --initial-cluster is a file (common/config/initial_cluster.h).
 *
 * On every tick, a stopping member announces that to all others. Only the leader releases it
 * (raftd/member/plan.h), so two members never leave because each counts on the other. A member that
 * is not released gives up by itself, after a time that depends on the leader's reason.
 */
#ifndef METASTORE_RAFTD_NODE_DEPARTURES_H
#define METASTORE_RAFTD_NODE_DEPARTURES_H

#include "common/status/next_step.h"
#include "raftd/node/env.h"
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
    const struct member_reports *reports;

    uint64_t tick;
    uint64_t stopping_ticks; /* For how long this member has been stopping. */
    uint64_t idle_ticks;     /* The same, since another member was last catching up. */
    uint64_t wait_timeouts;  /* The limit for idle_ticks, or 0 until a leader responds. */
    uint64_t logged_reason;
    struct departure members[MS_STATUS_MEMBERS_MAX];
};

/*
 * Announces this member's stop, and tells the supervisor when it may begin. Call this function on
 * every tick, even before the Raft core exists.
 */
void departures_tick(struct departures *departures);

/* On the leader, releases member `released`, unless it is 0, and tells the others to wait. */
void departures_respond(struct departures *departures, enum ms_wait reason, node_id released);

/* Handles a PEERS_CONTROL_DEPARTURE message. Returns MS_EPROTO if it is malformed. */
int departures_handle(struct departures *departures, node_id from, const uint8_t *data,
                      size_t len_bytes);

/* Returns true if a member wants to stop, whether or not it has been released. */
bool departures_is_stopping(const struct departures *departures, node_id id);

/* Returns true if a member may stop, or has given up waiting. */
bool departures_is_released(const struct departures *departures, node_id id);

#endif
