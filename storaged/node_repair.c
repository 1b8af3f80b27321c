/*
 * Repairs a member whose state has diverged from the majority. The repair ends with a restart that
 * rebuilds the state from the leader's snapshot. This file covers the steps before that restart;
 * recovery/quarantine.h lists all steps.
 *
 * During the repair, the member is in quarantine and serves no clients. It still takes part in
 * Raft, because its log is intact and a quorum may need its vote. It also keeps applying entries,
 * so that raftd can keep accepting new ones.
 *
 * The member writes no snapshots and does not compact its log, because the rebuild needs the log
 * entries that follow the leader's snapshot.
 */
#include <inttypes.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/clock.h"
#include "common/base/log.h"
#include "common/node/event.h"
#include "storaged/apply/state_check.h"
#include "storaged/disk/node_dirs.h"
#include "storaged/node_private.h"
#include "storaged/recovery/placeholder.h"

/* ---- keeping the diverged state ---- */

static void keep_state(void *ctx)
{
    struct node_repair *repair = ctx;

    repair->status = quarantine_discard_kept(&repair->config, &repair->err);
    if (repair->status != MS_OK || repair->needs_no_copy) {
        return;
    }
    if (repair->corrupt_file.index != 0) {
        repair->status = quarantine_keep_file(&repair->config, &repair->corrupt_file, &repair->err);
    } else {
        repair->status =
            quarantine_keep_state(&repair->config, repair->engine, repair->snapshot,
                                  repair->state_bytes, &repair->thread.cancel, &repair->err);
    }
}

static void store_quarantine(struct store_node *node)
{
    struct ms_err err = {.status = MS_OK};

    if (quarantine_store(node->options.config, &node->parts.quarantine, &err) != MS_OK) {
        /*
         * Continue although the quarantine was not saved to disk. This process still enforces the
         * quarantine, so the diverged member serves no clients. A restart would lift the quarantine
         * until the next state check detects the divergence again.
         */
        ms_log_err(MS_LOG_ERROR, "cannot record the quarantine", &err);
    }
}

/*
 * Ends the repair step that saves a copy of the diverged state for the operator. The step counts as
 * finished even if it failed. The repair does not need the copy, because the majority has the
 * correct data.
 */
static void end_keeping(struct store_node *node)
{
    if (node->repair.status != MS_OK) {
        ms_log_err(MS_LOG_WARN, "cannot save a copy of the diverged state", &node->repair.err);
    }
    if (node->parts.quarantine.is_active) {
        node->parts.quarantine.is_state_kept = true;
        store_quarantine(node);
    }
}

static void start_keeping(struct store_node *node)
{
    struct node_repair *repair = &node->repair;
    struct engine_stats stats;

    engine_stats(node->parts.engine, &stats);
    repair->config = *node->options.config;
    repair->engine = node->parts.engine;
    repair->state_bytes = stats.used_bytes;
    if (!node->parts.quarantine.has_placeholder ||
        snapshot_files_get(node->parts.files, 0, &repair->corrupt_file) != MS_OK) {
        repair->corrupt_file.index = 0;
    }
    /* A database is moved later, and a placeholder is not worth saving. */
    repair->needs_no_copy =
        (node->parts.quarantine.is_active && engine_is_on_disk(repair->engine)) ||
        (node->parts.quarantine.has_placeholder && repair->corrupt_file.index == 0);
    repair->status = engine_snapshot_begin(repair->engine, &repair->snapshot, &repair->err);
    if (repair->status == MS_OK) {
        ms_work_thread_start(&repair->thread);
    } else {
        end_keeping(node);
    }
}

void node_repair_keep_disputed(struct store_node *node)
{
    const struct state_check *check = apply_state_check(node->parts.apply);
    const raft_index applied = applier_meta(node->applier)->applied;

    if ((check->latest.disputed || check->decision.has_conflict) &&
        !node->parts.quarantine.is_active && !node->repair.thread.busy &&
        node->repair.kept_index != applied) {
        ms_log_plain(
            MS_LOG_WARN,
            "the members disagree on the correct state, and the leader's snapshot is "
            "about to replace this member's state; saving a copy of the old state in " NODE_DIR_DIVERGED);
        node->repair.kept_index = applied;
        start_keeping(node);
    }
}

void node_repair_collect(struct store_node *node)
{
    if (ms_work_thread_collect(&node->repair.thread)) {
        engine_snapshot_end(node->repair.engine, node->repair.snapshot);
        end_keeping(node);
    }
}

/* ---- the leader's snapshot ---- */

/*
 * Makes the repair wait until the leader sends a snapshot whose index is above this member's
 * applied index. A snapshot with a lower index could be mistaken for one of this member's own
 * snapshots.
 *
 * The leader can create such a snapshot only after its log has grown, which may never happen in an
 * idle cluster. This function therefore requests a state check, which adds a log entry.
 */
static void require_newer_snapshot(struct store_node *node)
{
    node->repair.min_index = applier_meta(node->applier)->applied + 1;
    node->check.is_wanted = true;
}

static void record_quarantine(const struct store_node *node, const char *why)
{
    const struct ms_node_event event = {.kind = MS_EVENT_QUARANTINE,
                                        .severity = MS_EVENT_ERROR,
                                        .cause = "quarantined",
                                        .member = node->options.config->id};

    ms_event_record(&event,
                    "member %ju is in quarantine and serves no clients until it is repaired: %s",
                    (uintmax_t)event.member, why);
}

void node_repair_begin(struct store_node *node)
{
    node->parts.quarantine.is_active = true;
    record_quarantine(node, "its state differs from that of the majority");
    node->parts.quarantine.is_state_kept = false;
    store_quarantine(node);
    require_newer_snapshot(node);
}

bool node_repair_begin_unreadable(struct store_node *node, const struct ms_err *err)
{
    placeholder_save_summary(node->options.config, node->parts.engine);
    return placeholder_begin(node->options.config, node->parts.store, node->parts.files,
                             &node->parts.quarantine, err);
}

/*
 * Restarts storaged to repair corruption that was found while writing a snapshot.
 *
 * The memory engine's state is rebuilt from the last snapshot and the log. An on-disk engine's
 * state cannot always be repaired (see placeholder_begin()). In that case, storaged keeps running
 * and serves what it can still read.
 */
static int restart_if_corrupt(struct store_node *node, struct ms_err *err)
{
    struct ms_err cause;

    if (!checkpointer_take_corruption(node->checkpointer, &cause) ||
        (engine_is_on_disk(node->parts.engine) && !node_repair_begin_unreadable(node, &cause))) {
        return MS_OK;
    }
    return node_fail(node, MS_EXIT_INTERNAL,
                     ms_err_set(err, MS_ECORRUPT, 0,
                                "found corruption while writing a snapshot; restarting to rebuild "
                                "the state: %s",
                                cause.text));
}

/*
 * Records which snapshot from the leader will repair this member's diverged state, and makes
 * storaged exit. The record is kept in the quarantine file (recovery/quarantine.h). The next
 * storaged process installs the snapshot.
 */
static int restart_from(struct store_node *node, const struct snapshot_file *file,
                        struct ms_err *err)
{
    struct quarantine next = node->parts.quarantine;
    struct ms_err cause = {.status = MS_OK};

    if (!quarantine_fits_log(node->parts.store, file->index, file->term) ||
        !received_files_claim(node->parts.received, file->index, file->term)) {
        require_newer_snapshot(node);
        return MS_OK;
    }
    next.index = file->index;
    next.term = file->term;
    if (quarantine_store(node->options.config, &next, &cause) != MS_OK) {
        ms_log_err(MS_LOG_ERROR,
                   "cannot record which snapshot will replace this member's diverged state",
                   &cause);
        require_newer_snapshot(node);
        return MS_OK;
    }
    /*
     * The apids still have the diverged state open for reading. They close it if storaged crashes,
     * so exit with a code that the supervisor treats as a crash.
     */
    return node_fail(node, MS_EXIT_INTERNAL,
                     ms_err_set(err, MS_ECORRUPT, 0,
                                "restarting to replace the diverged state with the leader's "
                                "snapshot at index %" PRIu64,
                                file->index));
}

/* ---- telling the other components ---- */

/*
 * Returns true if this member's state is known to be wrong. Such a member must not send snapshots.
 *
 * A member with a CORRUPT alarm may still send snapshots if it has already been repaired, or if the
 * last comparison of state hashes (state check) was inconclusive. Forbidding that could leave the
 * alarm set forever: only another state check clears the alarm, and a lagging member may need a
 * snapshot before it can take part in that check.
 *
 * The snapshot cannot bias that check, because the hash of a member that has just received a
 * snapshot does not count as evidence (see apply/state_check.h).
 */
static bool is_wrong(const struct store_node *node)
{
    const struct quarantine *quarantine = &node->parts.quarantine;

    return quarantine->is_active ||
           (!quarantine->is_copy &&
            state_check_has_alarm(apply_state_check(node->parts.apply), node->options.config->id));
}

/*
 * Sends STATE_STATUS to raftd when the status changes. While any member has diverged, the message
 * is also repeated periodically, because raftd may have restarted and lost the status.
 */
static void notify_raftd(struct store_node *node, raft_index wanted_index, struct ms_instant now)
{
    const struct state_check *check = apply_state_check(node->parts.apply);
    const struct ms_check *latest = &check->latest;
    struct ms_state_status status = {.repair_index = wanted_index,
                                     .is_quarantined = is_wrong(node)};
    struct node_repair *repair = &node->repair;
    node_id diverged[MS_STATUS_MEMBERS_MAX];

    for (size_t i = 0; i < latest->count; i++) {
        if (state_check_is_suspect(check, latest->members[i].id)) {
            diverged[status.diverged_count++] = latest->members[i].id;
        }
    }
    if (memcmp(&status, &repair->sent, sizeof(status)) == 0 &&
        ((status.is_quarantined == 0 && status.diverged_count == 0) ||
         ms_clock_elapsed_ms(repair->sent_at, now) < node->options.config->heartbeat_interval_ms)) {
        return;
    }
    if (applier_send(node->applier, MS_IPC_STATE_STATUS, &status, diverged,
                     status.diverged_count * sizeof(diverged[0]))) {
        repair->sent = status;
        repair->sent_at = now;
    }
}

static void enforce(struct store_node *node)
{
    const bool is_quarantined = node->parts.quarantine.is_active;
    const bool is_rolled_back = applier_meta(node->applier)->applied < node->repair.serves_from;
    struct ms_err err;

    snapshot_outgoing_forbid(node->out, is_wrong(node));
    if (node->options.metrics != NULL) {
        ms_metrics_set(node->options.metrics, MS_METRIC_STATE_QUARANTINED, is_quarantined);
    }
    node->api.halt = is_quarantined   ? MS_OUTAGE_CORRUPT
                     : is_rolled_back ? MS_OUTAGE_LOG_CORRUPT
                                      : MS_OUTAGE_NONE;
    node->api.withholds_auth = is_rolled_back || node->parts.quarantine.has_placeholder;
    if (is_quarantined) {
        (void)checkpointer_pause(node->checkpointer);
        (void)ms_err_set(&err, MS_EUNAVAILABLE, 0,
                         "this member's state has diverged; take the backup from another member");
        snapshot_requests_fail(&node->snapshot_requests, UINT64_MAX, &err);
    } else if (is_rolled_back) {
        (void)ms_err_set(&err, MS_EUNAVAILABLE, 0,
                         "this member's Raft log has lost entries; use another member, or stop the "
                         "node and run `metastorectl restore --salvage`");
        snapshot_requests_fail(&node->snapshot_requests, UINT64_MAX, &err);
    }
}

void node_repair_on_log_repaired(struct store_node *node)
{
    struct log_state state;

    log_store_state(node->parts.store, &state);
    node->repair.serves_from = MIN(node->repair.serves_from, state.hard_state.commit);
}

int node_repair_run(struct store_node *node, struct ms_instant now, struct ms_err *err)
{
    const struct quarantine *quarantine = &node->parts.quarantine;
    struct node_repair *repair = &node->repair;
    raft_index wanted_index = 0;
    struct snapshot_file file;
    int rc = restart_if_corrupt(node, err);

    if (rc != MS_OK) {
        return rc;
    }
    enforce(node);
    if (!quarantine->is_active || repair->thread.busy) {
        /*
         * Nothing to do. Either no repair is in progress, or the background thread is still saving
         * this member's diverged state.
         */
    } else if (!quarantine->is_state_kept) {
        start_keeping(node);
    } else if (node_check_owes_alarm(node)) {
        /*
         * This member's CORRUPT alarm has not been raised yet. Do not repair the state until it has
         * been, so that the operator always learns of the divergence.
         */
    } else if (!snapshot_incoming_completed(node->in, &file) || file.index < repair->min_index) {
        wanted_index = repair->min_index;
    } else if (applier_meta(node->applier)->applied >= file.index) {
        return restart_from(node, &file, err);
    }
    notify_raftd(node, wanted_index, now);
    return MS_OK;
}

/* ---- lifecycle ---- */

int node_repair_init(struct store_node *node, struct ms_err *err)
{
    if (node->parts.quarantine.is_active) {
        ms_log_plain(MS_LOG_ERROR, "this member's state has diverged; it does not serve until it "
                                   "has been rebuilt from the leader's snapshot");
        record_quarantine(node, "storaged started with a diverged or corrupt state");
        require_newer_snapshot(node);
    }
    node->repair.serves_from = node->parts.mark.record.loss.end.index != 0 ? UINT64_MAX : 0;
    enforce(node);
    return ms_work_thread_init(&node->repair.thread, keep_state, &node->repair, err);
}

void node_repair_fini(struct store_node *node)
{
    ms_work_thread_fini(&node->repair.thread);
    if (node->repair.thread.busy) {
        engine_snapshot_end(node->repair.engine, node->repair.snapshot);
    }
}
