/*
 * Creates the Raft core, implements its storage callbacks and processes its Ready batches.
 *
 * The order within a Ready batch is fixed. The core's new state is published on the status page
 * first. Messages to storaged, peers and apids are sent afterward.
 */
#include <assert.h>
#include <sys/random.h>

#include "common/base/clock.h"
#include "common/base/log.h"
#include "raftd/node/private.h"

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

/*
 * Maximum time, in election timeouts, that this node waits for the leader to record the members'
 * data directory ids in the membership. The limit keeps an unreachable member from prolonging the
 * wait forever.
 */
#define REGISTER_TIMEOUTS 2u

/* ---- callbacks for the core ---- */

static int initial_state(void *ctx, struct raft_hard_state *hard, struct raft_conf_state *conf)
{
    const struct raftd_node *node = ctx;

    *hard = node->initial_hard;
    membership_to_core(&node->membership, conf);
    return MS_OK;
}

static int stored_entries(void *ctx, raft_index first, raft_index end, uint64_t max_bytes,
                          struct raft_slice *out)
{
    struct raftd_node *node = ctx;
    const raft_index first_cached = entry_store_base_index(&node->store) + 1;
    int rc = entry_store_entries(&node->store, first, end, max_bytes, out);

    if (rc != MS_EAGAIN) {
        return rc;
    }
    return log_reader_entries(&node->reader, first, end < first_cached ? end : first_cached,
                              max_bytes, out);
}

static int stored_term(void *ctx, raft_index index, raft_term *term)
{
    const struct raftd_node *node = ctx;

    return entry_store_term(&node->store, index, term);
}

static raft_index stored_first_index(void *ctx)
{
    const struct raftd_node *node = ctx;

    return entry_store_first_index(&node->store);
}

static raft_index stored_last_index(void *ctx)
{
    const struct raftd_node *node = ctx;

    return entry_store_last_index(&node->store);
}

static int stored_snapshot(void *ctx, struct raft_snapshot **out)
{
    struct raftd_node *node = ctx;
    raft_index first = entry_store_first_index(&node->store);

    if (!node->terms_known) {
        /*
         * Postpone the snapshot until storaged has reported the terms of the entries in the log.
         * With those terms, the leader may be able to send the follower log entries instead of a
         * snapshot.
         */
        return MS_EAGAIN;
    }
    /*
     * The snapshot must cover every entry before the start of the log. Use the start of storaged's
     * log on disk, even if raftd still caches earlier entries, because storaged keeps no snapshot
     * from before that point.
     */
    if (first < node->log_first_index) {
        first = node->log_first_index;
    }
    if (first <= node->snapshot_floor) {
        first = node->snapshot_floor + 1;
    }
    return snapshot_exchange_newest(node->snapshots, first, out);
}

/* Returns a random number below n. The modulo bias is negligible for election timeouts. */
static uint32_t random_below(void *ctx, uint32_t n)
{
    const struct raftd_node *node = ctx;
    uint64_t number = 0;

    if (node->options.random_below != NULL) {
        return node->options.random_below(node->options.ctx, n);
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

/* ---- creation ---- */

static struct raft_options core_options(struct raftd_node *node)
{
    return (struct raft_options){
        .id = node->config.id,
        .election_ticks = (uint32_t)node->election_ticks,
        .heartbeat_ticks = 1,
        .applied = node->apply.applied,
        .loss = node->log.state.loss,
        .repair_id = node->options.incarnation_id,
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
        .alloc = node->alloc,
        .storage = {.initial_state = initial_state,
                    .entries = stored_entries,
                    .term = stored_term,
                    .first_index = stored_first_index,
                    .last_index = stored_last_index,
                    .snapshot = stored_snapshot,
                    .ctx = node},
        .random_below = random_below,
        .random_ctx = node,
        .log = log_line,
        .log_level = ms_log_get_level() == MS_LOG_DEBUG ? RAFT_LOG_DEBUG : RAFT_LOG_WARN,
    };
}

/*
 * Returns this node's Raft role before the current raftd process started: it was the leader, it may
 * have been a follower, or it has never been a follower.
 */
static enum election_history election_history(const struct raftd_node *node,
                                              const struct ms_raft_status *before)
{
    const struct ms_conf_member *self = membership_find(&node->membership.conf, node->config.id);
    /*
     * A node that has just written its bootstrap entries has never communicated with a peer, so it
     * cannot have followed a leader.
     */
    const bool is_new = node->admission.bootstrapping && node->log.state.last_index == 0;
    const bool was_always_sole_member =
        self != NULL && (self->flags & MS_CONF_SOLE_MEMBER) != 0 &&
        !entry_store_has_conf_change(&node->store, node->apply.applied,
                                     entry_store_last_index(&node->store));

    if (before->role == MS_RAFT_LEADER && before->self == node->config.id &&
        before->term == node->initial_hard.term) {
        return ELECTION_WAS_LEADER;
    }
    return is_new || was_always_sole_member ? ELECTION_NEVER_FOLLOWED : ELECTION_MAY_HAVE_FOLLOWED;
}

void raftd_node_create_core(struct raftd_node *node)
{
    const struct raft_options options = core_options(node);
    struct ms_raft_status before = {0};
    int rc = raft_create(&options, &node->raft);

    if (raftd_node_check(node, rc, "cannot create the raft core") != MS_OK) {
        return;
    }
    node->phase = NODE_RUNNING;
    node->started = node->now;
    node->loss = node->log.state.loss;
    /*
     * Read what the previous raftd process left on the status page, before the first write to that
     * page. If the page is unreadable, `before` stays zeroed, as after a start of the whole node.
     */
    (void)ms_status_page_read(node->options.page, false, &before);
    election_start(&node->election, election_history(node, &before), node->now);
    log_client_adopt(&node->log);
    apply_client_adopt(&node->apply);
    raft_basic_status(node->raft, &node->basic);
    election_events_start(&node->election_events, &before,
                          node->admission.bootstrapping && node->basic.term <= 1, node->now);
    raftd_node_membership_changed(node);
    raftd_node_publish(node);
    ms_log(MS_LOG_INFO, "recovered Raft state", MS_F_U64("term", node->basic.term),
           MS_F_U64("commit", node->basic.commit), MS_F_U64("applied", node->basic.applied),
           MS_F_U64("last_index", node->basic.last_index),
           MS_F_U64("snapshot_index", node->log.state.snapshot_index));
    node->options.on_running(node->options.ctx);
}

/* ---- out of the core ---- */

/*
 * Returns true if this node should keep waiting for the replicated membership to record a data
 * directory id, either its own or a peer's. A peer's id that is not recorded yet is held only in
 * memory, so this node would forget it in a restart. The wait lasts at most REGISTER_TIMEOUTS
 * election timeouts.
 */
static bool awaits_registration(const struct raftd_node *node)
{
    const struct ms_conf_member *self = membership_find(&node->membership.conf, node->config.id);

    if (self == NULL || node->membership.conf.member_count == 1 ||
        ms_clock_elapsed_ms(node->election.lead_since, node->now) >=
            REGISTER_TIMEOUTS * node->config.election_timeout_ms) {
        return false;
    }
    return self->data_id == 0 || node->admission.pin_count > 0 ||
           node->apply.applied < node->membership.index;
}

/*
 * Returns the log index that this node must apply before it reports readiness
 * (ms_raft_status.catch_up_index).
 *
 * Returns READ_QUEUE_UNKNOWN, which delays readiness, while the data directory id of a member that
 * has connected is not yet stored on disk. Without that id, this node could not detect that the
 * member has come back with a wiped directory.
 */
static raft_index catch_up_index(const struct raftd_node *node)
{
    const raft_index index = node->reads.local_index;

    /*
     * Hold back only an index that is not on the status page yet. Withdrawing a published index
     * would make this node stop being ready whenever a new member connects.
     */
    if (index != node->status_writer.status.catch_up_index && awaits_registration(node)) {
        return READ_QUEUE_UNKNOWN;
    }
    return index;
}

/*
 * Returns true if this node cannot apply the log up to `index`, because its disk is too full to
 * store the missing entries. Reads that need `index` are then rejected, so that the client can try
 * another node.
 */
static bool is_out_of_reach(const struct raftd_node *node, raft_index index)
{
    return disk_pressure_local_level(&node->disk) == MS_LOG_SPACE_FULL &&
           index > log_client_stable_index(&node->log);
}

void raftd_node_publish(struct raftd_node *node)
{
    const bool is_full = node->log.space_level || node->disk.quorum_level != MS_LOG_SPACE_OK;
    /*
     * A full disk also stops storaged from acknowledging log writes. Do not report that as a
     * stalled disk.
     */
    const bool is_stalled = node->health.log_stalled && node->log.space_level != MS_LOG_SPACE_FULL;
    const raft_index cluster_commit = health_cluster_commit(&node->health);
    const struct status_writer_inputs inputs = {
        .log_first_index = node->log_first_index,
        .durable_index = log_client_stable_index(&node->log),
        .conf_applied = node->apply.applied >= node->membership.index,
        .is_member =
            node->was_member && !node->may_be_predecessor && !node->admission.bootstrapping,
        .log_full = is_full,
        .log_stalled = is_stalled,
        .quorum_stalled = node->health.quorum_stalled && !is_full,
        .log_corrupt =
            node->basic.is_repairing && (node->basic.lead == 0 || node->loss.end.index != 0),
        .removed = node->removed_at.ns != 0,
        .cluster_version = node->version.current,
        .max_cluster_version = cluster_version_allowed(&node->version),
        .lags_without_space = is_out_of_reach(node, cluster_commit),
        .cluster_commit = cluster_commit,
        .catch_up_index = catch_up_index(node),
        .leaderless_since = node->election.leaderless_since,
        .lease_end = node->lease.end};

    raftd_node_report_health(node, &inputs);
    status_writer_update(&node->status_writer, &node->basic, &inputs);
}

static void log_role(struct raftd_node *node, const struct raft_soft_state *soft)
{
    const struct raft_basic_status *basic = &node->basic;

    if (soft->state == RAFT_STATE_LEADER) {
        ms_log(MS_LOG_INFO, "became leader", MS_F_U64("term", basic->term),
               MS_F_U64("commit", basic->commit));
    } else if (soft->lead != 0) {
        ms_log(MS_LOG_INFO, "following a leader", MS_F_U64("leader", soft->lead),
               MS_F_U64("term", basic->term), MS_F_U64("commit", basic->commit));
    } else {
        ms_log(node->election.known_lead != 0 ? MS_LOG_INFO : MS_LOG_DEBUG, "no leader",
               MS_F_STR("state", raft_state_name(soft->state)), MS_F_U64("term", basic->term));
    }
}

/*
 * Resets the apply client, entry store, log reader and membership so that they continue after the
 * snapshot.
 */
static void reset_to_snapshot(struct raftd_node *node, const struct raft_snapshot *snapshot)
{
    ms_log(MS_LOG_INFO, "installing snapshot", MS_F_U64("index", snapshot->index),
           MS_F_U64("term", snapshot->term));
    apply_client_replace(&node->apply, snapshot->index);
    entry_store_reset(&node->store, snapshot->index, snapshot->term);
    log_reader_reset(&node->reader);
    node->log_first_index = snapshot->index + 1;
    raftd_node_restore_conf(node, snapshot);
}

static int append(struct raftd_node *node, struct raft_message *message)
{
    int rc;

    if (message->snapshot != NULL) {
        reset_to_snapshot(node, message->snapshot);
    }
    if (message->snapshot != NULL || message->entries.count > 0) {
        admission_set_bootstrapping(&node->admission, false);
    }
    rc = entry_store_append(&node->store, message->entries.entries, message->entries.count);
    return rc != MS_OK ? rc : log_client_append(&node->log, message, node->now);
}

/*
 * Queues all MsgStorageAppend messages of a Ready. Call this function before publishing the commit
 * index on the status page. The messages may overwrite entries on disk, and raftd learns that only
 * when it queues them. Publishing first could mark the old entries as committed.
 */
static void route_appends(struct raftd_node *node, const struct raft_ready *ready)
{
    for (size_t i = 0; i < ready->message_count; i++) {
        if (ready->messages[i].type == RAFT_MSG_STORAGE_APPEND &&
            append(node, &ready->messages[i]) != MS_OK) {
            (void)raftd_node_fail(node, MS_ENOMEM, "cannot queue a log write from the raft core");
        }
    }
}

static void route(struct raftd_node *node, struct raft_message *message)
{
    int rc = MS_OK;

    if (message->to == RAFT_NONE || node->failure.status != MS_OK) {
        /*
         * Nothing to route: either route_appends() has already consumed the message, or the node
         * has failed.
         */
        return;
    }
    if (message->type == RAFT_MSG_STORAGE_APPLY) {
        node->apply.now = node->now;
        rc = apply_client_apply(&node->apply, message);
    } else {
        raftd_node_send_message(node, message);
    }
    if (rc != MS_OK) {
        (void)raftd_node_fail(node, rc, "cannot queue committed entries for the state machine");
    }
}

static void handle_read_state(struct raftd_node *node, const struct raft_read_state *state)
{
    uint32_t reason = 0;

    health_record_commit(&node->health, state->index);
    if (is_out_of_reach(node, state->index)) {
        reason = MS_REJECTED_NO_SPACE;
    } else if (!health_check_read_index(&node->health, state->index, node->apply.applied)) {
        reason = MS_REJECTED_NO_LEADER;
    }
    if (!read_lease_handle_read_state(&node->lease, state)) {
        read_queue_complete(&node->reads, state, reason, &node->api);
    }
}

/* Retries the requests that might have been lost when the leader or the term changed. */
static void leader_changed(struct raftd_node *node)
{
    read_queue_retry(&node->reads);
    read_queue_reset_local(&node->reads);
    if (node->basic.lead == 0) {
        return;
    }
    health_leader_changed(&node->health);
    read_queue_add_local(&node->reads);
    if (node->proposals_at_risk) {
        raftd_node_send_proposals_lost(node);
    }
}

static void do_one_ready(struct raftd_node *node)
{
    struct raft_ready ready;
    int rc = raft_ready(node->raft, &ready);

    if (rc != MS_OK) {
        (void)raftd_node_fail(node, rc, "cannot get the next Ready from the raft core: %s",
                              ms_status_text(rc));
        return;
    }
    raft_basic_status(node->raft, &node->basic);
    if (ready.has_soft_state) {
        log_role(node, &ready.soft_state);
    }
    election_events_update(&node->election_events, node->now);
    if (election_track_leader(&node->election, node->now)) {
        leader_changed(node);
    }
    for (size_t i = 0; i < ready.read_state_count; i++) {
        handle_read_state(node, &ready.read_states[i]);
    }
    read_lease_update(&node->lease, &node->basic);
    route_appends(node, &ready);
    raftd_node_publish(node);
    for (size_t i = 0; i < ready.message_count; i++) {
        route(node, &ready.messages[i]);
    }
    raft_ready_release(node->raft, &ready);
}

void raftd_node_do_ready(struct raftd_node *node)
{
    raft_basic_status(node->raft, &node->basic);
    election_defer_to_candidate(&node->election, node->log.backlog > 0, node->now);
    if (election_should_campaign(&node->election, &node->store, node->now)) {
        (void)raftd_node_check(node, raft_campaign(node->raft), "failed to start a campaign");
    }
    while (node->failure.status == MS_OK && raft_has_ready(node->raft)) {
        do_one_ready(node);
    }
    if (ms_log_loss_is_pending(&node->loss) && !node->basic.is_repairing) {
        node->loss = (struct ms_log_loss){0};
        (void)raftd_node_check(node, log_client_end_repair(&node->log, node->now),
                               "cannot queue the end of the log's repair");
    }
}

/* ---- into the core ---- */

/*
 * Delivers a response attached to a MsgStorageAppend or MsgStorageApply, either to the local core
 * or to a peer.
 */
static void deliver(struct raftd_node *node, struct raft_message *response)
{
    if (response->to == node->config.id) {
        (void)raftd_node_check_step(node, response, raft_step(node->raft, response));
    } else {
        raftd_node_send_message(node, response);
    }
}

/*
 * Delivers a MsgStorageAppendResp to the core, or delays it while a snapshot is being installed.
 *
 * The delay keeps the acknowledgments in order. A snapshot is acknowledged only after it is
 * applied. Without the delay, a later log write could be acknowledged first. On receiving the
 * snapshot's acknowledgment afterwards, the core would wrongly conclude that the log ends at the
 * snapshot's index.
 *
 * Only the latest delayed response is kept, because it also acknowledges all earlier writes.
 */
static void deliver_in_order(struct raftd_node *node, struct raft_message *response)
{
    if (node->installing == 0) {
        deliver(node, response);
    } else if (response->index != 0) {
        raft_message_release(&node->alloc, &node->held_response);
        raft_message_take(&node->held_response, response);
    }
}

void raftd_node_written(struct raftd_node *node, struct raft_message *message)
{
    for (size_t i = 0; i < message->response_count; i++) {
        struct raft_message *response = &message->responses[i];

        if (response->type != RAFT_MSG_STORAGE_APPEND_RESP) {
            deliver(node, response);
        } else if (message->snapshot == NULL) {
            deliver_in_order(node, response);
        }
    }
    if (message->snapshot == NULL) {
        return;
    }
    node->installing++;
    if (apply_client_apply(&node->apply, message) != MS_OK) {
        (void)raftd_node_fail(node, MS_ENOMEM, "cannot queue a snapshot for the state machine");
    }
}

static void snapshot_applied(struct raftd_node *node, const struct raft_message *message)
{
    const struct raft_snapshot *snapshot = message->snapshot;

    for (size_t i = 0; i < message->response_count; i++) {
        if (message->responses[i].type == RAFT_MSG_STORAGE_APPEND_RESP) {
            deliver(node, &message->responses[i]);
        }
    }
    assert(node->installing > 0);
    node->installing--;
    if (node->installing == 0 && node->held_response.index != 0) {
        deliver(node, &node->held_response);
        raft_message_release(&node->alloc, &node->held_response);
    }
    member_service_restored(node->members, snapshot->index, snapshot->term);
    ms_log(MS_LOG_INFO, "snapshot installed", MS_F_U64("index", snapshot->index),
           MS_F_U64("term", snapshot->term));
}

void raftd_node_applied(void *ctx, const struct raft_message *message)
{
    struct raftd_node *node = ctx;
    const struct raft_entry *last;

    if (message->snapshot != NULL) {
        snapshot_applied(node, message);
        return;
    }
    last = &message->entries.entries[message->entries.count - 1];
    entry_store_applied(&node->store, last->index);
    for (size_t i = 0; i < message->response_count; i++) {
        deliver(node, &message->responses[i]);
    }
    member_service_applied(node->members, last->index, last->term);
}
