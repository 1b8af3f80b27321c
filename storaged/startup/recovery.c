/*
 * Startup recovery opens the log first, and then opens or rebuilds the engine to match the log.
 */
#include "storaged/startup/recovery.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "common/base/clock.h"
#include "common/base/log.h"
#include "common/config/memory_budget.h"
#include "common/node/event.h"
#include "common/node/identity_file.h"
#include "common/status/member_names.h"
#include "storaged/disk/node_dirs.h"
#include "storaged/divergence/placeholder.h"
#include "storaged/engine/memory/state_dir.h"
#include "storaged/log/commit_hint.h"
#include "storaged/startup/corrupt_log.h"
#include "storaged/startup/crash_marker.h"
#include "storaged/startup/log_base.h"
#include "storaged/startup/log_recovery.h"
#include "storaged/startup/log_reread.h"
#include "storaged/startup/rebuild.h"
#include "storaged/startup/replay_log.h"
#include "storaged/startup/rocks_setup.h"
#include "storaged/startup/shortage.h"

static void log_progress(void *ctx, raft_index applied, raft_index target)
{
    (void)ctx;
    ms_log(MS_LOG_INFO, "replaying the log", MS_F_U64("applied", applied),
           MS_F_U64("target", target));
}

/* ---- opening ------------------------------------------------------------------------------- */

static int open_memory_state_dir(const struct recovery_options *options, struct recovered *out,
                                 struct ms_err *err)
{
    const struct ms_memory_budget budget = ms_memory_budget_of(options->config);
    const bool must_rebuild = out->quarantine.index != 0 || out->quarantine.has_placeholder;
    const struct memory_state_dir_options memory = {
        .memory_dir = options->config->memory_dir,
        .dir_is_default = strcmp(options->config->memory_dir, MS_CONFIG_MEMORY_DIR) == 0,
        .node_dir = options->config->node_dir,
        .data_id = options->data_id,
        .run_id = options->run_id,
        .limit_bytes = options->config->memory_limit_bytes,
        .wanted_bytes = options->config->quota_bytes,
        .files_bytes_max = budget.engine_files_bytes,
        .data_bytes_max = budget.engine_data_bytes,
        .exceeds_memory = out->exceeds_memory,
        /*
         * MS_END_CRASHED forces a rebuild, because it makes memory_state_dir_open() ignore both the
         * existing state and the shutdown copy.
         */
        .previous_end = must_rebuild ? MS_END_CRASHED : options->previous_end,
    };

    MS_TRY(memory_state_dir_open(&memory, &out->state_dir, err));
    if (memory_state_dir_fallback_reason(out->state_dir) != NULL) {
        ms_log(MS_LOG_WARN,
               "cannot use the memory directory; storing the memory engine's file "
               "in the data directory",
               MS_F_STR("memory_dir", options->config->memory_dir),
               MS_F_STR("reason", memory_state_dir_fallback_reason(out->state_dir)));
    }
    /*
     * The crash marker tells the next storaged not to reuse the memory engine's file. Normally only
     * a crash sets the marker. Set it now if the file is just an empty placeholder for a corrupt
     * state, because a placeholder must never be mistaken for real data.
     */
    MS_TRY(crash_marker_install(memory_state_dir_marker_fd(out->state_dir), err));
    return placeholder_is_used(&out->quarantine) ? crash_marker_set(err) : MS_OK;
}

static int open_state_dir(const struct recovery_options *options, struct recovered *out,
                          struct ms_err *err)
{
    const bool uses_placeholder = placeholder_is_used(&out->quarantine);
    char path[MS_CONFIG_PATH_BYTES];

    if (options->config->storage == MS_STORAGE_MEMORY) {
        return open_memory_state_dir(options, out, err);
    }
    MS_TRY(node_dirs_path(options->config,
                          uses_placeholder ? NODE_DIR_PLACEHOLDER : NODE_DIR_ROCKS_STATE, path,
                          err));
    if (!out->quarantine.has_placeholder) {
        MS_TRY(placeholder_remove(options->config, err));
    }
    if (out->quarantine.index != 0) {
        MS_TRY(quarantine_move_state(options->config, err));
    }
    return rocks_setup_open_state_dir(options->config, path, &out->state_dir, err);
}

/*
 * Turns the snapshot that the leader sent to repair this member's state into a regular snapshot
 * file. If that snapshot is missing or no longer matches the log, the member stays in quarantine
 * (it serves no clients) and later asks for another snapshot.
 */
static int adopt_repair_snapshot(struct recovered *out, struct ms_err *err)
{
    struct quarantine *quarantine = &out->quarantine;
    struct snapshot_file file;

    if (!quarantine_fits_log(out->store, quarantine->index, quarantine->term) ||
        !received_files_have(out->received, quarantine->index, quarantine->term, NULL)) {
        quarantine->index = 0;
        return MS_OK;
    }
    return received_files_adopt(out->received, quarantine->index, quarantine->term, &file, err);
}

/*
 * Completes the repair of a diverged member, after its state was rebuilt from the leader's
 * snapshot. Ends the quarantine, which kept the member from serving clients.
 */
static int finish_repair(const struct recovery_options *options, struct recovered *out,
                         struct ms_err *err)
{
    const raft_index index = out->quarantine.index;
    const struct ms_node_event event = {
        .kind = MS_EVENT_QUARANTINE, .cause = "repaired", .member = options->config->id};

    MS_TRY(quarantine_end(options->config, &out->quarantine, err));
    ms_event_record(
        &event,
        "the quarantine of member %s ended: its state was replaced with the leader's snapshot",
        MS_MEMBER(event.member));
    ms_log(MS_LOG_WARN, "replaced the diverged state with the leader's snapshot",
           MS_F_U64("index", index));
    return placeholder_remove(options->config, err);
}

/*
 * Ends a quarantine by discarding the corrupt state and the snapshots that were taken of it. The
 * state is then rebuilt from the log, which must begin with the first entry.
 */
static int repair_from_log(const struct ms_config *config, struct recovered *out,
                           struct ms_err *err)
{
    if (out->mark.record.loss.end.index != 0 && out->quarantine.is_only_unreadable) {
        /* The old log needs this state if both become readable again. */
        MS_TRY(corrupt_log_keep_quarantined_state(config, err));
    }
    if (!out->quarantine.is_state_kept) {
        MS_TRY(quarantine_discard_kept(config, err));
    }
    MS_TRY(quarantine_move_state(config, err));
    MS_TRY(snapshot_files_trim(out->files, UINT64_MAX, true, err));
    return quarantine_end(config, &out->quarantine, err);
}

/*
 * Opens the snapshot directory. If the log's snapshot was received from another node and still has
 * its temporary name, first renames it to a regular snapshot file.
 */
static int open_snapshots(const struct recovery_options *options, struct recovered *out,
                          struct ms_err *err)
{
    char path[MS_CONFIG_PATH_BYTES];
    struct log_state state;

    MS_TRY(node_dirs_path(options->config, NODE_DIR_SNAPSHOTS, path, err));
    log_store_state(out->store, &state);
    MS_TRY(
        received_files_open(path, state.snapshot_index, state.snapshot_term, &out->received, err));
    if (out->quarantine.index != 0) {
        MS_TRY(adopt_repair_snapshot(out, err));
    }
    MS_TRY(snapshot_files_open(path, &out->files, err));
    if (out->quarantine.index != 0) {
        /*
         * This member's state has diverged and is being repaired from the leader's snapshot. Remove
         * all older snapshots, because they may contain the diverged data. A rebuild must never use
         * them.
         */
        MS_TRY(snapshot_files_trim(out->files, out->quarantine.index + 1, true, err));
    }
    return MS_OK;
}

static void keep_corrupt_state(const void *config, const char *path)
{
    struct ms_err err;

    if (quarantine_keep_database(config, path, &err) != MS_OK) {
        ms_log_err(MS_LOG_WARN, "cannot save a copy of the corrupt state", &err);
    }
}

static void keep_state_with_log(const void *config, const char *path)
{
    if (!corrupt_log_keep_state(config, path)) {
        keep_corrupt_state(config, path);
    }
}

static int open_engine(const struct recovery_options *options, struct recovered *out,
                       struct rebuild_result *result, struct ms_err *err)
{
    const bool uses_placeholder = placeholder_is_used(&out->quarantine);
    /* The WAL has preallocated space for a new term even on a full disk, if it can write at all. */
    const bool is_log_full =
        (options->config->raft_log == MS_RAFT_LOG_ROCKSDB || shortage_has_begun(SHORTAGE_LOG)) &&
        log_store_space(out->store, NULL) == MS_LOG_SPACE_FULL;
    const bool has_loss = out->mark.record.loss.end.index != 0;
    struct engine_snapshot_info lost = {.conf_bytes = 0};
    struct rebuild_log log;
    const struct rebuild_options rebuild = {
        .state_dir = out->state_dir,
        .snapshots = out->files,
        .log = &log,
        .min_applied = log_base_min_applied(options->config, &out->mark, out->store, out->files),
        .progress = log_progress,
        .is_stopped = options->is_stopped,
        .ctx = options->ctx,
        .keep = has_loss && !out->quarantine.is_active ? keep_state_with_log : keep_corrupt_state,
        .keep_ctx = options->config,
        .placeholder = uses_placeholder ? &lost : NULL,
        .full_log = is_log_full && !uses_placeholder ? out->store : NULL,
        .self = options->config->id,
    };
    bool is_unreadable = false;
    raft_index hinted;
    int rc;

    out->min_applied = rebuild.min_applied;
    if (uses_placeholder) {
        MS_TRY(placeholder_describe(options->config, out->store, out->files, &lost, err));
    }
    hinted = commit_hint_index(commit_hint_read(options->config->node_dir, options->data_id),
                               out->store);
    MS_TRY_GOTO(fail, replay_log_init(&log, out->store, MAX(options->applying, hinted),
                                      &is_unreadable, err));
    rc = rebuild_open(&rebuild, result, err);
    replay_log_fini(&log);
    if (rc != MS_OK) {
        goto fail;
    }
    out->engine = result->engine;
    out->apply = result->apply;
    return MS_OK;
fail:
    result->is_log_corrupt |= is_unreadable;
    return rc;
}

/* A shutdown copy is valid only for the first startup after it was written. */
static void remove_shutdown_copy(const struct recovery_options *options)
{
    char path[MS_CONFIG_PATH_BYTES];

    if (node_dirs_path(options->config, NODE_FILE_SHUTDOWN_COPY, path, NULL) == MS_OK &&
        unlink(path) != 0 && errno != ENOENT && errno != EROFS) {
        ms_log(MS_LOG_WARN, "cannot remove the obsolete shutdown checkpoint",
               MS_F_STR("file", path), MS_F_STR("error", strerror(errno)));
    }
}

/*
 * Returns true if the state is too large for shared memory, or leaves too little free memory for
 * deleting keys. This can happen if the memory limit was lowered, or if the log contains a large
 * delete. rc is the result of open_engine().
 */
static bool exceeds_memory(const struct recovery_options *options,
                           const struct recovered *recovered, const struct rebuild_result *result,
                           int rc)
{
    const uint64_t max_bytes = ms_memory_budget_of(options->config).engine_files_bytes;
    struct engine_stats stats;

    if (options->config->storage != MS_STORAGE_MEMORY ||
        memory_state_dir_fallback_reason(recovered->state_dir) != NULL) {
        return false;
    }
    if (rc != MS_OK) {
        return rc == MS_ENOSPC;
    }
    engine_stats(recovered->engine, &stats);
    return max_bytes != 0 && (!result->reused || recovered->state_dir->from_shutdown_copy) &&
           stats.file_bytes > max_bytes / 4 * 3;
}

/* Closes the state and recovers it again. The state directory is chosen again and may change. */
static int reopen_state(const struct recovery_options *options, struct recovered *recovered,
                        struct rebuild_result *result, struct ms_err *err)
{
    apply_destroy(recovered->apply);
    engine_close(recovered->engine);
    received_state_close(recovered->received_state);
    state_dir_close(recovered->state_dir, true);
    recovered->apply = NULL;
    recovered->engine = NULL;
    recovered->received_state = NULL;
    recovered->state_dir = NULL;
    *result = (struct rebuild_result){0};
    MS_TRY(open_state_dir(options, recovered, err));
    return open_engine(options, recovered, result, err);
}

/*
 * Recovers the key-value state. Reopens it if it does not fit in memory, or if it is lost and a
 * placeholder must stand in for it.
 */
static int open_state(const struct recovery_options *options, struct recovered *recovered,
                      struct rebuild_result *result, struct ms_err *err)
{
    int rc = open_engine(options, recovered, result, err);

    /*
     * If the state is too large for memory, reopen it with the memory engine's file on disk. The
     * kernel can then evict the file's pages.
     */
    recovered->exceeds_memory = exceeds_memory(options, recovered, result, rc);
    if (recovered->exceeds_memory) {
        rc = reopen_state(options, recovered, result, err);
    }
    if (result->is_lost && placeholder_begin(options->config, recovered->store, recovered->files,
                                             &recovered->quarantine, err)) {
        rc = reopen_state(options, recovered, result, err);
    }
    return rc;
}

/* Closes everything but the log. `stopped` is as in recovery_close(). */
static void close_state(struct recovered *recovered, bool stopped)
{
    apply_destroy(recovered->apply);
    engine_close(recovered->engine);
    snapshot_files_close(recovered->files);
    received_files_close(recovered->received);
    received_state_close(recovered->received_state);
    state_dir_close(recovered->state_dir, stopped);
    recovered->apply = NULL;
    recovered->engine = NULL;
    recovered->files = NULL;
    recovered->received = NULL;
    recovered->received_state = NULL;
    recovered->state_dir = NULL;
}

/* Calls log_base_find() for the state that a member in this quarantine uses. */
static int find_base(const struct recovery_options *options, const struct recovered *recovered,
                     const struct quarantine *quarantine, struct engine_snapshot_info *out,
                     struct ms_err *err)
{
    struct recovered parts = {.quarantine = *quarantine,
                              .exceeds_memory = recovered->exceeds_memory};
    char path[MS_CONFIG_PATH_BYTES];
    int rc;

    MS_TRY(node_dirs_path(options->config, NODE_DIR_SNAPSHOTS, path, err));
    MS_TRY(snapshot_files_open(path, &parts.files, err));
    MS_TRY_GOTO(out, open_state_dir(options, &parts, err));
    MS_TRY_GOTO(out, log_base_find(parts.state_dir, parts.files, recovered->min_applied, out, err));
    if (parts.state_dir->outdated.index > out->meta.applied &&
        log_recovery_is_lossless(options->config, &recovered->mark, parts.state_dir->outdated)) {
        /* The new log can reproduce the missing flush. */
        rc = log_base_find(parts.state_dir, parts.files, 0, out, err);
    }
out:
    close_state(&parts, false);
    return rc;
}

/* Replaces the corrupt log, which must not be open. */
static int rebuild_log(const struct recovery_options *options, struct recovered *recovered,
                       const struct ms_err *corruption, struct ms_err *err)
{
    const struct quarantine *quarantine = &recovered->quarantine;
    const bool has_peers = log_recovery_has_peers(options->config, &recovered->mark);
    /*
     * An unreadable state may be the last copy of the data, so the new log must continue from it.
     * But a sole voter is in quarantine only because its complete log is to replace that state.
     */
    const bool is_state_needed = placeholder_hides_unreadable(quarantine) && has_peers;
    const struct quarantine none = {.is_active = false};
    struct engine_snapshot_info base;

    if (quarantine->is_unread) {
        return ms_err_set(err, MS_EIO, 0,
                          "%.200s; the file " NODE_FILE_QUARANTINE
                          " is unreadable too; if that lasts, replace this member",
                          corruption->text);
    }
    MS_TRY(find_base(options, recovered, is_state_needed ? &none : quarantine, &base, err));
    if (placeholder_is_used(quarantine) && base.meta.applied != 0 &&
        !placeholder_save_header(options->config, &base)) {
        return ms_err_set(err, MS_EIO, 0,
                          "%.200s; the log cannot be rebuilt until " MS_NODE_FILE_SUMMARY
                          " can be written",
                          corruption->text);
    }
    return log_recovery_rebuild(options->config, &recovered->mark, &base, corruption, err);
}

/* Returns true if a log that begins with the first entry takes the place of the placeholder. */
static bool can_repair_from_log(const struct ms_config *config, const struct recovered *recovered)
{
    struct log_state log;

    log_store_state(recovered->store, &log);
    /* With the memory engine, this happens only if the log was rebuilt without any state. */
    return placeholder_hides_unreadable(&recovered->quarantine)
               ? log.first_index == 1
               : placeholder_is_used(&recovered->quarantine) &&
                     placeholder_is_unnecessary(config, recovered->store);
}

/* Opens the snapshots and the state, to match the log. */
static int open_rest(const struct recovery_options *options, struct recovered *recovered,
                     struct rebuild_result *result, struct ms_err *err)
{
    if (options->data_was_used) {
        MS_TRY(log_recovery_check_used(options->config, recovered->store, &recovered->mark, err));
    }
    if (recovered->quarantine.is_active) {
        /*
         * A repair is pending. Open the snapshots before the state directory, to confirm that the
         * leader's snapshot is usable before the diverged state is discarded.
         */
        MS_TRY(open_snapshots(options, recovered, err));
    }
    if (can_repair_from_log(options->config, recovered)) {
        MS_TRY(repair_from_log(options->config, recovered, err));
    } else if (placeholder_hides_unreadable(&recovered->quarantine)) {
        MS_TRY(log_base_restore_summary(options->config, recovered->store, recovered->files, err));
    }
    MS_TRY(open_state_dir(options, recovered, err));
    if (recovered->state_dir->ops->open_received != NULL) {
        const struct received_state_options received = {
            .dir = recovered->state_dir, .log = recovered->store, .run_id = options->run_id};

        MS_TRY(received_state_open(&received, &recovered->received_state, err));
    }
    if (recovered->files == NULL) {
        MS_TRY(open_snapshots(options, recovered, err));
    }
    return open_state(options, recovered, result, err);
}

static int open_all(const struct recovery_options *options, struct recovered *recovered,
                    struct rebuild_result *result, struct ms_err *err)
{
    /* A mark is not exact after a power failure, until one storaged has completed its recovery. */
    const bool must_verify = options->previous_end == MS_END_NONE || !recovered->mark.is_exact ||
                             ms_log_loss_is_pending(&recovered->mark.record.loss);
    struct ms_err corruption = {.status = MS_OK};
    int rc;

    MS_TRY(log_reread_restore(options->config, &recovered->mark, err));
    MS_TRY(quarantine_load(options->config, &recovered->quarantine, err));
    MS_TRY(log_recovery_open(options->config, must_verify, &recovered->mark, &recovered->store,
                             &corruption, err));
    if (recovered->store != NULL) {
        rc = open_rest(options, recovered, result, err);
        if (!result->is_log_corrupt) {
            return rc;
        }
        /* The log is behind the state, or has corruption that only these reads have reached. */
        corruption = *err;
        close_state(recovered, false);
        log_store_destroy(recovered->store);
        recovered->store = NULL;
    }
    /* A state that has been opened has nothing left to protect. */
    recovered->min_applied =
        result->is_state_ahead ? 0 : log_base_last_flush(options->config, &recovered->mark);
    MS_TRY(rebuild_log(options, recovered, &corruption, err));
    MS_TRY(log_recovery_open(options->config, false, &recovered->mark, &recovered->store,
                             &corruption, err));
    if (recovered->store == NULL) {
        return ms_err_set(err, corruption.status, 0, "%s", corruption.text);
    }
    return open_rest(options, recovered, result, err);
}

/* Lets the log mark follow the log, now that recovery has accepted it. */
static int start_mark(const struct recovery_options *options, struct recovered *recovered,
                      struct ms_err *err)
{
    uint8_t conf[MS_CONF_STATE_BYTES_MAX];
    struct log_state state;
    size_t conf_bytes = 0;

    MS_TRY(engine_conf(recovered->engine, conf, &conf_bytes, err));
    log_mark_set_conf(&recovered->mark, options->config->id, conf, conf_bytes);
    log_store_state(recovered->store, &state);
    /* A log that cannot change needs no mark to follow it. */
    return shortage_has_begun(SHORTAGE_LOG) ? MS_OK : log_mark_start(&recovered->mark, &state, err);
}

int recovery_open(const struct recovery_options *options, struct recovered *out, struct ms_err *err)
{
    struct ms_instant begin = ms_clock_now();
    struct recovered recovered = {0};
    struct rebuild_result result = {0};
    struct ms_store_meta meta;
    struct log_state state;
    struct ms_err cause;
    int rc;

    MS_TRY_GOTO(fail,
                log_mark_load(options->config->node_dir, options->data_id, &recovered.mark, err));
    MS_TRY_GOTO(fail, open_all(options, &recovered, &result, err));
    MS_TRY_GOTO(fail, start_mark(options, &recovered, err));
    /*
     * Record the cluster version of the recovered state in the data directory's identity file.
     * The file may lack that version if the installation of a snapshot was interrupted.
     */
    MS_TRY_GOTO(fail, ms_identity_file_require_version(
                          options->config->node_dir, apply_cluster_version(recovered.apply), err));
    remove_shutdown_copy(options);
    if (recovered.quarantine.index != 0) {
        MS_TRY_GOTO(fail, finish_repair(options, &recovered, err));
    }
    if (!recovered.quarantine.is_active &&
        snapshot_files_remove_unneeded(recovered.files, &cause) != MS_OK) {
        ms_log_err(MS_LOG_WARN, "cannot remove an old snapshot", &cause);
    }
    if (result.corruption.status != MS_OK) {
        ms_log_err(MS_LOG_WARN, "skipped a corrupt state or snapshot and recovered from older data",
                   &result.corruption);
    }
    log_store_state(recovered.store, &state);
    engine_meta(recovered.engine, &meta);
    ms_log(MS_LOG_INFO, "storage recovered",
           MS_F_STR("engine", !result.reused                            ? "rebuilt"
                              : recovered.state_dir->from_shutdown_copy ? "checkpoint"
                                                                        : "reused"),
           MS_F_STR("reason", result.invalid_reason != NULL ? result.invalid_reason
                                                            : "the previous state is valid"),
           MS_F_U64("snapshot_index", state.snapshot_index), MS_F_U64("replayed", result.entries),
           MS_F_U64("applied", meta.applied), MS_F_U64("first_index", state.first_index),
           MS_F_U64("last_index", state.last_index),
           MS_F_U64("duration_ms", ms_clock_elapsed_ms(begin, ms_clock_now())));
    if (!recovered.quarantine.has_placeholder) {
        placeholder_save_summary(options->config, recovered.engine);
    }
    recovered.has_unread_snapshot = result.reused && options->previous_end == MS_END_NONE &&
                                    options->config->storage == MS_STORAGE_MEMORY;
    *out = recovered;
    return MS_OK;
fail:
    /*
     * If the state was too large for memory and now does not fit on disk either, delete its
     * file from the disk. The next startup then tries memory again, which helps if the operator
     * has added memory.
     */
    recovery_close(&recovered, recovered.exceeds_memory && rc == MS_ENOSPC);
    return rc;
}

void recovery_write_shutdown_copy(const struct recovered *recovered, uint64_t budget_ms)
{
    struct ms_instant began = ms_clock_now();
    struct ms_err err = {.status = MS_OK};
    int rc;

    if (recovered->quarantine.has_placeholder) {
        /*
         * Write no copy. The member's state is corrupt, and the engine holds only an empty
         * placeholder. That placeholder must never be mistaken for the member's real state.
         */
        return;
    }
    rc = state_dir_write_shutdown_copy(recovered->state_dir, recovered->engine, budget_ms, &err);
    if (rc == MS_OK) {
        ms_log(MS_LOG_DEBUG, "shutdown checkpoint complete",
               MS_F_U64("duration_ms", ms_clock_elapsed_ms(began, ms_clock_now())));
    } else {
        ms_log_err(MS_LOG_INFO,
                   "shutdown checkpoint not written; the next start will replay the log", &err);
    }
}

void recovery_close(struct recovered *recovered, bool stopped)
{
    close_state(recovered, stopped);
    log_store_destroy(recovered->store);
    log_mark_close(&recovered->mark);
    memset(recovered, 0, sizeof(*recovered));
}
