#include "raftd/node/startup.h"

#include <assert.h>
#include <sys/param.h>
#include <sys/random.h>

#include "common/base/clock.h"
#include "common/base/log.h"
#include "common/status/member_names.h"

/* Limits on the size of one MsgApp and on the messages and bytes in flight to one follower. */
#define MESSAGE_BYTES_MAX  (1024u * 1024u)
#define INFLIGHT_MESSAGES  2048u
#define INFLIGHT_BYTES_MAX (64u * 1024u * 1024u)
/*
 * Maximum total size of the committed entries that the core passes to the state machine at a time.
 */
#define COMMITTED_BYTES_MAX (4u * 1024u * 1024u)
/*
 * The Raft core's limit on uncommitted bytes. The node stops accepting proposals well below this
 * limit, at NODE_UNAPPLIED_BYTES_MAX.
 */
#define UNCOMMITTED_BYTES_MAX (4u * NODE_UNAPPLIED_BYTES_MAX)

/* ---- creating the core ---- */

/* Returns a random number below n. The modulo bias is negligible for election timeouts. */
static uint32_t random_below(void *ctx, uint32_t n)
{
    const struct raftd_startup *startup = ctx;
    uint64_t number = 0;

    if (startup->env->options.random_below != NULL) {
        return startup->env->options.random_below(startup->env->options.ctx, n);
    }
    if (getrandom(&number, sizeof(number), 0) != (ssize_t)sizeof(number)) {
        /*
         * getrandom fails only before the kernel's entropy pool is ready. Use the clock instead.
         * Nodes start at different times, so they still get different numbers.
         */
        number = ms_clock_now().ns;
    }
    return (uint32_t)(number % n);
}

static void log_line(void *ctx, enum raft_log_level level, const char *line)
{
    enum ms_log_level mapped_level = MS_LOG_DEBUG;

    (void)ctx;
    switch (level) {
    case RAFT_LOG_DEBUG:
    /* Skip the core's informational lines, because raftd logs the important events separately. */
    case RAFT_LOG_INFO:
        break;
    case RAFT_LOG_WARN:
        mapped_level = MS_LOG_WARN;
        break;
    case RAFT_LOG_ERROR:
        mapped_level = MS_LOG_ERROR;
        break;
    }
    ms_log(mapped_level, "raft core", MS_F_STR("detail", line));
}

static struct raft_options core_options(struct raftd_startup *startup)
{
    return (struct raft_options){
        .id = startup->env->config.id,
        .election_ticks = (uint32_t)startup->env->election_ticks,
        .heartbeat_ticks = 1,
        .applied = startup->storage->apply.applied,
        .loss = startup->storage->log.state.loss,
        .repair_id = startup->env->options.incarnation_id,
        .max_message_bytes = MESSAGE_BYTES_MAX,
        .max_committed_bytes = COMMITTED_BYTES_MAX,
        .max_uncommitted_bytes = UNCOMMITTED_BYTES_MAX,
        .max_inflight_messages = INFLIGHT_MESSAGES,
        .max_inflight_bytes = INFLIGHT_BYTES_MAX,
        .max_unstable_bytes = UNCOMMITTED_BYTES_MAX,
        .async_storage = true,
        .pre_vote = true,
        .check_quorum = true,
        /*
         * A leader that is no longer a voter keeps leading until it has transferred leadership (see
         * raftd/leader/transfer.h).
         */
        .step_down_on_removal = false,
        /*
         * A leader whose raftd has restarted may campaign again immediately. That is safe, because
         * raftd first clears the old leader lease from the shared status page.
         */
        .leader_may_recampaign = true,
        .read_mode = RAFT_READ_SAFE,
        .alloc = startup->env->options.alloc,
        .storage = raftd_storage_callbacks(startup->storage),
        .random_below = random_below,
        .random_ctx = startup,
        .log = log_line,
        .log_level = ms_log_get_level() == MS_LOG_DEBUG ? RAFT_LOG_DEBUG : RAFT_LOG_WARN,
    };
}

/*
 * Returns this node's Raft role before the current raftd process started: it was the leader, it may
 * have been a follower, or it has never been a follower.
 */
static enum election_history election_history(const struct raftd_startup *startup,
                                              const struct ms_raft_status *before)
{
    const struct ms_conf_member *self =
        membership_find(&startup->members->membership.conf, startup->env->config.id);
    /*
     * A node that has just written its bootstrap entries has never communicated with a peer, so it
     * cannot have followed a leader.
     */
    const bool is_new =
        startup->admission->bootstrapping && startup->storage->log.state.last_index == 0;
    const bool was_always_sole_member =
        self != NULL && (self->flags & MS_CONF_SOLE_MEMBER) != 0 &&
        !entry_store_has_conf_change(&startup->storage->store, startup->storage->apply.applied,
                                     entry_store_last_index(&startup->storage->store));

    if (before->role == MS_RAFT_LEADER && before->self == startup->env->config.id &&
        before->term == startup->env->initial_hard.term) {
        return ELECTION_WAS_LEADER;
    }
    return is_new || was_always_sole_member ? ELECTION_NEVER_FOLLOWED : ELECTION_MAY_HAVE_FOLLOWED;
}

/* Creates the core from the entry store, the membership and env->initial_hard. */
static void create_core(struct raftd_startup *startup)
{
    const struct raft_options options = core_options(startup);
    struct ms_raft_status before = {0};
    int rc = raft_create(&options, &startup->env->raft);

    if (raftd_check(startup->env, rc, "cannot create the raft core") != MS_OK) {
        return;
    }
    startup->phase = NODE_RUNNING;
    startup->env->started = startup->env->now;
    /*
     * Read what the previous raftd process left on the status page, before the first write to that
     * page. If the page is unreadable, `before` stays zeroed, as after a start of the whole node.
     */
    (void)ms_status_page_read(startup->env->options.page, false, &before);
    election_start(startup->election, election_history(startup, &before), startup->env->now);
    if (startup->env->options.first_start && !startup->admission->bootstrapping) {
        election_ask_peers_first(startup->election, startup->env->now);
    }
    raftd_storage_adopt(startup->storage);
    raft_basic_status(startup->env->raft, &startup->env->basic);
    election_events_start(startup->election_events, &before,
                          startup->admission->bootstrapping && startup->env->basic.term <= 1,
                          startup->env->now);
    raftd_members_changed(startup->members);
    raftd_publisher_publish(startup->publisher);
    ms_log(MS_LOG_INFO, "recovered Raft state", MS_F_U64("term", startup->env->basic.term),
           MS_F_MEMBER("vote", startup->env->basic.vote),
           MS_F_U64("commit", startup->env->basic.commit),
           MS_F_U64("applied", startup->env->basic.applied),
           MS_F_U64("last_index", startup->env->basic.last_index),
           MS_F_U64("snapshot_index", startup->storage->log.state.snapshot_index));
    startup->env->options.on_running(startup->env->options.ctx);
}

void raftd_startup_bootstrapped(struct raftd_startup *startup)
{
    admission_set_bootstrapping(startup->admission, true);
    create_core(startup);
}

/* ---- choosing how to start ---- */

static bool log_is_empty(const struct raftd_startup *startup)
{
    return startup->storage->log.state.last_index == 0 && startup->storage->apply.applied == 0 &&
           startup->members->membership.conf.member_count == 0;
}

/*
 * Appends the bootstrap entries of a new cluster to the log. All initial members write identical
 * entries.
 */
static void bootstrap_cluster(struct raftd_startup *startup)
{
    const struct membership_bootstrap_params params = {
        .cluster_id = admission_bootstrap_cluster_id(startup->admission),
        .data_id = startup->env->options.data_id};
    struct raft_message message = {.type = RAFT_MSG_STORAGE_APPEND};
    struct ms_err err;
    int rc;

    rc = membership_bootstrap(&startup->env->config, &params, &startup->env->options.alloc,
                              &message.entries, &err);
    if (rc != MS_OK) {
        (void)raftd_fail(startup->env, rc, "%s", err.text);
        return;
    }
    /*
     * Mark the bootstrap entries as committed from the start. That is safe, because every initial
     * member has the same entries.
     */
    message.term = MEMBERSHIP_BOOTSTRAP_TERM;
    message.commit = message.entries.count;
    startup->env->initial_hard =
        (struct raft_hard_state){.term = message.term, .commit = message.commit};
    entry_store_reset(&startup->storage->store, 0, 0);
    log_client_adopt(&startup->storage->log);
    MS_TRY_GOTO(fail, entry_store_append(&startup->storage->store, message.entries.entries,
                                         message.entries.count));
    MS_TRY_GOTO(fail, log_client_append(&startup->storage->log, &message, startup->env->now));
    startup->phase = NODE_BOOTSTRAP;
    return;

fail:
    (void)raftd_fail(startup->env, rc, "cannot queue the bootstrap entries");
    raft_message_release(&startup->env->options.alloc, &message);
}

/*
 * Starts the core with an empty log and waits for a leader to send entries. The stored term is
 * kept, because earlier join attempts might have advanced the term.
 */
static void join(struct raftd_startup *startup)
{
    const struct ms_hard_state *hard = &startup->storage->log.state.hard_state;

    startup->env->initial_hard = (struct raft_hard_state){.term = hard->term, .vote = hard->vote};
    entry_store_reset(&startup->storage->store, 0, 0);
    ms_log_plain(MS_LOG_INFO, "waiting for a member of the cluster to send the log");
    create_core(startup);
}

/* Joins an existing cluster or bootstraps a new one, depending on --join. */
static void start_with_empty_log(struct raftd_startup *startup)
{
    const struct ms_hard_state *hard = &startup->storage->log.state.hard_state;

    if (startup->env->config.join != 0) {
        join(startup);
    } else if (hard->term == 0 && hard->commit == 0) {
        bootstrap_cluster(startup);
    } else {
        (void)raftd_fail(startup->env, MS_EINVAL,
                         "this node was first started with --join and has not joined yet; start it "
                         "with --join again");
    }
}

/*
 * Checks that the log and the state machine are consistent. Records a fatal error if they are not.
 */
static int check_consistency(struct raftd_startup *startup)
{
    const struct ms_log_state *state = &startup->storage->log.state;
    raft_index applied = startup->storage->apply.applied;

    /*
     * The log must continue where the state machine ends. storaged installs any pending snapshot
     * before it reports its state, so a gap here means corruption.
     */
    if (applied > state->last_index || applied + 1 < state->first_index) {
        return raftd_fail(
            startup->env, MS_ECORRUPT,
            "the state machine is at index %ju, but the log contains entries %ju to %ju; the "
            "data directory may have been restored from an older copy; in a cluster, run "
            "\"metastorectl member replace\" on another member",
            (uintmax_t)applied, (uintmax_t)state->first_index, (uintmax_t)state->last_index);
    }
    if (applied == state->last_index && startup->storage->apply.applied_term != state->last_term) {
        return raftd_fail(startup->env, MS_ECORRUPT,
                          "entry %ju has term %ju in the log but term %ju in the state machine",
                          (uintmax_t)applied, (uintmax_t)state->last_term,
                          (uintmax_t)startup->storage->apply.applied_term);
    }
    if (state->hard_state.commit > state->last_index) {
        return raftd_fail(startup->env, MS_ECORRUPT,
                          "the commit index is %ju, but the log ends at index %ju",
                          (uintmax_t)state->hard_state.commit, (uintmax_t)state->last_index);
    }
    return MS_OK;
}

/*
 * Returns the highest index known to be committed. The commit index stored in the log can be stale,
 * because a new commit index alone does not trigger an fsync. This function therefore also
 * considers the applied index, and the commit index that the previous raftd process left on the
 * status page. The last snapshot counts too: if it was unreadable, storaged can return with it
 * later.
 */
static raft_index known_commit(const struct raftd_startup *startup)
{
    const struct ms_log_state *state = &startup->storage->log.state;
    raft_index published =
        MAX(ms_status_page_commit(startup->env->options.page), state->snapshot_index);
    raft_index commit = state->hard_state.commit;

    if (published > state->last_index) {
        published = state->last_index;
    }
    commit = published > commit ? published : commit;
    return startup->storage->apply.applied > commit ? startup->storage->apply.applied : commit;
}

/*
 * Returns true if the status page shows that this node was removed from the cluster. The previous
 * raftd process wrote that page.
 */
static bool was_removed(const struct raftd_startup *startup)
{
    struct ms_raft_status status;

    return ms_status_page_read(startup->env->options.page, false, &status) == MS_OK &&
           status.removed != 0;
}

/* Returns true if the log contains only the bootstrap entries that this node wrote. */
static bool has_only_bootstrap_entries(const struct raftd_startup *startup)
{
    const struct ms_log_state *state = &startup->storage->log.state;

    return startup->env->config.join == 0 && state->snapshot_index == 0 &&
           state->last_term == MEMBERSHIP_BOOTSTRAP_TERM && state->loss.end.index == 0;
}

static bool is_in_membership(const struct raftd_startup *startup)
{
    return membership_find(&startup->members->membership.conf, startup->env->config.id) != NULL;
}

/* Makes a member whose state is older than its own addition catch up like a new one. */
static void rejoin(struct raftd_startup *startup)
{
    startup->env->config.join = 1;
    admission_rejoin(startup->admission, startup->storage->log.state.cluster_tag);
}

/*
 * Returns true if the node is allowed to run with this data directory. Normally the node must be a
 * member or still be joining, so a removed node cannot start. The log must have been loaded.
 *
 * A removed node may still run for a moment in three cases. A restart of raftd alone lets the node
 * finish its graceful shutdown. With --auto-membership, raftd must report the removal to the
 * supervisor again. With --join, it offers its vote to a sole voter, which may have lost the
 * commit of the removal in a power failure.
 */
static bool may_run(struct raftd_startup *startup)
{
    const raft_index join_index = startup->env->config.join_index;
    const bool has_joined = join_index != 0 && startup->members->membership.index >= join_index;
    const bool is_joining = startup->env->config.join != 0 && !has_joined && !was_removed(startup);
    struct raft_conf_state conf;

    if (is_joining || has_only_bootstrap_entries(startup)) {
        return true;
    }
    /* The member that entry 1 adds may be alone, and then need not listen for peers. */
    if (startup->addition_index > 1) {
        rejoin(startup);
        return true;
    }
    if (is_in_membership(startup) || startup->members->membership.conf.member_count == 0) {
        return true;
    }
    if (!startup->env->options.first_start || startup->env->config.auto_membership) {
        raftd_members_resume_removal(startup->members, false);
        return true;
    }
    membership_to_core(&startup->members->membership, &conf);
    if (startup->env->config.join != 0 && conf.voters.count == 1) {
        raftd_members_resume_removal(startup->members, true);
        return true;
    }
    (void)raftd_fail(
        startup->env, MS_EINVAL,
        "member %s was removed from the cluster; to add it again, start it with a new data "
        "directory and --join. If the cluster has had no leader since the removal and has only one voter left, first start this member once with its current data directory and --join",
        MS_MEMBER(startup->env->config.id));
    return false;
}

static void resume(struct raftd_startup *startup)
{
    const struct ms_log_state *state = &startup->storage->log.state;

    startup->env->initial_hard = (struct raft_hard_state){.term = state->hard_state.term,
                                                          .vote = state->hard_state.vote,
                                                          .commit = known_commit(startup)};
    if (startup->env->initial_hard.term < state->last_term) {
        /*
         * The last entry has a higher term than the hard state, so the power failed between writing
         * the entries and writing the hard state. Adopt the entry's term. This node has not voted
         * in that term, because a vote would have been written before the entries.
         */
        startup->env->initial_hard.term = state->last_term;
        startup->env->initial_hard.vote = 0;
    }
    admission_set_bootstrapping(startup->admission, has_only_bootstrap_entries(startup));
    entry_store_reset(&startup->storage->store, startup->storage->apply.applied,
                      startup->storage->apply.applied_term);
    log_reader_reset(&startup->storage->reader);
    startup->is_member_in_log = is_in_membership(startup);
    startup->addition_index = 0;
    if (state->last_index != startup->storage->apply.applied) {
        startup->phase = NODE_LOADING;
    } else if (may_run(startup)) {
        create_core(startup);
    }
}

void raftd_startup_begin(struct raftd_startup *startup)
{
    const struct ms_log_state *state = &startup->storage->log.state;
    const struct ms_conf_member *self;
    int rc;

    if (startup->phase != NODE_WAITING || !startup->storage->log.have_state ||
        !startup->storage->apply.have_state) {
        return;
    }
    raftd_storage_note_log_start(startup->storage);
    rc = raftd_members_load(startup->members);
    if (rc != MS_OK) {
        (void)raftd_fail(startup->env, MS_ECORRUPT, "cannot decode the stored membership");
        return;
    }
    self = membership_find(&startup->members->membership.conf, startup->env->config.id);
    if (state->loss.end.index != 0 &&
        (self == NULL || self->data_id != startup->env->options.data_id)) {
        rejoin(startup); /* The log may have lost the entry that added this member. */
    }
    if (log_is_empty(startup)) {
        start_with_empty_log(startup);
    } else if (check_consistency(startup) == MS_OK) {
        resume(startup);
    }
}

void raftd_startup_stop_loading(struct raftd_startup *startup)
{
    if (startup->phase == NODE_LOADING) {
        startup->phase = NODE_WAITING;
    }
}

/* ---- loading ---- */

/*
 * Returns true if the terms of `entries` fit the rest of the log. The first term must not be lower
 * than the term of the preceding entry. If the entries reach the end of the log, the last term must
 * be the one that storaged reported in LOG_STATE.
 */
static bool is_contiguous(const struct raftd_startup *startup, const struct raft_slice *entries)
{
    const struct raft_entry *first = &entries->entries[0];
    const struct raft_entry *last = &entries->entries[entries->count - 1];
    raft_term term_before = 0;
    int rc = entry_store_term(&startup->storage->store, first->index - 1, &term_before);

    assert(rc == MS_OK);
    (void)rc;
    return first->term >= term_before && (last->index != startup->storage->log.state.last_index ||
                                          last->term == startup->storage->log.state.last_term);
}

/* Follows the additions and removals of this node's id through an unapplied entry. */
static void note_own_changes(struct raftd_startup *startup, const struct raft_entry *entry)
{
    struct raft_conf_change change;

    if (entry->type == RAFT_ENTRY_NORMAL || raft_conf_change_decode(entry, &change) != MS_OK) {
        return;
    }
    for (size_t i = 0; i < change.count; i++) {
        const struct raft_change *one = &change.changes[i];

        if (one->id == startup->env->config.id && one->type != RAFT_UPDATE_MEMBER) {
            const bool was_member = startup->is_member_in_log;

            startup->is_member_in_log = one->type != RAFT_REMOVE_MEMBER;
            if (startup->is_member_in_log && !was_member) {
                startup->addition_index = entry->index;
            }
        }
    }
}

int raftd_startup_load(struct raftd_startup *startup)
{
    const raft_index end = startup->storage->log.state.last_index + 1;

    while (startup->phase == NODE_LOADING) {
        const raft_index next = entry_store_last_index(&startup->storage->store) + 1;
        struct raft_slice entries = {0};
        int rc;

        if (next == end) {
            if (may_run(startup)) {
                create_core(startup);
            }
            break;
        }
        rc = log_reader_entries(&startup->storage->reader, next, end, RAFT_NO_LIMIT, &entries);
        if (rc != MS_OK) {
            return rc == MS_EAGAIN ? MS_OK : rc;
        }
        rc = is_contiguous(startup, &entries)
                 ? entry_store_append(&startup->storage->store, entries.entries, entries.count)
                 : MS_EPROTO;
        for (size_t i = 0; i < entries.count; i++) {
            note_own_changes(startup, &entries.entries[i]);
        }
        raft_slice_release(&entries);
        MS_TRY(rc);
    }
    return MS_OK;
}
