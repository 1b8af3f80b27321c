#include "raftd/reports/status_writer.h"

#include <string.h>

#include "common/base/clock.h"

void status_writer_init(struct status_writer *status_writer, struct ms_status_page *page,
                        struct ms_metrics *metrics)
{
    memset(status_writer, 0, sizeof(*status_writer));
    status_writer->page = page;
    status_writer->metrics = metrics;
    ms_status_page_expire_health(page);
}

void status_writer_set_members(struct status_writer *status_writer,
                               const struct membership *membership)
{
    membership_to_status(membership, &status_writer->status);
    status_writer->members_changed = true;
}

void status_writer_set_fallbacks(struct status_writer *status_writer, node_id id,
                                 const char urls[static MS_CLIENT_URLS_BYTES],
                                 const char name[static MS_MEMBER_NAME_BYTES])
{
    for (uint32_t i = 0; i < status_writer->status.member_count; i++) {
        struct ms_status_member *member = &status_writer->status.members[i];

        if (member->id == id && member->client_urls[0] == '\0') {
            memcpy(member->client_urls, urls, sizeof(member->client_urls));
            status_writer->members_changed = true;
        }
        if (member->id == id && member->name[0] == '\0') {
            memcpy(member->name, name, sizeof(member->name));
            status_writer->members_changed = true;
        }
    }
}

struct ms_raft_status *status_writer_edit_members(struct status_writer *status_writer)
{
    status_writer->members_changed = true;
    return &status_writer->status;
}

static enum ms_raft_role role_of(enum raft_state state)
{
    switch (state) {
    case RAFT_STATE_FOLLOWER:
        return MS_RAFT_FOLLOWER;
    case RAFT_STATE_PRE_CANDIDATE:
        return MS_RAFT_PRE_CANDIDATE;
    case RAFT_STATE_CANDIDATE:
        return MS_RAFT_CANDIDATE;
    case RAFT_STATE_LEADER:
        return MS_RAFT_LEADER;
    }
    return MS_RAFT_NONE;
}

/*
 * Returns the commit index to publish on the status page. The page survives a restart of raftd and
 * storaged. After such a restart, every entry on disk up to the published index is treated as
 * committed.
 *
 * A follower's disk can still hold uncommitted entries that the leader's entries are about to
 * replace. Those old entries must not be treated as committed. A follower therefore limits the
 * published index to the part of its current log that is already durable. A leader never overwrites
 * its entries and needs no such limit.
 */
static raft_index commit_to_publish(const struct raft_basic_status *basic,
                                    const struct status_writer_inputs *inputs, raft_index published)
{
    if (basic->state == RAFT_STATE_LEADER || basic->commit <= inputs->durable_index) {
        return basic->commit;
    }
    /*
     * Publish durable_index, unless that would lower the published commit index. durable_index can
     * decrease when a snapshot is installed, because the snapshot replaces the whole log.
     */
    return inputs->durable_index > published ? inputs->durable_index : published;
}

/*
 * Records the time at which the current term's leader became known, and counts the leader change.
 * Both happen only once per term, even if raftd restarts.
 */
static void update_leader_since(const struct status_writer *status_writer,
                                const struct raft_basic_status *basic)
{
    struct ms_status_value *term_with_leader = &status_writer->page->raftd.term_with_leader;
    const bool has_leader = basic->lead != 0;

    if (ms_status_get(term_with_leader) != basic->term) {
        ms_status_set(term_with_leader, has_leader ? basic->term : 0);
        ms_metrics_set(status_writer->metrics, MS_METRIC_RAFT_LEADER_SINCE,
                       has_leader ? ms_clock_wall_ms() / 1000 : 0);
        ms_metrics_add(status_writer->metrics, MS_METRIC_RAFT_ELECTIONS, has_leader);
    }
}

static void update_metrics(struct ms_metrics *metrics, const struct raft_basic_status *basic,
                           const struct ms_raft_status *status)
{
    ms_metrics_set(metrics, MS_METRIC_RAFT_TERM, basic->term);
    ms_metrics_set(metrics, MS_METRIC_RAFT_COMMIT, basic->commit);
    ms_metrics_set(metrics, MS_METRIC_RAFT_IS_LEADER, basic->state == RAFT_STATE_LEADER ? 1 : 0);
    ms_metrics_set(metrics, MS_METRIC_RAFT_HAS_LEADER, basic->lead != 0 ? 1 : 0);
    ms_metrics_set(metrics, MS_METRIC_RAFT_IS_LEARNER, status->is_learner);
    ms_metrics_set(metrics, MS_METRIC_CLUSTER_VERSION, status->cluster_version);
    ms_metrics_set(metrics, MS_METRIC_CLUSTER_VERSION_MAX, status->max_cluster_version);
    ms_metrics_set(metrics, MS_METRIC_OLD_CLUSTER, status->old_cluster_id != 0);
    ms_metrics_set(metrics, MS_METRIC_LOG_STALLED, status->log_stalled);
    ms_metrics_set(metrics, MS_METRIC_RAFT_QUORUM_STALLED, status->quorum_stalled);
}

/* Assigns value to field, and sets changed to true if the two differed. */
#define REPLACE(field, value, changed) \
    do {                               \
        if ((field) != (value)) {      \
            (field) = (value);         \
            (changed) = true;          \
        }                              \
    } while (0)

void status_writer_update(struct status_writer *status_writer,
                          const struct raft_basic_status *basic,
                          const struct status_writer_inputs *inputs)
{
    struct ms_raft_status *status = &status_writer->status;
    bool changed = status_writer->members_changed || !status_writer->written;
    raft_index commit = commit_to_publish(basic, inputs, status->commit);
    uint32_t role = (uint32_t)role_of(basic->state);
    uint64_t leaderless_since_ns = basic->lead != 0 ? 0 : inputs->leaderless_since.ns;
    /*
     * A leader that is the only voter can serve reads without a ReadIndex request, provided that it
     * knows of every acknowledged write. Until it has committed an entry in its term, it might miss
     * writes from before its restart. Until it has applied the latest membership change, it might
     * miss writes that former members acknowledged.
     *
     * Without the disk space to record a new term, the only voter cannot finish its election. It
     * still knows of every acknowledged write if it has applied its whole log.
     */
    bool cannot_lead = inputs->log_full && !inputs->log_corrupt && basic->lead == 0 &&
                       basic->state != RAFT_STATE_FOLLOWER && basic->applied == basic->last_index;
    bool sole_voter = basic->sole_voter && inputs->conf_applied && !inputs->holds_clients &&
                      (cannot_lead || (basic->state == RAFT_STATE_LEADER && basic->term_committed));
    bool has_joined = status->has_joined != 0 || (inputs->is_member && inputs->conf_applied);

    REPLACE(status->self, basic->id, changed);
    REPLACE(status->leader, basic->lead, changed);
    REPLACE(status->term, basic->term, changed);
    REPLACE(status->commit, commit, changed);
    REPLACE(status->applying, basic->applying, changed);
    REPLACE(status->first_index, inputs->log_first_index, changed);
    REPLACE(status->last_index, basic->last_index, changed);
    REPLACE(status->catch_up_index, inputs->catch_up_index, changed);
    REPLACE(status->cluster_commit, inputs->cluster_commit, changed);
    REPLACE(status->lags_without_space, inputs->lags_without_space ? 1u : 0u, changed);
    REPLACE(status->lease_end_ns, inputs->lease_end.ns, changed);
    REPLACE(status->leaderless_since_ns, leaderless_since_ns, changed);
    REPLACE(status->cluster_version, inputs->cluster_version, changed);
    REPLACE(status->max_cluster_version, inputs->max_cluster_version, changed);
    REPLACE(status->role, role, changed);
    REPLACE(status->is_learner, basic->is_learner ? 1u : 0u, changed);
    REPLACE(status->sole_voter, sole_voter ? 1u : 0u, changed);
    REPLACE(status->has_joined, has_joined ? 1u : 0u, changed);
    REPLACE(status->log_full, inputs->log_full ? 1u : 0u, changed);
    REPLACE(status->log_stalled, inputs->log_stalled ? 1u : 0u, changed);
    REPLACE(status->log_corrupt, inputs->log_corrupt ? 1u : 0u, changed);
    REPLACE(status->is_forked, inputs->is_forked ? 1u : 0u, changed);
    REPLACE(status->quorum_stalled, inputs->quorum_stalled ? 1u : 0u, changed);
    REPLACE(status->old_cluster_id, inputs->old_cluster_id, changed);
    REPLACE(status->removed, inputs->removed ? 1u : 0u, changed);
    if (!changed) {
        return;
    }
    ms_status_page_write(status_writer->page, status, status_writer->members_changed);
    status_writer->members_changed = false;
    status_writer->written = true;
    update_leader_since(status_writer, basic);
    update_metrics(status_writer->metrics, basic, status);
}
