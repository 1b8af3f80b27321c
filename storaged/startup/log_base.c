/*
 * Chooses between the existing state and the snapshots, without the help of the log.
 */
#include "storaged/startup/log_base.h"

#include <string.h>

#include "common/base/log.h"
#include "storaged/disk/node_dirs.h"
#include "storaged/divergence/placeholder.h"
#include "storaged/startup/corrupt_log.h"
#include "storaged/startup/rocks_setup.h"

static int from_snapshots(struct snapshot_files *files, struct engine_snapshot_info *out,
                          struct ms_err *err)
{
    struct snapshot_file file;

    while (snapshot_files_get(files, 0, &file) == MS_OK) {
        int rc = snapshot_files_info(files, &file, out, err);

        if (!engine_is_corruption(rc, err)) {
            return rc;
        }
        MS_TRY(snapshot_files_quarantine(files, &file, err));
    }
    memset(out, 0, sizeof(*out));
    return MS_OK;
}

static int from_engine(const struct state_dir *state_dir, struct engine *engine,
                       const struct snapshot_files *files, struct engine_snapshot_info *out,
                       struct ms_err *err)
{
    struct engine_snapshot *snapshot = NULL;
    struct snapshot_file file;
    struct ms_store_meta meta;
    int rc = MS_OK;

    engine_meta(engine, &meta);
    if (meta.applied <= out->meta.applied) {
        return MS_OK;
    }
    MS_TRY(engine_snapshot_begin(engine, &snapshot, err));
    if (!state_dir->ops->durable) {
        ms_log(MS_LOG_INFO, "saving the state before the corrupt log is replaced",
               MS_F_U64("applied", meta.applied));
        MS_TRY_GOTO(out, snapshot_files_write(files, engine, snapshot, NULL, &file, err));
    }
    engine_snapshot_info(engine, snapshot, out);
out:
    engine_snapshot_end(engine, snapshot);
    return rc;
}

int log_base_find(struct state_dir *state_dir, struct snapshot_files *files, raft_index min_applied,
                  struct engine_snapshot_info *out, struct ms_err *err)
{
    const char *invalid_reason = NULL;
    struct engine *engine = NULL;
    int rc;

    MS_TRY(from_snapshots(files, out, err));
    state_dir->min_applied = min_applied;
    MS_TRY_GOTO(out, state_dir_open_existing(state_dir, &engine, &invalid_reason, err));
    if (engine != NULL) {
        rc = from_engine(state_dir, engine, files, out, err);
    }
out:
    engine_close(engine);
    return engine_is_corruption(rc, err) ? MS_OK : rc;
}

raft_index log_base_last_flush(const struct ms_config *config, const struct log_mark *mark)
{
    const bool is_replaced = mark->record.loss.end.index != 0 && corrupt_log_has_state(config);

    return is_replaced ? 0 : placeholder_read_flushed(config);
}

raft_index log_base_min_applied(const struct ms_config *config, const struct log_mark *mark,
                                struct log_store *log, const struct snapshot_files *files)
{
    struct snapshot_file newest = {.index = 0};
    struct log_state state;

    log_store_state(log, &state);
    (void)snapshot_files_get(files, 0, &newest);
    /* A log that continues from the state has accepted that state already. */
    if (mark->record.loss.end.index == 0 || newest.index + 1 < state.first_index) {
        return 0;
    }
    return log_base_last_flush(config, mark);
}

int log_base_restore_summary(const struct ms_config *config, struct log_store *log,
                             struct snapshot_files *files, struct ms_err *err)
{
    char path[MS_CONFIG_PATH_BYTES];
    struct engine_snapshot_info base;
    struct state_dir *state_dir = NULL;
    struct log_state state;
    int rc;

    if (config->storage != MS_STORAGE_ROCKSDB ||
        placeholder_describe(config, log, files, &base, err) == MS_OK) {
        return MS_OK;
    }
    MS_TRY(node_dirs_path(config, NODE_DIR_ROCKS_STATE, path, err));
    MS_TRY(rocks_setup_open_state_dir(config, path, &state_dir, err));
    log_store_state(log, &state);
    rc = log_base_find(state_dir, files, state.snapshot_index, &base, err);
    state_dir_close(state_dir, false);
    MS_TRY(rc);
    if (quarantine_fits_log(log, base.meta.applied, base.meta.applied_term) &&
        !placeholder_save_header(config, &base)) {
        return ms_err_set(err, MS_EIO, 0,
                          "cannot start until " MS_NODE_FILE_SUMMARY " can be written");
    }
    return MS_OK;
}
