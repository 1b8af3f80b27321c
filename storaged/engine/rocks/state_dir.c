/*
 * Opens the newest database in the RocksDB state directory, and creates new databases.
 */
#include "storaged/engine/rocks/state_dir.h"

#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "storaged/disk/dir.h"
#include "storaged/engine/rocks/checkpoint.h"
#include "storaged/engine/state_epochs.h"

struct rocks_state_dir {
    struct state_dir base;
    struct rocks_engine_options engine;
    char overlay_dir[PATH_MAX];    /* the text that engine.overlay_dir points to */
    char checkpoint_dir[PATH_MAX]; /* the same for engine.checkpoint_dir */
};

static void rocks_state_dir_close(struct state_dir *base, bool stopped)
{
    /*
     * The `stopped` argument (true in a graceful shutdown) is ignored, because the database files
     * are always kept for the next startup.
     */
    (void)stopped;
    (void)close(base->dir_fd);
    free(base);
}

static int rocks_state_dir_create(const struct state_dir *base, const char *path,
                                  struct engine **out, struct ms_err *err)
{
    struct rocks_engine_options options = ((const struct rocks_state_dir *)base)->engine;

    options.directory = path;
    return rocks_engine_create(&options, out, err);
}

static int open_received(const struct state_dir *base, const char *path, struct engine **out,
                         struct ms_err *err)
{
    struct rocks_engine_options options = ((const struct rocks_state_dir *)base)->engine;

    options.directory = path;
    options.overlay_dir = NULL;
    return rocks_engine_open(&options, out, err);
}

/* Opens the state in use unless it is outdated. Returns MS_ENOENT if it is incomplete. */
static int open_in_use(struct state_dir *base, bool has_older, struct engine **out,
                       const char **invalid_reason, struct ms_err *err)
{
    struct rocks_engine_options options = ((const struct rocks_state_dir *)base)->engine;
    struct ms_log_position applied = {.index = base->min_applied};

    options.directory = base->in_use.path;
    /*
     * A corrupt MANIFEST can look like an intact one from before the last flushes. Opening the
     * database for writing would delete the files of those flushes, so first find out whether the
     * log can replace them.
     */
    if ((base->min_applied > 0 || has_older) && options.overlay_dir == NULL) {
        MS_TRY(rocks_engine_peek(&options, base->min_applied, &applied, err));
        if (applied.index == 0 && has_older) {
            return MS_ENOENT; /* It was created, but never filled. */
        }
    }
    if (applied.index < base->min_applied) {
        base->outdated = applied;
        *invalid_reason = "the state is older than the log's last snapshot";
        return MS_OK;
    }
    return rocks_engine_open(&options, out, err);
}

static int open_newest(struct state_dir *base, struct engine **out, const char **invalid_reason,
                       struct ms_err *err)
{
    uint64_t newest = 0;
    bool has_older;
    int rc;

    *out = NULL;
    base->is_incomplete = false;
    *invalid_reason = "no previous state exists";
    MS_TRY(state_epochs_scan(base->dir_fd, false, 0, &newest, err));
    if (newest == 0) {
        return MS_OK;
    }
    has_older = state_epochs_has_older(base->dir_fd, newest);
    state_dir_use(base, newest);
    *invalid_reason = NULL;
    rc = open_in_use(base, has_older, out, invalid_reason, err);
    if (rc == MS_ENOENT) {
        base->is_incomplete = true;
        *invalid_reason = "the previous state is incomplete";
        return MS_OK;
    }
    return rc;
}

static int rocks_state_dir_open_existing(struct state_dir *base, struct engine **out,
                                         const char **invalid_reason, struct ms_err *err)
{
    MS_TRY(open_newest(base, out, invalid_reason, err));
    /* An unfinished state must not hide the one that it was to replace, which may be intact. */
    while (base->is_incomplete && state_epochs_has_older(base->dir_fd, base->in_use.epoch)) {
        MS_TRY(state_dir_remove(base, base->in_use.epoch, err));
        MS_TRY(open_newest(base, out, invalid_reason, err));
    }
    return MS_OK;
}

static const struct state_dir_ops rocks_state_dir_ops = {
    .close = rocks_state_dir_close,
    .open_existing = rocks_state_dir_open_existing,
    .create = rocks_state_dir_create,
    .open_received = open_received,
    .durable = true,
};

int rocks_state_dir_open(const char *directory, const struct rocks_engine_options *engine,
                         struct state_dir **out, struct ms_err *err)
{
    struct rocks_state_dir *dir = calloc(1, sizeof(*dir));
    int len;
    int rc;

    if (dir == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "cannot allocate memory for the state directory");
    }
    dir->base.ops = &rocks_state_dir_ops;
    dir->engine = *engine;
    if (engine->overlay_dir != NULL) {
        (void)snprintf(dir->overlay_dir, sizeof(dir->overlay_dir), "%s", engine->overlay_dir);
        dir->engine.overlay_dir = dir->overlay_dir;
    }
    len = snprintf(dir->base.directory, sizeof(dir->base.directory), "%s", directory);
    if (len < 0 || (size_t)len >= sizeof(dir->base.directory)) {
        rc = ms_err_set(err, MS_EINVAL, 0, "the path %s is too long", directory);
        goto out;
    }
    MS_TRY_GOTO(out, disk_dir_open(directory, &dir->base.dir_fd, err));
    (void)snprintf(dir->checkpoint_dir, sizeof(dir->checkpoint_dir), "%s/" ROCKS_CHECKPOINT_DIR,
                   directory);
    dir->engine.checkpoint_dir = dir->checkpoint_dir;
    /* A leftover checkpoint only wastes space, and cannot be removed from a read-only disk. */
    (void)rocks_checkpoint_remove(dir->checkpoint_dir, NULL);
    (void)state_epochs_scan(dir->base.dir_fd, true, STATE_EPOCHS_KEEP_ALL, &(uint64_t){0}, NULL);
    *out = &dir->base;
    dir = NULL;

out:
    free(dir);
    return rc;
}
