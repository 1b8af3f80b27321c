/*
 * Adapts Raft to slow networks. Limits the log entries in flight to each member, and treats a
 * member as alive while a large message from it is still arriving.
 */
#ifndef METASTORE_RAFTD_NODE_FLOW_H
#define METASTORE_RAFTD_NODE_FLOW_H

#include "raftd/node/env.h"
#include "raftd/reports/blockage.h"
#include "raftd/reports/health.h"
#include "raftd/reports/members.h"

/* Set the pointers in the first group, which are borrowed, and zero the rest. */
struct raftd_flow {
    const struct raftd_env *env;
    const struct ms_conf_state *conf; /* The members that the node connects to. */
    const struct member_reports *reports;
    struct blockage *blockage;
    struct health *health;

    bool had_leader_backlog;  /* True if data to or from the leader was waiting at the last tick. */
    uint64_t saturated_ticks; /* Ticks until the link to the leader is no longer saturated. */
};

/* Passes the transport's current limit on unacknowledged entries for a peer to the core. */
void raftd_flow_limit_in_flight(struct raftd_flow *flow, node_id peer);

/*
 * Checks for large messages that are still being sent or received, so that a slow transfer is not
 * mistaken for a silent peer or a stalled quorum, and records the links that are blocked. Call this
 * function on every tick, before the health checks.
 */
void raftd_flow_observe_transfers(struct raftd_flow *flow);

#endif
