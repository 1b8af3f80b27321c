/*
 * Startup: builds a running core from storaged's LOG_STATE and APPLY_STATE. node.h describes the
 * phases.
 *
 * raftd has no persistent state of its own. The log and the state machine, as reported by storaged,
 * are authoritative.
 */
#include <assert.h>
#include <inttypes.h>

#include "common/base/log.h"
#include "raftd/node/private.h"

static bool log_is_empty(const struct raftd_node *node)
{
    return node->log.state.last_index == 0 && node->apply.applied == 0 &&
           node->membership.conf.member_count == 0;
}

/*
 * Appends the bootstrap entries of a new cluster to the log. All initial members write identical
 * entries.
 */
static void bootstrap_cluster(struct raftd_node *node)
{
    const struct membership_bootstrap_params params = {
        .cluster_id = admission_bootstrap_cluster_id(&node->admission),
        .data_id = node->options.data_id};
    struct raft_message message = {.type = RAFT_MSG_STORAGE_APPEND};
    struct ms_err err;
    int rc;

    rc = membership_bootstrap(&node->config, &params, &node->alloc, &message.entries, &err);
    if (rc != MS_OK) {
        (void)raftd_node_fail(node, rc, "%s", err.text);
        return;
    }
    /*
     * Mark the bootstrap entries as committed from the start. That is safe, because every initial
     * member has the same entries.
     */
    message.term = MEMBERSHIP_BOOTSTRAP_TERM;
    message.commit = message.entries.count;
    node->initial_hard = (struct raft_hard_state){.term = message.term, .commit = message.commit};
    entry_store_reset(&node->store, 0, 0);
    log_client_adopt(&node->log);
    rc = entry_store_append(&node->store, message.entries.entries, message.entries.count);
    if (rc == MS_OK) {
        rc = log_client_append(&node->log, &message, node->now);
    }
    if (rc != MS_OK) {
        (void)raftd_node_fail(node, rc, "cannot queue the bootstrap entries");
        raft_message_release(&node->alloc, &message);
        return;
    }
    node->phase = NODE_BOOTSTRAP;
}

/*
 * Starts the core with an empty log and waits for a leader to send entries. The stored term is
 * kept, because earlier join attempts might have advanced the term.
 */
static void join(struct raftd_node *node)
{
    const struct ms_hard_state *hard = &node->log.state.hard_state;

    node->initial_hard = (struct raft_hard_state){.term = hard->term, .vote = hard->vote};
    entry_store_reset(&node->store, 0, 0);
    ms_log_plain(MS_LOG_INFO, "waiting for a member of the cluster to send the log");
    raftd_node_create_core(node);
}

/* Joins an existing cluster or bootstraps a new one, depending on --join. */
static void start_with_empty_log(struct raftd_node *node)
{
    const struct ms_hard_state *hard = &node->log.state.hard_state;

    if (node->config.join != 0) {
        join(node);
    } else if (hard->term == 0 && hard->commit == 0) {
        bootstrap_cluster(node);
    } else {
        (void)raftd_node_fail(
            node, MS_EINVAL,
            "this node was first started with --join and has not joined yet; start it "
            "with --join again");
    }
}

/*
 * Checks that the log and the state machine are consistent. Records a fatal error if they are not.
 */
static int check_consistency(struct raftd_node *node)
{
    const struct ms_log_state *state = &node->log.state;
    raft_index applied = node->apply.applied;

    /*
     * The log must continue where the state machine ends. storaged installs any pending snapshot
     * before it reports its state, so a gap here means corruption.
     */
    if (applied > state->last_index || applied + 1 < state->first_index) {
        return raftd_node_fail(
            node, MS_ECORRUPT,
            "the state machine is at index %ju, but the log contains entries %ju to %ju; the "
            "data directory may have been restored from an older copy; in a cluster, remove "
            "the member, add it again, and start it with an empty data directory and --join",
            (uintmax_t)applied, (uintmax_t)state->first_index, (uintmax_t)state->last_index);
    }
    if (applied == state->last_index && node->apply.applied_term != state->last_term) {
        return raftd_node_fail(
            node, MS_ECORRUPT,
            "entry %ju has term %ju in the log but term %ju in the state machine",
            (uintmax_t)applied, (uintmax_t)state->last_term, (uintmax_t)node->apply.applied_term);
    }
    if (state->hard_state.commit > state->last_index) {
        return raftd_node_fail(node, MS_ECORRUPT,
                               "the commit index is %ju, but the log ends at index %ju",
                               (uintmax_t)state->hard_state.commit, (uintmax_t)state->last_index);
    }
    return MS_OK;
}

/*
 * Returns the highest index known to be committed. The commit index stored in the log can be stale,
 * because a new commit index alone does not trigger an fsync. This function therefore also
 * considers the applied index, and the commit index that the previous raftd process left on the
 * status page.
 */
static raft_index known_commit(const struct raftd_node *node)
{
    const struct ms_log_state *state = &node->log.state;
    raft_index published = ms_status_page_commit(node->options.page);
    raft_index commit = state->hard_state.commit;

    if (published > state->last_index) {
        published = state->last_index;
    }
    commit = published > commit ? published : commit;
    return node->apply.applied > commit ? node->apply.applied : commit;
}

/*
 * Returns true if the status page shows that this node was removed from the cluster. The previous
 * raftd process wrote that page.
 */
static bool was_removed(const struct raftd_node *node)
{
    struct ms_raft_status status;

    return ms_status_page_read(node->options.page, false, &status) == MS_OK && status.removed != 0;
}

/*
 * Returns true if the node is allowed to run with this data directory. Normally the node must be a
 * member or still be joining, so a removed node cannot start.
 *
 * A removed node may still run in two cases. The first is a restart of raftd alone, which lets the
 * node finish its graceful shutdown. The second is --auto-membership, where raftd must report the
 * removal to the supervisor again.
 */
static bool may_run(struct raftd_node *node)
{
    const raft_index join_index = node->config.join_index;
    const bool has_joined = join_index != 0 && node->membership.index >= join_index;
    const bool is_joining = node->config.join != 0 && !has_joined && !was_removed(node);

    if (membership_find(&node->membership.conf, node->config.id) != NULL || is_joining ||
        node->membership.conf.member_count == 0) {
        return true;
    }
    if (!node->options.first_start || node->config.auto_membership) {
        node->was_member = true;
        return true;
    }
    (void)raftd_node_fail(
        node, MS_EINVAL,
        "member %ju was removed from the cluster; to add it again, start it with a new data "
        "directory and --join. If the cluster has had no leader since the removal and has only one voter left, first start this member once with its current data directory and --join",
        (uintmax_t)node->config.id);
    return false;
}

/* Returns true if the log contains only the bootstrap entries that this node wrote. */
static bool has_only_bootstrap_entries(const struct raftd_node *node)
{
    const struct ms_log_state *state = &node->log.state;

    return node->config.join == 0 && state->snapshot_index == 0 &&
           state->last_term == MEMBERSHIP_BOOTSTRAP_TERM && state->loss.end.index == 0;
}

static void resume(struct raftd_node *node)
{
    const struct ms_log_state *state = &node->log.state;

    node->initial_hard = (struct raft_hard_state){.term = state->hard_state.term,
                                                  .vote = state->hard_state.vote,
                                                  .commit = known_commit(node)};
    if (node->initial_hard.term < state->last_term) {
        /*
         * The last entry has a higher term than the hard state, so the power failed between writing
         * the entries and writing the hard state. Adopt the entry's term. This node has not voted
         * in that term, because a vote would have been written before the entries.
         */
        node->initial_hard.term = state->last_term;
        node->initial_hard.vote = 0;
    }
    admission_set_bootstrapping(&node->admission, has_only_bootstrap_entries(node));
    entry_store_reset(&node->store, node->apply.applied, node->apply.applied_term);
    log_reader_reset(&node->reader);
    if (state->last_index == node->apply.applied) {
        raftd_node_create_core(node);
        return;
    }
    node->phase = NODE_LOADING;
}

void raftd_node_start(struct raftd_node *node)
{
    const struct ms_log_state *state = &node->log.state;
    int rc;

    if (node->phase != NODE_WAITING || !node->log.have_state || !node->apply.have_state) {
        return;
    }
    node->log_first_index = state->first_index;
    rc = membership_decode(&node->membership, node->apply.applied, node->log.conf,
                           node->log.conf_bytes);
    if (rc != MS_OK) {
        (void)raftd_node_fail(node, MS_ECORRUPT, "cannot decode the stored membership");
        return;
    }
    if (state->loss.end.index != 0 &&
        membership_find(&node->membership.conf, node->config.id) == NULL) {
        /* The log has lost the entry that added this member. It catches up like a new one. */
        node->config.join = 1;
        admission_rejoin(&node->admission);
    }
    if (log_is_empty(node)) {
        start_with_empty_log(node);
    } else if (may_run(node) && check_consistency(node) == MS_OK) {
        resume(node);
    }
}

void raftd_node_stop_loading(struct raftd_node *node)
{
    if (node->phase == NODE_LOADING) {
        node->phase = NODE_WAITING;
    }
}

/* ---- loading ---- */

/*
 * Returns true if the terms of `entries` fit the rest of the log. The first term must not be lower
 * than the term of the preceding entry. If the entries reach the end of the log, the last term must
 * be the one that storaged reported in LOG_STATE.
 */
static bool is_contiguous(const struct raftd_node *node, const struct raft_slice *entries)
{
    const struct raft_entry *first = &entries->entries[0];
    const struct raft_entry *last = &entries->entries[entries->count - 1];
    raft_term term_before = 0;
    int rc = entry_store_term(&node->store, first->index - 1, &term_before);

    assert(rc == MS_OK);
    (void)rc;
    return first->term >= term_before &&
           (last->index != node->log.state.last_index || last->term == node->log.state.last_term);
}

int raftd_node_load(struct raftd_node *node)
{
    const raft_index end = node->log.state.last_index + 1;

    while (node->phase == NODE_LOADING) {
        const raft_index next = entry_store_last_index(&node->store) + 1;
        struct raft_slice entries = {0};
        int rc = MS_OK;

        if (next == end) {
            raftd_node_create_core(node);
            break;
        }
        rc = log_reader_entries(&node->reader, next, end, RAFT_NO_LIMIT, &entries);
        if (rc == MS_OK) {
            rc = is_contiguous(node, &entries)
                     ? entry_store_append(&node->store, entries.entries, entries.count)
                     : MS_EPROTO;
            raft_slice_release(&entries);
        }
        if (rc != MS_OK) {
            return rc == MS_EAGAIN ? MS_OK : rc;
        }
    }
    return MS_OK;
}
