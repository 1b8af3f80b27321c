#include "storaged/startup/rebuild.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/clock.h"
#include "common/base/log.h"
#include "common/ipc/catalog.h"
#include "storaged/disk/node_dirs.h"
#include "storaged/divergence/placeholder.h"
#include "storaged/startup/replay_log.h"

/* Maximum number of log entries and bytes replayed per engine commit. */
#define BATCH_ENTRIES APPLY_BATCH_MAX
#define BATCH_BYTES   (4 << 20)

#define PROGRESS_NS UINT64_C(1000000000)

struct catch_up {
    struct apply_entry entries[BATCH_ENTRIES];
    /* these results are discarded, because no client waits for replayed entries */
    struct apply_result results[BATCH_ENTRIES];
    uint8_t conf[MS_CONF_STATE_BYTES_MAX];
};

/* ---- reusing the existing state ---- */

/*
 * Describes why an engine's state does not match the Raft log. is_stale is true if the state is
 * only too old for the log.
 */
struct log_mismatch {
    const char *reason; /* NULL if the state matches the log */
    bool is_stale;
};

/*
 * Checks that the engine's state was built from this Raft log. The last applied entry must either
 * be in the log or be the last entry that log compaction removed.
 */
static struct log_mismatch compare_with_log(const struct rebuild_log *log,
                                            const struct ms_store_meta *meta)
{
    static const char different_log[] = "the state does not match the log";
    raft_term term = 0;

    if (meta->applied > log->last_index) {
        return (struct log_mismatch){"the state is ahead of the log", false};
    }
    if (meta->applied < log->snapshot_index) {
        return (struct log_mismatch){"the state is older than the log's last snapshot", true};
    }
    if (meta->applied == log->snapshot_index) {
        return (struct log_mismatch){
            meta->applied_term == log->snapshot_term ? NULL : different_log, false};
    }
    if (meta->applied + 1 < log->first_index) {
        return (struct log_mismatch){"the state is older than the first log entry", true};
    }
    if (meta->applied >= log->first_index &&
        (log->term(log->ctx, meta->applied, &term) != MS_OK || term != meta->applied_term)) {
        return (struct log_mismatch){different_log, false};
    }
    return (struct log_mismatch){NULL, false};
}

/* Records the outcome of an operation on a state or a snapshot, if it shows corruption. */
static void note_corruption(struct rebuild_result *result, int rc, const struct ms_err *err)
{
    result->is_lost = engine_is_corruption(rc, err);
    if (result->is_lost && result->corruption.status == MS_OK) {
        result->corruption = *err;
    }
}

/*
 * Opens the existing state. If it is missing or does not fit the log, returns MS_OK and sets
 * result->invalid_reason.
 */
static int try_existing(const struct rebuild_options *options, struct rebuild_result *result,
                        struct ms_err *err)
{
    const char **invalid_reason = &result->invalid_reason;
    struct log_mismatch found;
    struct ms_store_meta meta;
    struct engine *existing = NULL;
    int rc;

    options->state_dir->min_applied = MAX(options->log->snapshot_index, options->min_applied);
    rc = state_dir_open_existing(options->state_dir, &existing, invalid_reason, err);
    note_corruption(result, rc, err);
    if (rc != MS_OK || existing == NULL) {
        return rc;
    }
    engine_meta(existing, &meta);
    found = compare_with_log(options->log, &meta);
    *invalid_reason = found.reason;
    if (found.reason == NULL) {
        result->engine = existing;
        return MS_OK;
    }
    engine_close(existing);
    /* A state in shared memory proves nothing: the data directory may have been replaced. */
    if ((options->state_dir->ops->durable || options->state_dir->from_shutdown_copy) &&
        !found.is_stale) {
        result->is_state_ahead = meta.applied > options->log->last_index;
        result->is_log_corrupt = result->is_state_ahead;
        return ms_err_set(err, MS_ECORRUPT, 0,
                          "cannot use the on-disk state at entry %llu: %s; the log ends at "
                          "entry %llu",
                          (unsigned long long)meta.applied, found.reason,
                          (unsigned long long)options->log->last_index);
    }
    return MS_OK;
}

/* ---- rebuilding from a snapshot ---- */

/* Returns true if the log contains the snapshot's last entry or starts right after it. */
static bool is_contiguous(const struct rebuild_log *log, const struct snapshot_file *file)
{
    raft_term term = 0;

    if (file->index == log->snapshot_index) {
        return file->term == log->snapshot_term;
    }
    return file->index <= log->last_index && log->term(log->ctx, file->index, &term) == MS_OK &&
           term == file->term;
}

/*
 * Returns MS_ECORRUPT if the log ends before the newest snapshot's index. A snapshot is saved only
 * after its entries are in the log, so such a log must have lost acknowledged entries.
 */
static int check_log_reaches(const struct rebuild_options *options, struct rebuild_result *result,
                             struct ms_err *err)
{
    struct snapshot_file newest;

    if (snapshot_files_get(options->snapshots, 0, &newest) != MS_OK ||
        newest.index <= options->log->last_index) {
        return MS_OK;
    }
    result->is_log_corrupt = true;
    return ms_err_set(
        err, MS_ECORRUPT, 0, "found a snapshot at entry %llu, but the log ends at entry %llu",
        (unsigned long long)newest.index, (unsigned long long)options->log->last_index);
}

/* Fails because the log's first entries are compacted, and nothing else holds their effects. */
static int fail_as_lost(const struct rebuild_options *options, struct rebuild_result *result,
                        struct ms_err *err)
{
    const bool is_durable = options->state_dir->ops->durable;

    result->is_lost = true;
    if (result->corruption.status != MS_OK) {
        *err = result->corruption;
        return err->status;
    }
    return ms_err_set(err, MS_ECORRUPT, 0,
                      "the log starts at entry %llu, and no snapshot in " NODE_DIR_SNAPSHOTS
                      "/ covers the earlier entries; %s: %s",
                      (unsigned long long)options->log->first_index,
                      is_durable ? options->state_dir->directory : "memory engine",
                      result->invalid_reason);
}

/* Takes the given snapshots out of use, so that the log is never compacted in reliance on them. */
static void set_aside(const struct rebuild_options *options, const struct snapshot_file *corrupt,
                      size_t count)
{
    for (size_t i = 0; i < count; i++) {
        struct ms_err err;

        if (snapshot_files_quarantine(options->snapshots, &corrupt[i], &err) != MS_OK) {
            ms_log_err(MS_LOG_WARN, "failed to quarantine a corrupt snapshot", &err);
        }
    }
}

/*
 * Creates a new engine from the newest valid snapshot that matches the log. If that snapshot is
 * corrupt, falls back to an older snapshot or to an empty state. The log must still have all
 * entries after the chosen starting point.
 */
static int from_snapshots(const struct rebuild_options *options, struct rebuild_result *result,
                          struct ms_err *err)
{
    struct engine_snapshot_info info;
    struct snapshot_file corrupt[SNAPSHOT_FILES_KEPT];
    size_t corrupt_count = 0;

    MS_TRY(snapshot_files_reinstate(options->snapshots, options->log->first_index - 1,
                                    options->log->last_index, err));
    /* Each snapshot gets two attempts, because one failed read proves nothing. */
    for (size_t attempt = 0;; attempt++) {
        struct snapshot_file file = {0};
        const bool none = snapshot_files_get(options->snapshots, attempt / 2, &file) != MS_OK;
        int rc;

        if (file.index + 1 < options->log->first_index) {
            return fail_as_lost(options, result, err);
        }
        if (!none && !is_contiguous(options->log, &file)) {
            continue;
        }
        MS_TRY(state_dir_reset(options->state_dir, &result->engine, err));
        if (none) {
            break;
        }
        rc = snapshot_files_load(options->snapshots, &file, result->engine, NULL, &info, err);
        if (!engine_is_corruption(rc, err)) {
            result->snapshot_index = file.index;
            MS_TRY(rc);
            break;
        }
        engine_close(result->engine);
        result->engine = NULL;
        if (attempt % 2 == 1 && corrupt_count < SNAPSHOT_FILES_KEPT) {
            corrupt[corrupt_count++] = file;
            note_corruption(result, rc, err);
            result->is_lost = false;
        }
        /* The partial state would hide the previous one from the next startup. */
        MS_TRY(state_dir_remove(options->state_dir, state_dir_epoch(options->state_dir), err));
    }
    set_aside(options, corrupt, corrupt_count);
    return MS_OK;
}

static int from_placeholder(const struct rebuild_options *options, struct rebuild_result *result,
                            struct ms_err *err)
{
    result->invalid_reason = "the state is waiting for its repair";
    MS_TRY(state_dir_reset(options->state_dir, &result->engine, err));
    return placeholder_install(result->engine, options->placeholder, err);
}

/* ---- log replay ---- */

static int apply_confs(struct apply *apply, const struct rebuild_log *log, struct catch_up *work,
                       size_t count, struct ms_err *err)
{
    for (size_t i = 0; i < count; i++) {
        size_t len_bytes = 0;
        int rc;

        if (work->entries[i].type == MS_ENTRY_NORMAL) {
            continue;
        }
        rc = log->conf(log->ctx, work->entries[i].index, work->conf, &len_bytes);
        if (rc == MS_ENOENT) {
            continue;
        }
        if (rc != MS_OK) {
            return ms_err_set(err, rc, 0, "cannot read the configuration of entry %llu",
                              (unsigned long long)work->entries[i].index);
        }
        MS_TRY(apply_conf(apply, work->entries[i].index, work->conf, len_bytes, err));
    }
    return MS_OK;
}

/*
 * Returns how many entries can be replayed as one batch. A batch has at most APPLY_CONFS_MAX
 * membership changes.
 *
 * The batch also ends before a membership change whose resulting configuration is missing from the
 * log. The configuration is a separate record, so a power failure can lose it even if the change is
 * committed. Replaying the entry without its configuration would lose the change permanently.
 */
static size_t limit_confs(const struct rebuild_log *log, const struct apply_entry *entries,
                          size_t count)
{
    size_t confs = 0;

    for (size_t i = 0; i < count; i++) {
        if (entries[i].type == MS_ENTRY_NORMAL) {
            continue;
        }
        confs++;
        if (confs > APPLY_CONFS_MAX || entries[i].index > log->conf_index) {
            return i;
        }
    }
    return count;
}

static int catch_up(const struct rebuild_options *options, raft_index committed,
                    struct rebuild_result *result, struct ms_err *err)
{
    const struct rebuild_log *log = options->log;
    raft_index target = committed < log->last_index ? committed : log->last_index;
    struct ms_instant last_progress = ms_clock_now();
    struct catch_up *work = malloc(sizeof(*work));
    struct ms_store_meta meta;
    int rc = MS_OK;

    if (work == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "out of memory while rebuilding the state");
    }
    for (;;) {
        size_t count = BATCH_ENTRIES;
        size_t results = 0;

        engine_meta(result->engine, &meta);
        if (meta.applied >= target) {
            break;
        }
        MS_TRY_GOTO(out, log->read(log->ctx, meta.applied + 1, target + 1, BATCH_BYTES,
                                   work->entries, &count, err));
        if (count == 0 || count > BATCH_ENTRIES) {
            rc = ms_err_set(err, MS_ECORRUPT, 0, "the log has no entry %llu",
                            (unsigned long long)meta.applied + 1);
            goto out;
        }
        count = limit_confs(log, work->entries, count);
        if (count == 0) {
            break;
        }
        MS_TRY_GOTO(out, apply_confs(result->apply, log, work, count, err));
        do {
            /*
             * apply_entries() returns MS_EAGAIN when the caller should send the operation
             * results to clients before it continues. A replay discards all results, so just
             * call the function again.
             */
            rc = apply_entries(result->apply, work->entries, count, work->results, &results, err);
        } while (rc == MS_EAGAIN);
        note_corruption(result, rc, err);
        if (rc != MS_OK) {
            goto out;
        }
        result->entries += count;
        if (options->is_stopped != NULL && options->is_stopped(options->ctx)) {
            break;
        }
        if (options->progress != NULL &&
            ms_clock_elapsed_ns(last_progress, ms_clock_now()) >= PROGRESS_NS) {
            last_progress = ms_clock_now();
            options->progress(options->ctx, meta.applied + count, target);
        }
    }
out:
    free(work);
    return rc;
}

/* Creates the state machine. If the log is full, also describes the state in *info. */
static int load(const struct rebuild_options *options, struct rebuild_result *result,
                struct engine_snapshot_info *info, struct ms_err *err)
{
    MS_TRY(apply_create(result->engine, &result->apply, err));
    if (options->full_log == NULL) {
        return MS_OK;
    }
    engine_meta(result->engine, &info->meta);
    return engine_conf(result->engine, info->conf, &info->conf_bytes, err);
}

/* Loads the state machine from result->engine, and replays the committed entries. */
static int start(const struct rebuild_options *options, struct rebuild_result *result,
                 struct ms_err *err)
{
    struct engine_snapshot_info info = {.conf_bytes = 0};
    raft_index committed = options->log->commit_index;
    const int rc = load(options, result, &info, err);

    note_corruption(result, rc, err);
    MS_TRY(rc);
    if (options->full_log != NULL) {
        MS_TRY(replay_log_raise_commit(options->full_log, options->self, &info, &committed, err));
    }
    return catch_up(options, committed, result, err);
}

static void close_state(struct rebuild_result *result)
{
    apply_destroy(result->apply);
    engine_close(result->engine);
    result->apply = NULL;
    result->engine = NULL;
}

/* Sets result->reused if the existing state is usable. Corruption of that state is not an error. */
static int reuse(const struct rebuild_options *options, struct rebuild_result *result,
                 struct ms_err *err)
{
    int rc;

    MS_TRY_GOTO(out, try_existing(options, result, err));
    if (result->engine != NULL) {
        MS_TRY_GOTO(out, start(options, result, err));
        result->reused = true;
    }
out:
    if (!result->is_lost) {
        return rc;
    }
    close_state(result);
    *result = (struct rebuild_result){.corruption = result->corruption,
                                      .invalid_reason = "the previous state is corrupt"};
    return MS_OK;
}

static int build(const struct rebuild_options *options, struct rebuild_result *result,
                 struct ms_err *err)
{
    const struct state_dir *dir = options->state_dir;
    const struct state_location old = dir->in_use;
    const bool has_old = dir->ops->durable && old.epoch != 0 && !dir->is_incomplete;
    const bool is_corrupt = result->corruption.status != MS_OK;

    MS_TRY(check_log_reaches(options, result, err));
    MS_TRY(options->placeholder != NULL ? from_placeholder(options, result, err)
                                        : from_snapshots(options, result, err));
    /* A valid state may be older than the log if a snapshot was being installed. */
    if (has_old && options->keep != NULL &&
        (is_corrupt || result->snapshot_index < dir->min_applied)) {
        options->keep(options->keep_ctx, old.path);
    }
    return start(options, result, err);
}

int rebuild_open(const struct rebuild_options *options, struct rebuild_result *out,
                 struct ms_err *err)
{
    struct ms_err local_err = {0};
    /* the functions called below read the error details, so the error pointer must not be NULL */
    struct ms_err *used_err = err == NULL ? &local_err : err;
    int rc;

    *out = (struct rebuild_result){0};
    if (options->placeholder == NULL) {
        MS_TRY_GOTO(fail, reuse(options, out, used_err));
        if (!out->reused && options->state_dir->ops->durable) {
            *out = (struct rebuild_result){0};
            MS_TRY_GOTO(fail, reuse(options, out, used_err)); /* One failed read proves nothing. */
        }
    }
    if (!out->reused) {
        MS_TRY_GOTO(fail, build(options, out, used_err));
    }
    MS_TRY_GOTO(fail, state_dir_remove_unused(options->state_dir, used_err));
    return MS_OK;
fail:
    close_state(out);
    return rc;
}
