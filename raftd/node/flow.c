#include "raftd/node/flow.h"

void raftd_flow_limit_in_flight(struct raftd_flow *flow, node_id peer)
{
    const struct peers_network *network = &flow->env->options.network;

    raft_limit_inflight(flow->env->raft, peer, network->in_flight_limit(network->peers, peer));
}

/*
 * Treats the peer as alive because part of a large message has arrived from it. Heartbeats alone
 * are not enough, because a congested network can delay or drop them.
 *
 * A follower does this only for its leader, and only while the leader's health report says that it
 * still leads. Otherwise data that a former leader is still sending would delay the next election.
 */
static void record_contact(struct raftd_flow *flow, node_id peer)
{
    health_record_contact(flow->health, peer, flow->env->now);
    if (flow->env->basic.state == RAFT_STATE_LEADER ||
        (peer == flow->env->basic.lead && member_reports_of_leader(flow->reports)->is_leader &&
         health_excuse_silence(flow->health))) {
        /* If the core is out of memory, the next tick tries again. */
        (void)raft_report_contact(flow->env->raft, peer);
    }
}

/*
 * Tells the apids whether the link to the leader is saturated. If it is, forwarded proposals may
 * just be waiting for bandwidth, and resending them would add to the backlog.
 *
 * A backlog on two ticks in a row marks the link as saturated for the next election timeout. That
 * is long enough for a proposal to reach the leader and come back.
 */
static void publish_saturation(struct raftd_flow *flow, bool has_backlog)
{
    if (has_backlog && flow->had_leader_backlog) {
        flow->saturated_ticks = flow->env->election_ticks;
    } else if (flow->saturated_ticks > 0) {
        flow->saturated_ticks--;
    }
    flow->had_leader_backlog = has_backlog;
    ms_status_set(&flow->env->options.page->raftd.is_leader_link_saturated,
                  flow->saturated_ticks > 0);
}

void raftd_flow_observe_transfers(struct raftd_flow *flow)
{
    const struct peers_network *network = &flow->env->options.network;
    const struct ms_conf_state *conf = flow->conf;
    bool has_leader_backlog = false;
    struct raft_status status;

    raft_status(flow->env->raft, &status);
    blockage_tick(flow->blockage, &status, flow->env->now);
    for (uint32_t i = 0; i < conf->member_count; i++) {
        const struct ms_conf_member *member = &conf->members[i];
        struct peers_transit transit;

        if (member->id == flow->env->config.id) {
            continue;
        }
        transit = network->poll_transit(network->peers, member->id);
        raftd_flow_limit_in_flight(flow, member->id);
        if (transit.is_receiving) {
            record_contact(flow, member->id);
        }
        if (transit.is_blocked) {
            blockage_record(flow->blockage, &status, member->id, flow->env->now);
        }
        if (member->id == flow->env->basic.lead) {
            has_leader_backlog = transit.has_outgoing_backlog || transit.has_incoming_backlog;
        }
        if (flow->env->basic.state == RAFT_STATE_LEADER && transit.has_outgoing_backlog &&
            (member->flags & MS_CONF_LEARNER) == 0 && !blockage_has(flow->blockage, member->id)) {
            health_excuse_commit_delay(flow->health);
        }
    }
    publish_saturation(flow, has_leader_backlog);
}
