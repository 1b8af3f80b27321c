#include "raftd/leader/priorities.h"

#include <string.h>

#include "common/base/log.h"
#include "common/node/event.h"
#include "common/node/version.h"
#include "common/status/member_names.h"

/*
 * Election timeouts by which a leader that has made way delays its next campaign. That is enough
 * for the other voters to repeat a split vote.
 */
#define MAKE_WAY_TIMEOUTS 4u

void leader_priorities_init(struct leader_priorities *priorities, uint64_t election_ticks)
{
    priorities->election_ticks = election_ticks;
    leader_policy_init(&priorities->policy, (uint32_t)election_ticks);
    leader_priorities_reload(priorities, priorities->config);
}

void leader_priorities_reload(struct leader_priorities *priorities, const struct ms_config *config)
{
    priorities->placement = ms_placement_of(config->zone, config->leader_priority);
}

static uint32_t priority_of(const struct leader_priorities *priorities, node_id id)
{
    const struct ms_conf_member *member = membership_find(priorities->conf, id);

    return member != NULL ? ms_placement_priority(&member->placement) : MS_LEADER_PRIORITY_DEFAULT;
}

/* Returns true if member `id` could lead, apart from the problems in `ignored`. */
static bool can_lead(const struct leader_priorities *priorities, node_id id, uint32_t ignored,
                     struct ms_instant now)
{
    const struct ms_member_report *report = member_reports_of(priorities->reports, id, now);

    if (report == NULL || (report->problems & ~ignored) != 0 || report->is_unelectable != 0 ||
        leader_transfer_has_diverged(priorities->transfer, id)) {
        return false;
    }
    /*
     * On the leader, also require a recent message from the voter. This check detects a failed
     * follower before its health report expires.
     */
    return id == priorities->config->id || priorities->basic->state != RAFT_STATE_LEADER ||
           health_peer_is_active(priorities->health, id, now);
}

static uint32_t backoff_s(const struct leader_priorities *priorities, node_id id)
{
    const uint64_t ticks = leader_policy_backoff_ticks(&priorities->policy, id);

    return (uint32_t)((ticks * priorities->config->heartbeat_interval_ms + 999) / 1000);
}

static void record_failure(const struct leader_priorities *priorities, node_id id)
{
    const struct ms_node_event event = {.kind = MS_EVENT_ELECTION,
                                        .severity = MS_EVENT_WARNING,
                                        .cause = "priority_backoff",
                                        .member = id,
                                        .term = priorities->basic->term};

    ms_metrics_add(priorities->metrics, MS_METRIC_PRIORITY_BACKOFFS, 1);
    if (backoff_s(priorities, id) > 0) {
        ms_event_record(&event,
                        "member %s has repeatedly lost leadership or failed to take it "
                        "over; it must stay healthy for %u s before leadership returns to it",
                        MS_MEMBER(id), backoff_s(priorities, id));
    }
}

static void observe(struct leader_priorities *priorities, const struct raft_status *status,
                    struct ms_instant now)
{
    const struct ms_conf_state *conf = priorities->conf;
    const enum leader_cause cause = priorities->election_events->cause;
    struct leader_policy_voter voters[MS_STATUS_MEMBERS_MAX];
    struct leader_policy_inputs inputs = {.status = status,
                                          .voters = voters,
                                          .is_leader_by_request = cause == LEADER_CAUSE_OPERATOR ||
                                                                  cause == LEADER_CAUSE_REMOVAL};
    node_id failed;

    for (uint32_t i = 0; i < conf->member_count; i++) {
        const struct ms_conf_member *member = &conf->members[i];

        if ((member->flags & MS_CONF_VOTER) != 0) {
            struct leader_policy_voter *voter = &voters[inputs.voter_count++];

            voter->id = member->id;
            voter->priority = ms_placement_priority(&member->placement);
            voter->is_healthy = can_lead(priorities, member->id, 0, now);
            voter->can_apply = can_lead(priorities, member->id, MS_PROBLEM_OUT_OF_SPACE, now);
            voter->reach =
                member_reports_reach(priorities->reports, member->id, now, &voter->voter_reach);
        }
    }
    failed = leader_policy_tick(&priorities->policy, &inputs);
    if (failed != 0) {
        record_failure(priorities, failed);
    }
}

static void transfer_if_due(struct leader_priorities *priorities, struct raft *raft,
                            const struct raft_status *status)
{
    const node_id to = leader_policy_choose(&priorities->policy, status);

    /* If the core cannot start the transfer, the next tick tries again. */
    if (to == 0 || priorities->transfer->reason != LEADER_TRANSFER_NONE ||
        raft_transfer_leader(raft, to) != MS_OK) {
        return;
    }
    leader_policy_transfer_started(&priorities->policy, to);
    ms_metrics_add(priorities->metrics, MS_METRIC_PRIORITY_TRANSFERS, 1);
    ms_log(MS_LOG_INFO, "transferring leadership", MS_F_MEMBER("to", to),
           MS_F_U64("term", status->basic.term),
           MS_F_STR("reason", "the other member has a higher leader priority"));
}

/*
 * Tells the transport which peers are remote. A peer is remote if both it and this node have a
 * zone, and the two zones differ.
 */
static void mark_remote_peers(const struct leader_priorities *priorities)
{
    const struct peers_network *network = priorities->network;
    const struct ms_conf_state *conf = priorities->conf;
    const struct ms_conf_member *self = membership_find(conf, priorities->config->id);
    const char *own = self != NULL ? self->placement.zone : "";

    for (uint32_t i = 0; i < conf->member_count; i++) {
        const char *zone = conf->members[i].placement.zone;

        if (&conf->members[i] != self) {
            network->set_remote(network->peers, conf->members[i].id,
                                own[0] != '\0' && zone[0] != '\0' && strcmp(own, zone) != 0);
        }
    }
}

static void publish(struct leader_priorities *priorities)
{
    struct ms_raft_status *status = status_writer_edit_members(priorities->status_writer);

    for (uint32_t i = 0; i < status->member_count; i++) {
        const node_id id = status->members[i].id;
        const bool is_preferred =
            priority_of(priorities, id) > priority_of(priorities, priorities->policy.leader);

        status->members[i].leader_backoff_s = is_preferred ? backoff_s(priorities, id) : 0;
    }
    ms_metrics_set(priorities->metrics, MS_METRIC_LEADER_PRIORITY,
                   priority_of(priorities, priorities->config->id));
}

void leader_priorities_tick(struct leader_priorities *priorities, struct raft *raft,
                            struct ms_instant now)
{
    struct raft_campaign_window window;
    struct raft_status status;

    raft_status(raft, &status);
    observe(priorities, &status, now);
    window = leader_policy_campaign_window(&priorities->policy, &status.basic);
    if (priorities->transfer->is_making_way) {
        window.delay_ticks += MAKE_WAY_TIMEOUTS * priorities->policy.election_ticks;
    }
    raft_set_campaign_window(raft, window);
    transfer_if_due(priorities, raft, &status);
    mark_remote_peers(priorities);
    publish(priorities);
}
