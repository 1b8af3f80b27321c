/*
 * Applies the members' zones and leader priorities. This file connects the policy
 * (raftd/leader/policy.h) to the health reports and to the Raft core.
 */
#include <inttypes.h>
#include <string.h>

#include "common/base/log.h"
#include "common/node/event.h"
#include "common/node/version.h"
#include "raftd/node/private.h"

static uint32_t priority_of(const struct raftd_node *node, node_id id)
{
    const struct ms_conf_member *member = membership_find(&node->membership.conf, id);

    return member != NULL ? ms_placement_priority(&member->placement) : MS_LEADER_PRIORITY_DEFAULT;
}

static bool can_lead(const struct raftd_node *node, node_id id)
{
    const struct ms_member_report *report = member_reports_of(&node->reports, id, node->now);

    if (report == NULL || report->problems != 0 || report->is_unelectable != 0 ||
        leader_transfer_has_diverged(&node->transfer, id)) {
        return false;
    }
    /*
     * On the leader, also require a recent message from the voter. This check detects a failed
     * follower before its health report expires.
     */
    return id == node->config.id || node->basic.state != RAFT_STATE_LEADER ||
           health_peer_is_active(&node->health, id, node->now);
}

static uint32_t backoff_s(const struct raftd_node *node, node_id id)
{
    const uint64_t ticks = leader_policy_backoff_ticks(&node->policy, id);

    return (uint32_t)((ticks * node->config.heartbeat_interval_ms + 999) / 1000);
}

static void record_failure(const struct raftd_node *node, node_id id)
{
    const struct ms_node_event event = {.kind = MS_EVENT_ELECTION,
                                        .severity = MS_EVENT_WARNING,
                                        .cause = "priority_backoff",
                                        .member = id,
                                        .term = node->basic.term};

    ms_metrics_add(node->options.metrics, MS_METRIC_PRIORITY_BACKOFFS, 1);
    if (backoff_s(node, id) > 0) {
        ms_event_record(&event,
                        "member %" PRIu64 " has repeatedly lost leadership or failed to take it "
                        "over; it must stay healthy for %u s before leadership returns to it",
                        id, backoff_s(node, id));
    }
}

static void observe(struct raftd_node *node, const struct raft_status *status)
{
    const struct ms_conf_state *conf = &node->membership.conf;
    struct leader_policy_voter voters[MS_STATUS_MEMBERS_MAX];
    struct leader_policy_inputs inputs = {.status = status,
                                          .voters = voters,
                                          .is_leader_by_request =
                                              node->election_events.cause == LEADER_CAUSE_OPERATOR};
    node_id failed;

    for (uint32_t i = 0; i < conf->member_count; i++) {
        const struct ms_conf_member *member = &conf->members[i];

        if ((member->flags & MS_CONF_VOTER) != 0) {
            voters[inputs.voter_count++] =
                (struct leader_policy_voter){.id = member->id,
                                             .priority = ms_placement_priority(&member->placement),
                                             .is_healthy = can_lead(node, member->id)};
        }
    }
    failed = leader_policy_tick(&node->policy, &inputs);
    if (failed != 0) {
        record_failure(node, failed);
    }
}

static void transfer_if_due(struct raftd_node *node, const struct raft_status *status)
{
    const node_id to = leader_policy_choose(&node->policy, status);

    /* If the core cannot start the transfer, the next tick tries again. */
    if (to == 0 || node->transfer.reason != LEADER_TRANSFER_NONE ||
        raft_transfer_leader(node->raft, to) != MS_OK) {
        return;
    }
    leader_policy_transfer_started(&node->policy, to);
    ms_metrics_add(node->options.metrics, MS_METRIC_PRIORITY_TRANSFERS, 1);
    ms_log(MS_LOG_INFO, "transferring leadership", MS_F_U64("to", to),
           MS_F_U64("term", status->basic.term),
           MS_F_STR("reason", "the other member has a higher leader priority"));
}

/*
 * Tells the transport which peers are remote. A peer is remote if both it and this node have a
 * zone, and the two zones differ.
 */
static void mark_remote_peers(const struct raftd_node *node)
{
    const struct peers_network *network = &node->options.network;
    const struct ms_conf_state *conf = &node->membership.conf;
    const struct ms_conf_member *self = membership_find(conf, node->config.id);
    const char *own = self != NULL ? self->placement.zone : "";

    for (uint32_t i = 0; i < conf->member_count; i++) {
        const char *zone = conf->members[i].placement.zone;

        if (&conf->members[i] != self) {
            network->set_remote(network->peers, conf->members[i].id,
                                own[0] != '\0' && zone[0] != '\0' && strcmp(own, zone) != 0);
        }
    }
}

static void publish(struct raftd_node *node)
{
    struct ms_raft_status *status = status_writer_edit_members(&node->status_writer);

    for (uint32_t i = 0; i < status->member_count; i++) {
        const node_id id = status->members[i].id;
        const bool is_preferred = priority_of(node, id) > priority_of(node, node->policy.leader);

        status->members[i].leader_backoff_s = is_preferred ? backoff_s(node, id) : 0;
    }
    ms_metrics_set(node->options.metrics, MS_METRIC_LEADER_PRIORITY,
                   priority_of(node, node->config.id));
}

/*
 * Logs once that --zone and --leader-priority have no effect yet. The warning waits until the node
 * has caught up, because the node may see an old cluster version before then.
 */
static void log_if_not_in_effect(struct raftd_node *node)
{
    const struct ms_member_report *own = &node->reports.own;

    if (!node->has_logged_placement && node->version.current < MS_CLUSTER_VERSION_3 &&
        own->problems == 0 && !ms_placement_is_default(&node->placement) &&
        node->policy.lead_ticks > node->election_ticks) {
        node->has_logged_placement = true;
        ms_log(MS_LOG_WARN,
               "--zone and --leader-priority are not in effect yet, because they require cluster "
               "version 3; upgrade all members and remove --max-cluster-version",
               MS_F_U64("cluster_version", node->version.current));
    }
}

void raftd_node_tick_placement(struct raftd_node *node)
{
    struct raft_status status;

    raft_status(node->raft, &status);
    observe(node, &status);
    raft_set_campaign_window(node->raft,
                             leader_policy_campaign_window(&node->policy, &status.basic));
    transfer_if_due(node, &status);
    mark_remote_peers(node);
    publish(node);
    log_if_not_in_effect(node);
}

const struct ms_placement *raftd_node_advertised_placement(void *ctx, node_id id)
{
    const struct raftd_node *node = ctx;
    const struct ms_member_report *report = member_reports_of(&node->reports, id, node->now);

    return report != NULL && report->placement.is_set != 0 ? &report->placement : NULL;
}
