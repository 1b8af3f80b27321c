#include "storaged/space/reclaimer.h"

#include <stdlib.h>
#include <sys/param.h>

#include "common/base/log.h"
#include "storaged/divergence/placeholder.h"
#include "storaged/space/disk_budget.h"
#include "storaged/space/history_compactor.h"

/* Limits on the log that is kept for the archive: a size, and a part of the free disk space. */
#define ARCHIVE_HOLD_BYTES_MAX (UINT64_C(1) << 30)
#define ARCHIVE_HOLD_SHARE     8

struct reclaimer {
    struct reclaimer_options options;
    struct snapshot_job *job;
    struct space_progress done;
    /* true if the newest snapshot was just written and needs no verification */
    bool newest_is_fresh;
    /* total bytes applied (applier_bytes()) when the snapshot in progress was started */
    uint64_t bytes_at_start;
    struct disk_budget budget;
    struct ms_instant not_before; /* earliest time to retry a failed snapshot */
    /* the index that the engine must flush before a follower's checkpoint is created, or 0 */
    raft_index checkpoint_index;
    struct history_compactor history;
    /* the log compaction that waits for the archive; compact_index is 0 if there is none */
    struct log_thread_snapshot_done deferred;
    struct ms_err corruption; /* see reclaimer_take_corruption(); status is MS_OK if none */
    bool paused;              /* true while a received snapshot is being installed */
};

/* Returns the last entry that the archive does not need. A full disk overrides the archive. */
static raft_index archive_hold(const struct reclaimer *reclaimer)
{
    const struct disk_budget *budget = &reclaimer->budget;

    return reclaimer->done.log_full || (budget->is_on_disk && budget->input.engine.memory_full)
               ? UINT64_MAX
               : ms_status_get_hold(&reclaimer->options.page->supervisor.archive_hold);
}

/* Passes a request to the log thread. Defers the removal of the entries that are not archived. */
static void submit_compaction(struct reclaimer *reclaimer, struct log_thread_snapshot_done request)
{
    const struct reclaimer_options *options = &reclaimer->options;
    const raft_index hold = archive_hold(reclaimer);

    reclaimer->deferred.compact_index = 0;
    if (hold < request.compact_index &&
        log_store_disk_bytes(options->store, hold) <=
            MIN(ARCHIVE_HOLD_BYTES_MAX,
                snapshot_files_free_bytes(options->files) / ARCHIVE_HOLD_SHARE)) {
        reclaimer->deferred = request;
        request.compact_index = hold;
    }
    log_thread_snapshot_done(options->log, &request);
}

/*
 * Reports to the log thread that the state is durable up to `index`, and requests log compaction.
 */
static void request_log_compaction(struct reclaimer *reclaimer, raft_index index, raft_term term)
{
    raft_index sending_index =
        snapshot_outgoing_lowest_index(reclaimer->options.out, reclaimer->options.store);
    struct log_thread_snapshot_done request = {.snapshot_index = index, .snapshot_term = term};
    const struct space_limits limits = disk_budget_limits(&reclaimer->budget);
    const bool all = limits.compacts_fully;

    request.compact_index =
        all ? index
            : disk_budget_log_compact_index(&reclaimer->budget, index, limits.catch_up_bytes);
    /*
     * Do not compact the log beyond a snapshot that is still being sent to a follower. That
     * follower will need the entries after the snapshot.
     */
    if (sending_index != 0 && sending_index < request.compact_index && !all) {
        request.compact_index = sending_index;
    }
    if (request.compact_index > reclaimer->done.requested_compact_index) {
        reclaimer->done.requested_compact_index = request.compact_index;
    }
    /* An installation writes the summary of a newer state, on its own thread. */
    if (!reclaimer->paused) {
        placeholder_write_summary(reclaimer->options.config, reclaimer->options.engine);
    }
    submit_compaction(reclaimer, request);
}

/*
 * Asks the log thread to record the newest snapshot in the Raft log store, and to compact the log
 * up to that snapshot.
 */
static void compact_log_to_newest(struct reclaimer *reclaimer)
{
    request_log_compaction(reclaimer, reclaimer->done.newest.index, reclaimer->done.newest.term);
}

/* Finds the newest snapshot and checks whether the log is contiguous with it. */
static void refresh_newest(struct reclaimer *reclaimer)
{
    struct log_state state;

    log_store_state(reclaimer->options.store, &state);
    if (snapshot_files_get(reclaimer->options.files, 0, &reclaimer->done.newest) != MS_OK) {
        reclaimer->done.newest = (struct snapshot_file){0};
    }
    reclaimer->done.snapshot_missing = reclaimer->done.newest.index + 1 < state.first_index;
}

static void init_budget(struct reclaimer *reclaimer)
{
    const struct disk_budget_options options = {
        .config = reclaimer->options.config,
        .files = reclaimer->options.files,
        .engine = reclaimer->options.engine,
        .applier = reclaimer->options.applier,
        .progress = &reclaimer->done,
        .store = reclaimer->options.store,
    };

    disk_budget_init(&reclaimer->budget, &options);
}

int reclaimer_create(const struct reclaimer_options *options, struct reclaimer **out,
                     struct ms_err *err)
{
    struct reclaimer *reclaimer = calloc(1, sizeof(*reclaimer));
    struct log_state state;
    int rc;

    if (reclaimer == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "out of memory creating the checkpointer");
    }
    reclaimer->options = *options;
    reclaimer->history = (struct history_compactor){.config = options->config,
                                                    .page = options->page,
                                                    .budget = &reclaimer->budget,
                                                    .applier = options->applier,
                                                    .metrics = options->metrics};
    rc = snapshot_job_create(options->files, options->engine, &reclaimer->job, err);
    if (rc != MS_OK) {
        free(reclaimer);
        return rc;
    }
    log_store_state(options->store, &state);
    reclaimer->done.recorded_flush_index = state.snapshot_index;
    refresh_newest(reclaimer);
    init_budget(reclaimer);
    if (reclaimer->done.newest.index > state.snapshot_index &&
        reclaimer->done.newest.index <= state.last_index && !reclaimer->budget.is_on_disk) {
        compact_log_to_newest(reclaimer);
    }
    *out = reclaimer;
    return MS_OK;
}

void reclaimer_destroy(struct reclaimer *reclaimer)
{
    if (reclaimer != NULL) {
        snapshot_job_destroy(reclaimer->job);
        free(reclaimer);
    }
}

int reclaimer_fd(const struct reclaimer *reclaimer)
{
    return snapshot_job_fd(reclaimer->job);
}

/*
 * Handles a failed snapshot. Fails the backup requests that are waiting for a snapshot at or below
 * index `applied`, and records whether the state is corrupt.
 */
static void on_failure(struct reclaimer *reclaimer, raft_index applied, const struct ms_err *err)
{
    if (err->status == MS_ECORRUPT) {
        reclaimer->corruption = *err;
    }
    if (reclaimer->options.requests != NULL) {
        snapshot_requests_fail(reclaimer->options.requests, applied, err);
    }
}

/*
 * Starts writing a snapshot in the background. If `log` is not NULL, the snapshot is used only as a
 * backup, and it also contains the log entries that are not applied yet.
 */
static void start_snapshot(struct reclaimer *reclaimer, struct log_store *log,
                           struct ms_instant now)
{
    struct ms_err err = {.status = MS_OK};

    reclaimer->bytes_at_start = applier_bytes(reclaimer->options.applier);
    if (snapshot_job_start(reclaimer->job, log, &err) != MS_OK) {
        reclaimer->not_before = ms_clock_add_ms(now, RECLAIMER_RETRY_MS);
        ms_log_err(MS_LOG_WARN, "cannot start a snapshot", &err);
        on_failure(reclaimer, applier_meta(reclaimer->options.applier)->applied, &err);
        return;
    }
    /*
     * Report only regular snapshots to the disk budget. A snapshot that also includes log entries
     * (log is not NULL) serves only as a backup, and never leads to log compaction.
     */
    if (log == NULL) {
        disk_budget_snapshot_started(&reclaimer->budget);
    }
}

/*
 * Serves pending backup requests. Returns true if a request needs a new snapshot and that snapshot
 * can be started now.
 */
static bool backup_needs_snapshot(struct reclaimer *reclaimer, struct ms_instant now)
{
    const struct snapshot_file *newest = &reclaimer->done.newest;
    const bool is_fresh = reclaimer->newest_is_fresh;

    reclaimer->newest_is_fresh = false;
    if (reclaimer->options.requests == NULL) {
        return false;
    }
    /*
     * Verify the snapshot before using it as a backup, unless it was just written. Otherwise
     * corruption would go unnoticed until a restore.
     */
    if (!is_fresh && snapshot_requests_has_new(reclaimer->options.requests, newest->index) &&
        !snapshot_outgoing_ensure_verified(reclaimer->options.out, newest)) {
        return false;
    }
    return snapshot_requests_run(reclaimer->options.requests, reclaimer->options.files,
                                 &reclaimer->done.newest,
                                 applier_meta(reclaimer->options.applier)->applied, now) &&
           !reclaimer->paused;
}

/*
 * Returns true if a follower needs a new snapshot and writing that snapshot can start now. As a
 * side effect, rejects the request for the snapshot if no suitable snapshot can be written.
 */
static bool follower_needs_snapshot(struct reclaimer *reclaimer, struct ms_instant now)
{
    raft_index applied = applier_meta(reclaimer->options.applier)->applied;
    raft_index min_index;

    if (!snapshot_outgoing_needs_snapshot(reclaimer->options.out, &min_index)) {
        return false;
    }
    if (reclaimer->paused || now.ns < reclaimer->not_before.ns || applied < min_index ||
        applied <= reclaimer->done.newest.index) {
        snapshot_outgoing_reject_waiting(reclaimer->options.out);
        return false;
    }
    return space_physical_compaction_done(disk_budget_input(&reclaimer->budget));
}

static void request_flush(struct reclaimer *reclaimer, struct ms_instant now)
{
    struct ms_err err = {.status = MS_OK};

    reclaimer->done.flush_requested_at = now;
    if (engine_flush(reclaimer->options.engine, &err) != MS_OK) {
        ms_log_err(MS_LOG_WARN, "cannot flush the engine", &err);
    }
}

/*
 * Returns true if a follower needs a RocksDB checkpoint, and it can be created now. A checkpoint
 * holds only flushed data, so this function first has the engine flush what it has applied.
 */
static bool follower_needs_checkpoint(struct reclaimer *reclaimer, struct ms_instant now)
{
    const struct space_input *input;

    if (!snapshot_outgoing_needs_checkpoint(reclaimer->options.out)) {
        reclaimer->checkpoint_index = 0;
        return false;
    }
    input = disk_budget_input(&reclaimer->budget);
    if (reclaimer->paused || now.ns < reclaimer->not_before.ns || !input->engine.can_checkpoint ||
        input->applied == 0) {
        snapshot_outgoing_forgo_checkpoint(reclaimer->options.out);
        return false;
    }
    if (reclaimer->checkpoint_index == 0) {
        reclaimer->checkpoint_index = input->applied;
        reclaimer->done.flush_requested_at = (struct ms_instant){0};
    }
    if (input->engine.durable_applied >= reclaimer->checkpoint_index) {
        return true;
    }
    if (ms_clock_elapsed_ms(reclaimer->done.flush_requested_at, now) >= RECLAIMER_RETRY_MS) {
        request_flush(reclaimer, now);
    }
    return false;
}

/* Requests log compaction after an on-disk engine has flushed all entries up to index `durable`. */
static void compact_log_to_flushed(struct reclaimer *reclaimer, raft_index durable)
{
    const struct ms_store_meta *meta = applier_meta(reclaimer->options.applier);
    struct ms_err err = {.status = MS_OK};
    raft_term term = meta->applied_term;

    if (durable != meta->applied &&
        log_store_term(reclaimer->options.store, durable, &term, &err) != MS_OK) {
        if (err.status == MS_ECORRUPT || err.status == MS_EIO) {
            log_thread_report_corruption(reclaimer->options.log, &err);
        } else {
            ms_log_err(MS_LOG_WARN, "cannot compact the log", &err);
        }
        return;
    }
    reclaimer->done.recorded_flush_index = durable;
    request_log_compaction(reclaimer, durable, term);
    disk_budget_flushed(&reclaimer->budget, durable);
}

/* Carries out the decisions of the on-disk engine's policy about flushes and the log. */
static void run_flushes(struct reclaimer *reclaimer, struct ms_instant now)
{
    const struct space_input *input = disk_budget_input(&reclaimer->budget);
    const struct flush_decision decision = flush_policy_decide(input, now);

    if (decision.compacts_log) {
        compact_log_to_flushed(reclaimer, input->engine.durable_applied);
    }
    if (decision.flushes) {
        request_flush(reclaimer, now);
    }
}

/*
 * Starts or retries a manual compaction of RocksDB, which frees the disk space that compacted MVCC
 * history still occupies.
 */
static void run_manual_compaction(struct reclaimer *reclaimer, struct ms_instant now)
{
    const struct space_input *input = disk_budget_input(&reclaimer->budget);
    struct flush_policy *policy = &reclaimer->budget.flushes;
    struct engine *engine = reclaimer->options.engine;

    if (flush_policy_compaction_is_due(policy, input) &&
        engine_manual_compact(engine, flush_policy_dead_bytes(policy, input))) {
        flush_policy_compaction_started(policy, input, now);
    } else {
        const uint64_t dead_bytes = flush_policy_take_retry(policy, input, now);

        if (dead_bytes > 0) {
            /* this call does nothing if the previous manual compaction is still running */
            (void)engine_manual_compact(engine, dead_bytes);
        }
    }
}

/* Carries out the decision of the memory engine's policy. */
static void run_snapshots(struct reclaimer *reclaimer, struct ms_instant now)
{
    struct disk_budget *budget = &reclaimer->budget;

    switch (snapshot_policy_decide(&budget->snapshots, disk_budget_input(budget))) {
    case SNAPSHOT_POLICY_WAIT:
        break;
    case SNAPSHOT_POLICY_COMPACT_LOG:
        compact_log_to_newest(reclaimer);
        break;
    case SNAPSHOT_POLICY_WRITE:
        start_snapshot(reclaimer, NULL, now);
        break;
    }
}

void reclaimer_run(struct reclaimer *reclaimer, struct ms_instant now)
{
    bool backup_requested;

    if (snapshot_outgoing_needs_replacement(reclaimer->options.out)) {
        refresh_newest(reclaimer);
    }
    disk_budget_update(&reclaimer->budget);
    if (reclaimer->deferred.compact_index != 0 &&
        reclaimer->deferred.compact_index <= archive_hold(reclaimer)) {
        submit_compaction(reclaimer, reclaimer->deferred);
    }
    history_compactor_run(&reclaimer->history, now);
    backup_requested = backup_needs_snapshot(reclaimer, now);
    if (snapshot_job_busy(reclaimer->job)) {
        return;
    }
    if (follower_needs_checkpoint(reclaimer, now)) {
        snapshot_job_start_checkpoint(reclaimer->job);
    } else if (backup_requested || follower_needs_snapshot(reclaimer, now)) {
        start_snapshot(reclaimer, NULL, now);
    } else if (!reclaimer->paused && reclaimer->options.requests != NULL &&
               snapshot_requests_begin_backup(reclaimer->options.requests)) {
        start_snapshot(reclaimer, reclaimer->options.store, now);
    } else if (reclaimer->paused || now.ns < reclaimer->not_before.ns) {
        return;
    } else if (reclaimer->budget.is_on_disk) {
        run_flushes(reclaimer, now);
        run_manual_compaction(reclaimer, now);
    } else {
        run_snapshots(reclaimer, now);
    }
}

bool reclaimer_needs_write_stall(struct reclaimer *reclaimer, struct ms_instant now)
{
    /* While the reclaimer cannot free any space, nothing would end the pause. */
    return !reclaimer->paused && now.ns >= reclaimer->not_before.ns &&
           disk_budget_needs_write_stall(&reclaimer->budget);
}

/*
 * Hands a checkpoint to the followers that wait for it. After a failure they get a regular
 * snapshot, which reads only the live data, and starts a repair if that is corrupt.
 */
static void collect_checkpoint(struct reclaimer *reclaimer, struct snapshot_outcome *outcome)
{
    struct ms_metrics *metrics = reclaimer->options.metrics;

    if (outcome->status == MS_OK && outcome->file.index < reclaimer->checkpoint_index) {
        /* A truncated MANIFEST looks like that of an earlier flush. */
        outcome->status =
            ms_err_set(&outcome->err, MS_ECORRUPT, 0, "the checkpoint lacks the last flush");
    }
    reclaimer->checkpoint_index = 0;
    if (outcome->status != MS_OK) {
        checkpoint_stream_destroy(outcome->checkpoint);
        ms_log_err(MS_LOG_WARN, "cannot send a checkpoint; sending a snapshot instead",
                   &outcome->err);
        snapshot_outgoing_forgo_checkpoint(reclaimer->options.out);
        return;
    }
    ms_log(MS_LOG_INFO, "checkpoint written", MS_F_U64("index", outcome->file.index),
           MS_F_U64("term", outcome->file.term), MS_F_U64("bytes", outcome->file.size_bytes),
           MS_F_U64("duration_ms", outcome->duration_ns / MS_CLOCK_NS_PER_MS));
    if (metrics != NULL) {
        ms_metrics_add(metrics, MS_METRIC_CHECKPOINTS, 1);
    }
    snapshot_outgoing_take_checkpoint(reclaimer->options.out, outcome->checkpoint, &outcome->file,
                                      &outcome->info);
}

void reclaimer_collect(struct reclaimer *reclaimer, struct ms_instant now)
{
    struct ms_metrics *metrics = reclaimer->options.metrics;
    struct snapshot_outcome outcome;

    if (snapshot_job_collect(reclaimer->job, &outcome) != MS_OK) {
        return;
    }
    if (outcome.status == MS_EAGAIN && reclaimer->paused) {
        /*
         * the snapshot job was canceled, because a snapshot received from the leader is being
         * installed
         */
        return;
    }
    if (outcome.info.is_checkpoint) {
        collect_checkpoint(reclaimer, &outcome);
        return;
    }
    if (outcome.status != MS_OK) {
        disk_budget_snapshot_failed(&reclaimer->budget);
        reclaimer->not_before = ms_clock_add_ms(now, RECLAIMER_RETRY_MS);
        ms_log_err(MS_LOG_WARN, "snapshot failed", &outcome.err);
        on_failure(reclaimer, outcome.info.meta.applied, &outcome.err);
        return;
    }
    if (outcome.backup_fd >= 0) {
        snapshot_requests_complete_backup(reclaimer->options.requests, &outcome);
        return;
    }
    reclaimer->done.newest = outcome.file;
    reclaimer->done.snapshot_missing = false;
    reclaimer->done.bytes_at_newest = reclaimer->bytes_at_start;
    reclaimer->newest_is_fresh = true;
    disk_budget_snapshot_written(&reclaimer->budget, &outcome.file);
    if (metrics != NULL) {
        ms_metrics_add(metrics, MS_METRIC_SNAPSHOTS, 1);
        ms_metrics_observe(metrics, MS_HISTOGRAM_SNAPSHOT, outcome.duration_ns);
    }
    ms_log(MS_LOG_INFO, "snapshot written", MS_F_U64("index", outcome.file.index),
           MS_F_U64("term", outcome.file.term), MS_F_U64("bytes", outcome.file.size_bytes),
           MS_F_U64("duration_ms", outcome.duration_ns / 1000000));
    snapshot_outgoing_on_created(reclaimer->options.out);
    if (!reclaimer->budget.is_on_disk) {
        compact_log_to_newest(reclaimer);
    }
}

bool reclaimer_take_corruption(struct reclaimer *reclaimer, struct ms_err *out)
{
    if (reclaimer->corruption.status == MS_OK) {
        return false;
    }
    *out = reclaimer->corruption;
    reclaimer->corruption.status = MS_OK;
    return true;
}

/* Deletes snapshots that recovery can no longer use. */
static void remove_old_snapshots(struct reclaimer *reclaimer)
{
    struct ms_err err = {.status = MS_OK};
    struct log_state state;

    log_store_state(reclaimer->options.store, &state);
    if (snapshot_files_trim(reclaimer->options.files, state.first_index,
                            engine_is_on_disk(reclaimer->options.engine), &err) != MS_OK) {
        ms_log_err(MS_LOG_WARN, "cannot remove an old snapshot", &err);
    }
    if (snapshot_files_get(reclaimer->options.files, 0, &reclaimer->done.newest) != MS_OK) {
        reclaimer->done.newest = (struct snapshot_file){0};
    }
}

static void publish_log_state(const struct reclaimer *reclaimer, const struct log_state *state)
{
    struct ms_storaged_status *status = &reclaimer->options.page->storaged;

    ms_status_set(&status->snapshot_index, state->snapshot_index);
    ms_status_set(&status->log_first_index, state->first_index);
}

bool reclaimer_pause(struct reclaimer *reclaimer)
{
    reclaimer->paused = true;
    reclaimer->deferred.compact_index = 0;
    snapshot_job_cancel(reclaimer->job);
    return !snapshot_job_busy(reclaimer->job);
}

void reclaimer_switch(struct reclaimer *reclaimer, struct engine *engine,
                      const struct snapshot_file *file)
{
    struct ms_err err = {.status = MS_OK};
    struct log_state state;

    reclaimer->options.engine = engine;
    snapshot_job_switch(reclaimer->job, engine);
    if (file != NULL && snapshot_files_add(reclaimer->options.files, file, &err) != MS_OK) {
        ms_log_err(MS_LOG_WARN, "cannot remove an old snapshot", &err);
    }
    reclaimer->done.bytes_at_newest = applier_bytes(reclaimer->options.applier);
    reclaimer->paused = false;
    remove_old_snapshots(reclaimer);
    init_budget(reclaimer);
    history_compactor_forget(&reclaimer->history);
    log_store_state(reclaimer->options.store, &state);
    publish_log_state(reclaimer, &state);
}

void reclaimer_log_full(struct reclaimer *reclaimer, bool full)
{
    reclaimer->done.log_full = full;
    reclaimer->not_before = (struct ms_instant){0};
}

void reclaimer_log_compacted(struct reclaimer *reclaimer)
{
    struct ms_log_compacted compacted;
    struct log_state state;

    remove_old_snapshots(reclaimer);
    disk_budget_log_compacted(&reclaimer->budget, snapshot_job_busy(reclaimer->job));
    log_store_state(reclaimer->options.store, &state);
    compacted = (struct ms_log_compacted){.first_index = state.first_index,
                                          .snapshot_index = state.snapshot_index,
                                          .snapshot_term = state.snapshot_term};
    applier_notify_log_compacted(reclaimer->options.applier, &compacted);
    publish_log_state(reclaimer, &state);
}
