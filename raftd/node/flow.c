/*
 * Adapts Raft to slow networks. Limits the log entries in flight to each member, and treats a
 * member as alive while a large message from it is still arriving.
 */
#include "raftd/node/private.h"

void raftd_node_limit_in_flight(struct raftd_node *node, node_id peer)
{
    const struct peers_network *network = &node->options.network;

    raft_limit_inflight(node->raft, peer, network->in_flight_limit(network->peers, peer));
}

/*
 * Treats the peer as alive because part of a large message has arrived from it. Heartbeats alone
 * are not enough, because a congested network can delay or drop them.
 *
 * A follower does this only for its leader, and only while the leader's health report says that it
 * still leads. Otherwise data that a former leader is still sending would delay the next election.
 */
static void record_contact(struct raftd_node *node, node_id peer)
{
    health_record_contact(&node->health, peer, node->now);
    if (node->basic.state == RAFT_STATE_LEADER ||
        (peer == node->basic.lead && member_reports_is_leader(&node->reports, peer) &&
         health_excuse_silence(&node->health))) {
        /* If the core is out of memory, the next tick tries again. */
        (void)raft_report_contact(node->raft, peer);
    }
}

/*
 * Tells the apids whether the link to the leader is saturated. If it is, forwarded proposals may
 * just be waiting for bandwidth, and resending them would add to the backlog.
 *
 * A backlog on two ticks in a row marks the link as saturated for the next election timeout. That
 * is long enough for a proposal to reach the leader and come back.
 */
static void publish_saturation(struct raftd_node *node, bool has_backlog)
{
    if (has_backlog && node->had_leader_backlog) {
        node->saturated_ticks = node->election_ticks;
    } else if (node->saturated_ticks > 0) {
        node->saturated_ticks--;
    }
    node->had_leader_backlog = has_backlog;
    ms_status_set(&node->options.page->raftd.is_leader_link_saturated, node->saturated_ticks > 0);
}

void raftd_node_observe_transfers(struct raftd_node *node)
{
    const struct peers_network *network = &node->options.network;
    const struct ms_conf_state *conf = &node->admission.conf;
    bool has_leader_backlog = false;

    for (uint32_t i = 0; i < conf->member_count; i++) {
        const struct ms_conf_member *member = &conf->members[i];
        struct peers_transit transit;

        if (member->id == node->config.id) {
            continue;
        }
        transit = network->poll_transit(network->peers, member->id);
        raftd_node_limit_in_flight(node, member->id);
        if (transit.is_receiving) {
            record_contact(node, member->id);
        }
        if (member->id == node->basic.lead) {
            has_leader_backlog = transit.has_outgoing_backlog || transit.has_incoming_backlog;
        }
        if (node->basic.state == RAFT_STATE_LEADER && transit.has_outgoing_backlog &&
            (member->flags & MS_CONF_LEARNER) == 0) {
            health_excuse_commit_delay(&node->health);
        }
    }
    publish_saturation(node, has_leader_backlog);
}
