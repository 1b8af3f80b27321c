/*
 * Produces this node's own health report, and publishes the health of all members
 * (raftd/reports/members.h). Also tells the supervisor when the node is ready.
 */
#include <sys/param.h>

#include "common/base/clock.h"
#include "raftd/node/private.h"

/*
 * Maximum time for which the replay of the membership delays readiness. A node whose storaged
 * cannot apply entries, for example because the disk is full, must still start.
 */
#define REPLAY_WAIT_MS 10000u

static uint32_t problem_if(bool condition, uint32_t problems)
{
    return condition ? problems : 0;
}

static void sample_status_page(struct raftd_node *node)
{
    const struct ms_status_page *page = node->options.page;
    const enum ms_outage outage = ms_status_page_outage(page);

    node->sampled_size_bytes = ms_status_get(&page->storaged.size_bytes);
    node->sampled_problems =
        problem_if(ms_status_get(&page->storaged.is_full) != 0, MS_PROBLEM_OUT_OF_SPACE) |
        problem_if(ms_status_get(&page->supervisor.is_hung[MS_ROLE_STORAGED]) != 0,
                   MS_PROBLEM_HUNG | MS_PROBLEM_STORAGE_DOWN) |
        problem_if(ms_status_get(&page->supervisor.is_hung[MS_ROLE_APID]) != 0, MS_PROBLEM_HUNG) |
        problem_if(outage == MS_OUTAGE_CORRUPT, MS_PROBLEM_QUARANTINED) |
        problem_if(outage == MS_OUTAGE_LAGGING, MS_PROBLEM_LAGGING);
}

/* Returns true if a leader is known, but requests cannot be forwarded to it. */
static bool is_cut_off_from_leader(const struct raftd_node *node)
{
    const node_id leader = node->basic.lead;

    /* A joining node may not know yet that the leader is a member, and then does not observe it. */
    return leader != 0 && leader != node->config.id &&
           (member_reports_is_cut_off(&node->reports, leader, node->now) ||
            !peers_network_is_connected(&node->options.network, leader));
}

void raftd_node_sample_health(struct raftd_node *node)
{
    member_reports_tick(&node->reports, node->now);
    node->cut_off_ticks = is_cut_off_from_leader(node) ? node->cut_off_ticks + 1 : 0;
    node->sampled_is_unelectable =
        !node->was_member || admission_elections_disabled(&node->admission, node->now) ||
        !member_reports_reaches_quorum(&node->reports, &node->membership.conf, node->now);
    sample_status_page(node);
}

static bool has_apid(const struct raftd_node *node)
{
    for (uint32_t i = 0; i < node->slots_used; i++) {
        if (ms_link_is_open(&node->api.slots[i].link)) {
            return true;
        }
    }
    return false;
}

static uint32_t own_problems(const struct raftd_node *node,
                             const struct status_writer_inputs *inputs)
{
    const bool has_leader = node->basic.lead != 0 &&
                            !member_reports_is_cut_off(&node->reports, node->basic.lead, node->now);

    return node->sampled_problems |
           problem_if(node->transfer.is_quarantined, MS_PROBLEM_QUARANTINED) |
           problem_if(disk_pressure_local_level(&node->disk) != MS_LOG_SPACE_OK,
                      MS_PROBLEM_OUT_OF_SPACE) |
           problem_if(inputs->log_stalled && node->log.have_state, MS_PROBLEM_STALLED) |
           problem_if(!node->log.have_state || !node->apply.have_state, MS_PROBLEM_STORAGE_DOWN) |
           problem_if(node->basic.is_repairing, MS_PROBLEM_LOG_CORRUPT) |
           problem_if(!has_apid(node), MS_PROBLEM_API_DOWN) |
           problem_if(node->draining || inputs->removed, MS_PROBLEM_STOPPING) |
           problem_if(!has_leader, MS_PROBLEM_NO_LEADER) |
           problem_if(has_leader && node->apply.applied < inputs->catch_up_index,
                      MS_PROBLEM_CATCHING_UP);
}

void raftd_node_report_health(struct raftd_node *node, const struct status_writer_inputs *inputs)
{
    struct ms_member_report own = {.commit = inputs->cluster_commit,
                                   .applied = node->apply.applied,
                                   .is_leader = node->basic.state == RAFT_STATE_LEADER,
                                   .version = MS_VERSION,
                                   .placement = node->placement,
                                   .is_unelectable = node->sampled_is_unelectable};

    if (node->sampled_size_bytes == 0) {
        /* Read the page now, because the first reports are sent before a tick has read it. */
        sample_status_page(node);
    }
    own.size_bytes = node->sampled_size_bytes;
    own.problems = own_problems(node, inputs);
    member_reports_set_own(&node->reports, &own, node->now);
    if (node->reports.has_changed) {
        struct ms_raft_status *status = status_writer_edit_members(&node->status_writer);

        member_reports_publish(&node->reports, status, node->now);
        status->is_cut_off = node->cut_off_ticks > node->election_ticks ? 1 : 0;
    }
}

/*
 * Returns true while the membership lacks changes that were already committed when the core
 * started. After a bootstrap, that is the whole membership.
 */
static bool is_replaying_membership(const struct raftd_node *node)
{
    const raft_index done = MAX(node->membership.index, node->apply.applied);

    return ms_clock_elapsed_ms(node->started, node->now) < REPLAY_WAIT_MS &&
           entry_store_has_conf_change(&node->store, done, node->initial_hard.commit);
}

void raftd_node_report_ready(struct raftd_node *node)
{
    const struct raft_basic_status *basic = &node->basic;

    if (node->ready_reported ||
        (node->options.first_start && basic->sole_voter && !basic->term_committed &&
         node->status_writer.status.sole_voter == 0) ||
        is_replaying_membership(node)) {
        return;
    }
    node->ready_reported = true;
    node->options.on_ready(node->options.ctx);
}
