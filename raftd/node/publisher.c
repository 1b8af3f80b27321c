#include "raftd/node/publisher.h"

#include <string.h>
#include <sys/param.h>

#include "common/base/clock.h"
#include "common/config/initial_cluster.h"
#include "common/node/quorum.h"
#include "common/node/version.h"

/*
 * Maximum time, in election timeouts, that this node waits for the leader to record the members'
 * data directory ids in the membership. The limit keeps an unreachable member from prolonging the
 * wait forever.
 */
#define REGISTER_TIMEOUTS 2u

/*
 * Maximum time for which the replay of the membership delays readiness. A node whose storaged
 * cannot apply entries, for example because the disk is full, must still start.
 */
#define REPLAY_WAIT_MS 10000u

/* ---- health report ---- */

static uint32_t problem_if(bool condition, uint32_t problems)
{
    return condition ? problems : 0;
}

static void sample_status_page(struct raftd_publisher *publisher)
{
    const struct ms_status_page *page = publisher->env->options.page;
    const enum ms_outage outage = ms_status_page_outage(page);

    memcpy(publisher->own.version, MS_VERSION, sizeof(MS_VERSION));
    publisher->own.size_bytes = ms_status_get(&page->storaged.size_bytes);
    publisher->own.checkpoint_format =
        publisher->env->config.storage == MS_STORAGE_ROCKSDB ? ms_version_checkpoint_format() : 0;
    ms_status_page_get_running_hash(page, &publisher->own.running_hash);
    publisher->sampled_problems =
        problem_if(ms_status_get(&page->storaged.is_full) != 0, MS_PROBLEM_OUT_OF_SPACE) |
        problem_if(ms_status_get(&page->storaged.cannot_apply) != 0,
                   MS_PROBLEM_OUT_OF_SPACE | MS_PROBLEM_LAGGING) |
        problem_if(ms_status_get(&page->supervisor.is_hung[MS_ROLE_STORAGED]) != 0,
                   MS_PROBLEM_HUNG | MS_PROBLEM_STORAGE_DOWN) |
        problem_if(ms_status_get(&page->supervisor.is_hung[MS_ROLE_APID]) != 0, MS_PROBLEM_HUNG) |
        problem_if(ms_status_get(&page->supervisor.wants_to_stop) != 0, MS_PROBLEM_STOPPING) |
        problem_if(outage == MS_OUTAGE_CORRUPT, MS_PROBLEM_QUARANTINED) |
        problem_if(outage == MS_OUTAGE_LAGGING, MS_PROBLEM_LAGGING);
}

/* Returns true if a leader is known, but requests cannot be forwarded to it. */
static bool is_cut_off_from_leader(const struct raftd_publisher *publisher)
{
    const node_id leader = publisher->env->basic.lead;

    /* A joining node may not know yet that the leader is a member, and then does not observe it. */
    return leader != 0 && leader != publisher->env->config.id &&
           (member_reports_is_cut_off(publisher->reports, leader, publisher->env->now) ||
            !peers_network_is_connected(&publisher->env->options.network, leader));
}

static void sample_slowness(struct raftd_publisher *publisher)
{
    const struct raftd_env *env = publisher->env;
    const struct log_client *log = &publisher->storage->log;
    const struct apply_client *apply = &publisher->storage->apply;
    const struct slow_inputs inputs = {
        .config = &env->config,
        .page = env->options.page,
        .raft = &publisher->status_writer->status,
        .now = env->now,
        .log = {log->have_state && log->durable_seq < log->sent_seq, log->durable_seq},
        .apply = {apply->have_state && apply->applied < apply->sent_index, apply->applied},
    };

    slow_monitor_tick(&publisher->slow, &inputs);
    publisher->own.slow = publisher->slow.facts;
    if (env->options.metrics != NULL) {
        ms_metrics_set(env->options.metrics, MS_METRIC_SLOW, publisher->slow.causes != 0);
    }
}

void raftd_publisher_sample_health(struct raftd_publisher *publisher)
{
    member_reports_tick(publisher->reports, publisher->env->now);
    publisher->cut_off_ticks = is_cut_off_from_leader(publisher) ? publisher->cut_off_ticks + 1 : 0;
    publisher->own.is_unelectable =
        !publisher->members->was_member ||
        leader_transfer_was_blocked(publisher->transfer, publisher->env->now) ||
        admission_elections_disabled(publisher->admission, publisher->env->now) ||
        !member_reports_reaches_quorum(publisher->reports, &publisher->members->membership.conf, 0,
                                       publisher->env->now);
    publisher->own.blocked_set = blockage_voters(publisher->blockage);
    sample_status_page(publisher);
    sample_slowness(publisher);
}

static bool has_apid(const struct raftd_publisher *publisher)
{
    for (uint32_t i = 0; i < MS_API_WORKERS_MAX; i++) {
        if (ms_link_is_open(&publisher->requests->api.slots[i].link)) {
            return true;
        }
    }
    return false;
}

static uint32_t own_problems(const struct raftd_publisher *publisher,
                             const struct status_writer_inputs *inputs)
{
    const bool has_leader =
        publisher->env->basic.lead != 0 &&
        !member_reports_is_cut_off(publisher->reports, publisher->env->basic.lead,
                                   publisher->env->now);
    const bool is_stopping = publisher->requests->draining || inputs->removed;

    return publisher->sampled_problems |
           problem_if(publisher->transfer->is_quarantined, MS_PROBLEM_QUARANTINED) |
           problem_if(disk_pressure_local_level(publisher->disk) != MS_LOG_SPACE_OK,
                      MS_PROBLEM_OUT_OF_SPACE) |
           problem_if(inputs->log_stalled && publisher->storage->log.have_state,
                      MS_PROBLEM_STALLED) |
           problem_if(!publisher->storage->log.have_state || !publisher->storage->apply.have_state,
                      MS_PROBLEM_STORAGE_DOWN) |
           problem_if(publisher->env->basic.is_repairing, MS_PROBLEM_LOG_CORRUPT) |
           problem_if(inputs->is_forked, MS_PROBLEM_FORKED) |
           problem_if(!has_apid(publisher), MS_PROBLEM_API_DOWN) |
           problem_if(is_stopping, MS_PROBLEM_STOPPING) |
           problem_if(!has_leader, MS_PROBLEM_NO_LEADER) |
           problem_if(has_leader && publisher->storage->apply.applied < inputs->catch_up_index,
                      MS_PROBLEM_CATCHING_UP);
}

/*
 * Updates this node's health report, sends it if that is due, and passes the health of all members
 * to the status writer.
 */
static void report_health(struct raftd_publisher *publisher,
                          const struct status_writer_inputs *inputs)
{
    struct ms_member_report *own = &publisher->own;

    if (own->size_bytes == 0) {
        /* Read the page now, because the first reports are sent before a tick has read it. */
        sample_status_page(publisher);
    }
    own->commit = inputs->cluster_commit;
    own->applied = publisher->storage->apply.applied;
    own->is_leader = publisher->env->basic.state == RAFT_STATE_LEADER;
    own->is_quorum_stalled = own->is_leader && inputs->quorum_stalled;
    own->placement = *publisher->placement;
    own->problems = own_problems(publisher, inputs);
    publisher->reports->leader = publisher->env->basic.lead;
    member_reports_set_own(publisher->reports, own, publisher->env->now);
    if (publisher->reports->has_changed) {
        struct ms_raft_status *status = status_writer_edit_members(publisher->status_writer);

        member_reports_publish(publisher->reports, status, publisher->env->now);
        blockage_publish(publisher->blockage, status);
        status->is_cut_off = publisher->cut_off_ticks > publisher->env->election_ticks ? 1 : 0;
    }
}

/* ---- status page ---- */

/*
 * Returns true if this node should keep waiting for the replicated membership to record a data
 * directory id, either its own or a peer's. A peer's id that is not recorded yet is held only in
 * memory, so this node would forget it in a restart. The wait lasts at most REGISTER_TIMEOUTS
 * election timeouts.
 */
static bool awaits_registration(const struct raftd_publisher *publisher)
{
    const struct ms_conf_member *self =
        membership_find(&publisher->members->membership.conf, publisher->env->config.id);

    if (self == NULL || publisher->members->membership.conf.member_count == 1 ||
        ms_clock_elapsed_ms(publisher->election->lead_since, publisher->env->now) >=
            REGISTER_TIMEOUTS * publisher->env->config.election_timeout_ms) {
        return false;
    }
    return self->data_id == 0 || publisher->admission->pin_count > 0 ||
           publisher->storage->apply.applied < publisher->members->membership.index;
}

/*
 * Returns the log index that this node must apply before it reports readiness
 * (ms_raft_status.catch_up_index).
 *
 * Returns READ_QUEUE_UNKNOWN, which delays readiness, while the data directory id of a member that
 * has connected is not yet stored on disk. Without that id, this node could not detect that the
 * member has come back with a wiped directory.
 */
static raft_index catch_up_index(const struct raftd_publisher *publisher)
{
    const raft_index index = publisher->requests->reads.local_index;

    /*
     * Hold back only an index that is not on the status page yet. Withdrawing a published index
     * would make this node stop being ready whenever a new member connects.
     */
    if (index != publisher->status_writer->status.catch_up_index &&
        awaits_registration(publisher)) {
        return READ_QUEUE_UNKNOWN;
    }
    return index;
}

/*
 * Returns true if the membership has this node's data ID. The leader proposes that ID when the node
 * first connects, so its entry follows all that was committed before. A restored member starts from
 * a complete snapshot instead, in which no member has a data ID.
 */
static bool is_registered(const struct raftd_publisher *publisher)
{
    const struct ms_conf_state *conf = &publisher->members->membership.conf;
    const struct ms_conf_member *self = membership_find(conf, publisher->env->config.id);
    bool is_restored = publisher->env->config.join == 0 && publisher->storage->log_first_index > 1;

    for (uint32_t i = 0; i < conf->member_count; i++) {
        is_restored = is_restored && conf->members[i].data_id == 0;
    }
    return self != NULL && (is_restored || self->data_id == publisher->env->options.data_id);
}

/*
 * Returns true while a cluster with automatic membership, which begins with one member, has too few
 * voters for its first write. One lost disk could otherwise lose what it has acknowledged.
 */
static bool is_forming(const struct raftd_publisher *publisher)
{
    const struct ms_conf_state *conf = &publisher->members->membership.conf;
    const struct raftd_env *env = publisher->env;
    const struct ms_status_page *page = env->options.page;
    size_t voters = 0;
    uint32_t flags = 0;

    if (!env->config.auto_membership || ms_status_get(&page->raftd.first_read_index) != 0 ||
        ms_status_get(&page->storaged.revision) > 1) {
        return false;
    }
    for (uint32_t i = 0; i < conf->member_count; i++) {
        voters += (conf->members[i].flags & MS_CONF_VOTER) != 0;
        flags |= conf->members[i].flags;
    }
    /* This cluster has shrunk or moved, or has only read replicas, so no voter is on its way. */
    if (voters == 1 && (flags & (MS_CONF_SOLE_MEMBER | MS_CONF_AUTO_PROMOTE)) == 0) {
        return false;
    }
    return voters < ms_quorum(ms_initial_cluster_size(&env->config));
}

void raftd_publisher_publish(struct raftd_publisher *publisher)
{
    struct ms_status_value *first_read = &publisher->env->options.page->raftd.first_read_index;
    const raft_index read_index = publisher->requests->reads.local_index;
    /* A member that has not caught up serves nobody before it has confirmed a read. */
    const bool holds_clients = is_forming(publisher);
    const bool is_full =
        publisher->storage->log.space_level || publisher->disk->quorum_level != MS_LOG_SPACE_OK;
    /*
     * A full disk also stops storaged from acknowledging log writes. Do not report that as a
     * stalled disk.
     */
    const bool is_stalled =
        publisher->health->log_stalled && publisher->storage->log.space_level != MS_LOG_SPACE_FULL;
    const raft_index cluster_commit = health_cluster_commit(publisher->health);
    const struct status_writer_inputs inputs = {
        .log_first_index = publisher->storage->log_first_index,
        .durable_index = log_client_stable_index(&publisher->storage->log),
        .conf_applied = publisher->storage->apply.applied >= publisher->members->membership.index,
        .is_member = publisher->status_writer->status.has_joined != 0 ||
                     (!holds_clients && is_registered(publisher)),
        .holds_clients = holds_clients,
        .is_forked = health_is_forked(publisher->health),
        .log_full = is_full,
        .log_stalled = is_stalled,
        .quorum_stalled = publisher->health->quorum_stalled && !is_full,
        .log_corrupt = publisher->env->basic.is_repairing &&
                       (publisher->env->basic.lead == 0 || publisher->storage->loss.end.index != 0),
        .removed = publisher->members->removed_at.ns != 0,
        .old_cluster_id = publisher->succession->old_cluster_id,
        .cluster_version = publisher->version->current,
        .max_cluster_version = cluster_version_allowed(publisher->version),
        .lags_without_space = disk_pressure_is_out_of_reach(publisher->disk, cluster_commit),
        .cluster_commit = cluster_commit,
        .catch_up_index = catch_up_index(publisher),
        .leaderless_since = publisher->election->leaderless_since,
        .lease_end.ns = holds_clients ? 0 : publisher->lease->end.ns};

    publisher->requests->reads.holds_clients = holds_clients;
    if (ms_status_get(first_read) == 0 && read_index != READ_QUEUE_UNKNOWN && !holds_clients) {
        ms_status_set(first_read, read_index);
    }
    report_health(publisher, &inputs);
    status_writer_update(publisher->status_writer, &publisher->env->basic, &inputs);
}

/* ---- readiness ---- */

/*
 * Returns true while the membership lacks changes that were already committed when the core
 * started. After a bootstrap, that is the whole membership.
 */
static bool is_replaying_membership(const struct raftd_publisher *publisher)
{
    const raft_index done =
        MAX(publisher->members->membership.index, publisher->storage->apply.applied);

    return ms_clock_elapsed_ms(publisher->env->started, publisher->env->now) < REPLAY_WAIT_MS &&
           entry_store_has_conf_change(&publisher->storage->store, done,
                                       publisher->env->initial_hard.commit);
}

void raftd_publisher_report_ready(struct raftd_publisher *publisher)
{
    const struct raft_basic_status *basic = &publisher->env->basic;

    if (publisher->ready_reported ||
        (publisher->env->options.first_start && basic->sole_voter && !basic->term_committed &&
         publisher->status_writer->status.sole_voter == 0 &&
         !publisher->admission->is_superseded) ||
        is_replaying_membership(publisher)) {
        return;
    }
    publisher->ready_reported = true;
    publisher->env->options.on_ready(publisher->env->options.ctx);
}
