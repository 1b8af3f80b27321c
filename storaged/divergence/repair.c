#include "storaged/divergence/repair.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/clock.h"
#include "common/base/log.h"
#include "common/node/event.h"
#include "common/os/work_thread.h"
#include "common/status/member_names.h"
#include "storaged/disk/node_dirs.h"
#include "storaged/divergence/placeholder.h"
#include "storaged/state_machine/state_check.h"

struct repair {
    struct repair_options options;
    /*
     * Background thread that saves the diverged state for the operator. While busy, the thread owns
     * the fields from `config` to `err`.
     */
    struct ms_work_thread thread;
    struct ms_config config;
    struct engine *engine;
    struct engine_snapshot *snapshot;
    uint64_t state_bytes;
    bool needs_no_copy; /* true if no copy of the diverged state must be written */
    /*
     * The corrupt snapshot file to save for the operator. It is set if an empty state
     * (divergence/placeholder.h) stands in for the corrupt state during a repair.
     * corrupt_file.index is 0 if there is no such file.
     */
    struct snapshot_file corrupt_file;
    int status;
    struct ms_err err;

    bool holds_snapshot; /* true while a received snapshot waits until the state is saved */
    /* a snapshot from the leader must have at least this log index to be used for the repair */
    raft_index min_index;
    /*
     * A log that has lost entries takes the state back in time, including its users. Clients are
     * served again once this index is applied. It is UINT64_MAX until a leader has repaired the
     * log.
     */
    raft_index serves_from;
    struct ms_state_status sent; /* the last STATE_STATUS message that was sent to raftd */
    struct ms_instant sent_at;
};

/* ---- keeping the diverged state ---- */

static void keep_state(void *ctx)
{
    struct repair *repair = ctx;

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

static void store_quarantine(struct repair *repair)
{
    struct ms_err err = {.status = MS_OK};

    if (quarantine_store(repair->options.config, repair->options.quarantine, &err) != MS_OK) {
        /*
         * Continue although the quarantine was not saved to disk. This process still enforces the
         * quarantine, so the diverged member serves no clients. A restart would lift the quarantine
         * until the next state check detects the divergence again.
         */
        ms_log_err(MS_LOG_ERROR, "cannot record the quarantine", &err);
    }
}

/* Lets raftd install the received snapshot. */
static void release_snapshot(struct repair *repair)
{
    repair->holds_snapshot = false;
    checker_mark_copy(repair->options.checker);
    snapshot_incoming_hold(repair->options.in, false);
}

/*
 * Ends the repair step that saves a copy of the diverged state for the operator. The step counts as
 * finished even if it failed. The repair does not need the copy, because the majority has the
 * correct data.
 */
static void end_keeping(struct repair *repair)
{
    if (repair->status != MS_OK) {
        ms_log_err(MS_LOG_WARN, "cannot save a copy of the diverged state", &repair->err);
    }
    if (repair->options.quarantine->is_active) {
        repair->options.quarantine->is_state_kept = true;
        store_quarantine(repair);
    }
    if (repair->holds_snapshot) {
        release_snapshot(repair);
    }
}

static void start_keeping(struct repair *repair)
{
    struct engine_stats stats;

    repair->config = *repair->options.config;
    repair->engine = applier_engine(repair->options.applier);
    engine_stats(repair->engine, &stats);
    repair->state_bytes = stats.used_bytes;
    if (!repair->options.quarantine->has_placeholder ||
        snapshot_files_get(repair->options.files, 0, &repair->corrupt_file) != MS_OK) {
        repair->corrupt_file.index = 0;
    }
    /* A database is moved later, and a placeholder is not worth saving. */
    repair->needs_no_copy =
        (repair->options.quarantine->is_active && engine_is_on_disk(repair->engine)) ||
        (repair->options.quarantine->has_placeholder && repair->corrupt_file.index == 0);
    repair->status = engine_snapshot_begin(repair->engine, &repair->snapshot, &repair->err);
    if (repair->status == MS_OK) {
        ms_work_thread_start(&repair->thread);
    } else {
        end_keeping(repair);
    }
}

void repair_on_snapshot_received(struct repair *repair)
{
    const struct state_check *check =
        apply_state_check(applier_state_machine(repair->options.applier));
    const struct quarantine *quarantine = repair->options.quarantine;

    /* A copy of another member's state must not displace the saved state that it has replaced. */
    if (!(check->latest.disputed || check->decision.has_conflict) || quarantine->is_active ||
        quarantine->is_copy) {
        release_snapshot(repair);
        return;
    }
    /* Once raftd has reset the log to the snapshot, a restart would discard the state. */
    repair->holds_snapshot = true;
    snapshot_incoming_hold(repair->options.in, true);
    if (!repair->thread.busy) {
        ms_log_plain(
            MS_LOG_WARN,
            "the members disagree on the correct state, and the leader's snapshot is "
            "about to replace this member's state; saving a copy of the old state in " NODE_DIR_DIVERGED);
        start_keeping(repair);
    }
}

bool repair_uses_engine(const struct repair *repair)
{
    return repair->thread.busy;
}

void repair_collect(struct repair *repair)
{
    if (ms_work_thread_collect(&repair->thread)) {
        engine_snapshot_end(repair->engine, repair->snapshot);
        end_keeping(repair);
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
static void require_newer_snapshot(struct repair *repair)
{
    repair->min_index = applier_meta(repair->options.applier)->applied + 1;
    received_state_forbid(repair->options.received_state);
    checker_request(repair->options.checker);
}

static void record_quarantine(const struct repair *repair, const char *why)
{
    const struct ms_node_event event = {.kind = MS_EVENT_QUARANTINE,
                                        .severity = MS_EVENT_ERROR,
                                        .cause = "quarantined",
                                        .member = repair->options.config->id};

    ms_event_record(&event,
                    "member %s is in quarantine and serves no clients until it is repaired: %s",
                    MS_MEMBER(event.member), why);
}

void repair_begin(struct repair *repair)
{
    repair->options.quarantine->is_active = true;
    record_quarantine(repair, "its state differs from that of the majority");
    repair->options.quarantine->is_state_kept = false;
    store_quarantine(repair);
    require_newer_snapshot(repair);
}

bool repair_begin_unreadable(struct repair *repair, const struct ms_err *err)
{
    repair->options.quarantine->is_unread = false; /* The next storaged needs the new record. */
    placeholder_save_summary(repair->options.config, applier_engine(repair->options.applier));
    return placeholder_begin(repair->options.config, repair->options.store, repair->options.files,
                             repair->options.quarantine, err);
}

/*
 * Records which snapshot from the leader will repair this member's diverged state, and makes
 * storaged exit. The record is kept in the quarantine file (divergence/quarantine.h). The next
 * storaged process installs the snapshot.
 */
static int restart_from(struct repair *repair, const struct snapshot_file *file, struct ms_err *err)
{
    struct quarantine next = *repair->options.quarantine;
    struct ms_err cause = {.status = MS_OK};

    if (!quarantine_fits_log(repair->options.store, file->index, file->term) ||
        !received_files_claim(repair->options.received, file->index, file->term)) {
        require_newer_snapshot(repair);
        return MS_OK;
    }
    next.index = file->index;
    next.term = file->term;
    if (quarantine_store(repair->options.config, &next, &cause) != MS_OK) {
        ms_log_err(MS_LOG_ERROR,
                   "cannot record which snapshot will replace this member's diverged state",
                   &cause);
        require_newer_snapshot(repair);
        return MS_OK;
    }
    return ms_err_set(err, MS_ECORRUPT, 0,
                      "restarting to replace the diverged state with the leader's "
                      "snapshot at index %" PRIu64,
                      file->index);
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
 * snapshot does not count as evidence (see state_machine/state_check.h).
 */
static bool is_wrong(const struct repair *repair)
{
    const struct quarantine *quarantine = repair->options.quarantine;

    return quarantine->is_active ||
           (!quarantine->is_copy &&
            state_check_has_alarm(apply_state_check(applier_state_machine(repair->options.applier)),
                                  repair->options.config->id));
}

/*
 * Sends STATE_STATUS to raftd when the status changes. While any member has diverged, the message
 * is also repeated periodically, because raftd may have restarted and lost the status.
 */
static void notify_raftd(struct repair *repair, raft_index wanted_index, struct ms_instant now)
{
    const struct state_check *check =
        apply_state_check(applier_state_machine(repair->options.applier));
    const struct ms_check *latest = &check->latest;
    struct ms_state_status status = {.repair_index = wanted_index,
                                     .is_quarantined = is_wrong(repair)};
    node_id diverged[MS_STATUS_MEMBERS_MAX];

    for (size_t i = 0; i < latest->count; i++) {
        if (state_check_is_suspect(check, latest->members[i].id)) {
            diverged[status.diverged_count++] = latest->members[i].id;
        }
    }
    if (memcmp(&status, &repair->sent, sizeof(status)) == 0 &&
        ((status.is_quarantined == 0 && status.diverged_count == 0) ||
         ms_clock_elapsed_ms(repair->sent_at, now) <
             repair->options.config->heartbeat_interval_ms)) {
        return;
    }
    if (applier_send(repair->options.applier, MS_IPC_STATE_STATUS, &status, diverged,
                     status.diverged_count * sizeof(diverged[0]))) {
        repair->sent = status;
        repair->sent_at = now;
    }
}

struct repair_restrictions repair_restrictions(const struct repair *repair)
{
    const struct quarantine *quarantine = repair->options.quarantine;
    const bool is_rolled_back =
        applier_meta(repair->options.applier)->applied < repair->serves_from;

    return (struct repair_restrictions){
        .outage = quarantine->is_active ? MS_OUTAGE_CORRUPT
                  : is_rolled_back      ? MS_OUTAGE_LOG_CORRUPT
                                        : MS_OUTAGE_NONE,
        .withholds_auth = is_rolled_back || quarantine->has_placeholder,
        .withholds_snapshots = is_wrong(repair),
    };
}

void repair_on_log_repaired(struct repair *repair)
{
    struct log_state state;

    log_store_state(repair->options.store, &state);
    repair->serves_from = MIN(repair->serves_from, state.hard_state.commit);
}

int repair_run(struct repair *repair, struct ms_instant now, struct ms_err *err)
{
    const struct quarantine *quarantine = repair->options.quarantine;
    raft_index wanted_index = 0;
    struct snapshot_file file;

    if (!quarantine->is_active || repair->thread.busy) {
        /*
         * Nothing to do. Either no repair is in progress, or the background thread is still saving
         * this member's diverged state.
         */
    } else if (!quarantine->is_state_kept) {
        start_keeping(repair);
    } else if (checker_owes_alarm(repair->options.checker)) {
        /*
         * This member's CORRUPT alarm has not been raised yet. Do not repair the state until it has
         * been, so that the operator always learns of the divergence.
         */
    } else if (!snapshot_incoming_completed(repair->options.in, &file) ||
               file.index < repair->min_index) {
        wanted_index = repair->min_index;
    } else if (applier_meta(repair->options.applier)->applied >= file.index) {
        return restart_from(repair, &file, err);
    }
    notify_raftd(repair, wanted_index, now);
    return MS_OK;
}

/* ---- lifecycle ---- */

int repair_create(const struct repair_options *options, struct repair **out, struct ms_err *err)
{
    struct repair *repair = calloc(1, sizeof(*repair));
    int rc;

    if (repair == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "out of memory preparing state repairs");
    }
    repair->options = *options;
    if (options->quarantine->is_active) {
        ms_log_plain(MS_LOG_ERROR, "this member's state has diverged; it does not serve until it "
                                   "has been rebuilt from the leader's snapshot");
        record_quarantine(repair, "storaged started with a diverged or corrupt state");
        require_newer_snapshot(repair);
    }
    repair->serves_from = options->has_lost_entries ? UINT64_MAX : 0;
    rc = ms_work_thread_init_normal_priority(&repair->thread, keep_state, repair, err);
    if (rc != MS_OK) {
        free(repair);
        return rc;
    }
    *out = repair;
    return MS_OK;
}

void repair_destroy(struct repair *repair)
{
    if (repair == NULL) {
        return;
    }
    ms_work_thread_fini(&repair->thread);
    if (repair->thread.busy) {
        engine_snapshot_end(repair->engine, repair->snapshot);
    }
    free(repair);
}

int repair_fd(const struct repair *repair)
{
    return repair->thread.done_fd;
}
