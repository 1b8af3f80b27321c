/*
 * Manages the directories that hold the key-value state. This file has the code that all engines
 * share.
 */
#include "storaged/engine/state_dir.h"

#include <stdio.h>

#include "storaged/engine/state_epochs.h"

void state_dir_locate(const struct state_dir *state_dir, uint64_t epoch, struct state_location *out)
{
    out->epoch = epoch;
    (void)snprintf(out->path, sizeof(out->path), "%s/" STATE_EPOCH_FORMAT, state_dir->directory,
                   epoch);
}

void state_dir_close(struct state_dir *state_dir, bool stopped)
{
    if (state_dir != NULL) {
        state_dir->ops->close(state_dir, stopped);
    }
}

int state_dir_write_shutdown_copy(const struct state_dir *state_dir, struct engine *engine,
                                  uint64_t budget_ms, struct ms_err *err)
{
    return state_dir->ops->write_shutdown_copy == NULL
               ? MS_OK
               : state_dir->ops->write_shutdown_copy(state_dir, engine, budget_ms, err);
}

int state_dir_open_existing(struct state_dir *state_dir, struct engine **out,
                            const char **invalid_reason, struct ms_err *err)
{
    return state_dir->ops->open_existing(state_dir, out, invalid_reason, err);
}

int state_dir_new_epoch(struct state_dir *state_dir, struct state_location *out, struct ms_err *err)
{
    uint64_t epoch;

    MS_TRY(state_epochs_create(state_dir->dir_fd, state_dir->in_use.epoch, &epoch, err));
    state_dir_locate(state_dir, epoch, out);
    return MS_OK;
}

int state_dir_create_engine(const struct state_dir *state_dir,
                            const struct state_location *location, struct engine **out,
                            struct ms_err *err)
{
    return state_dir->ops->create(state_dir, location->path, out, err);
}

uint64_t state_dir_switch(struct state_dir *state_dir, const struct state_location *location)
{
    uint64_t before = state_dir->in_use.epoch;

    state_dir->in_use = *location;
    return before;
}

int state_dir_remove_unused(struct state_dir *state_dir, struct ms_err *err)
{
    uint64_t newest;

    return state_epochs_scan(state_dir->dir_fd, true, state_dir->in_use.epoch, &newest, err);
}

int state_dir_reset(struct state_dir *state_dir, struct engine **out, struct ms_err *err)
{
    struct state_location location;

    if (state_dir->is_incomplete) {
        MS_TRY(state_dir_remove(state_dir, state_dir->in_use.epoch, err));
    }
    MS_TRY(state_dir_new_epoch(state_dir, &location, err));
    state_dir->is_incomplete = false;
    state_dir->from_shutdown_copy = false;
    (void)state_dir_switch(state_dir, &location);
    if (!state_dir->ops->durable) {
        /*
         * an in-memory engine never reuses the previous copy of the key-value state, so free that
         * copy now
         */
        MS_TRY(state_dir_remove_unused(state_dir, err));
    }
    return state_dir_create_engine(state_dir, &location, out, err);
}

int state_dir_remove(const struct state_dir *state_dir, uint64_t epoch, struct ms_err *err)
{
    return state_epochs_remove(state_dir->dir_fd, epoch, err);
}

uint64_t state_dir_epoch(const struct state_dir *state_dir)
{
    return state_dir->in_use.epoch;
}

const char *state_dir_path(const struct state_dir *state_dir)
{
    return state_dir->ops->shared ? state_dir->in_use.path : "";
}

void state_dir_use(struct state_dir *state_dir, uint64_t epoch)
{
    state_dir_locate(state_dir, epoch, &state_dir->in_use);
}
