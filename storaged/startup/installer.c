#include "storaged/startup/installer.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/clock.h"
#include "common/base/log.h"
#include "common/os/work_thread.h"
#include "storaged/divergence/placeholder.h"

/* While a job runs, the background thread owns the `outcome` field and all fields after it. */
struct installer {
    struct installer_options options;
    struct ms_work_thread thread;
    /* true if the background job destroys the old state; false if it builds a new state */
    bool destroys_old;
    bool keeps_file;  /* true if a quarantined member's repair will install the snapshot again */
    bool is_in_place; /* true if the files of the new state have already been received */
    struct installer_outcome outcome;
    struct engine_snapshot_info info;
    uint64_t epoch; /* epoch number (the N in the directory name epoch-N) of the state to remove */
};

/* ---- background thread ---- */

static void close_state(struct installer_outcome *outcome)
{
    apply_destroy(outcome->apply);
    engine_close(outcome->engine);
    outcome->apply = NULL;
    outcome->engine = NULL;
}

static int build(struct installer *installer, struct ms_err *err)
{
    const struct installer_options *options = &installer->options;
    struct installer_outcome *outcome = &installer->outcome;

    MS_TRY(received_files_adopt(options->received, outcome->file.index, outcome->file.term,
                                &outcome->file, err));
    MS_TRY(state_dir_create_engine(options->state_dir, &outcome->location, &outcome->engine, err));
    MS_TRY(snapshot_files_load(options->files, &outcome->file, outcome->engine,
                               &installer->thread.cancel, &installer->info, err));
    placeholder_save_summary(options->config, outcome->engine);
    MS_TRY(apply_create(outcome->engine, &outcome->apply, err));
    if (installer->info.is_checkpoint && !installer->keeps_file) {
        outcome->is_file_deleted = true;
        /* The new state is durable. If the file remains, the next start removes it. */
        (void)snapshot_files_unlink(options->files, &outcome->file, NULL);
    }
    return MS_OK;
}

static int open_in_place(struct installer *installer, struct ms_err *err)
{
    const struct installer_options *options = &installer->options;
    struct installer_outcome *outcome = &installer->outcome;
    const char *path = outcome->location.path;
    struct ms_store_meta meta = {0};
    struct engine_stats stats;
    int rc;

    MS_TRY(received_state_unlabel(path, err));
    rc = options->state_dir->ops->open_received(options->state_dir, path, &outcome->engine, err);
    if (rc != MS_ENOENT) {
        MS_TRY(rc);
        engine_meta(outcome->engine, &meta);
    }
    if (meta.applied != outcome->file.index || meta.applied_term != outcome->file.term) {
        installer->is_in_place = false; /* These files are not the state, so remove them. */
        return ms_err_set(err, MS_ECORRUPT, 0, "%s: the checkpoint does not match its header",
                          path);
    }
    placeholder_save_summary(options->config, outcome->engine);
    outcome->is_file_deleted = true;
    engine_stats(outcome->engine, &stats);
    outcome->file.size_bytes = stats.file_bytes;
    return apply_create(outcome->engine, &outcome->apply, err);
}

static void run_build(struct installer *installer)
{
    struct installer_outcome *outcome = &installer->outcome;
    struct ms_instant began = ms_clock_now();

    outcome->status = installer->is_in_place ? open_in_place(installer, &outcome->err)
                                             : build(installer, &outcome->err);
    outcome->duration_ns = ms_clock_elapsed_ns(began, ms_clock_now());
    if (outcome->status == MS_OK) {
        return;
    }
    close_state(outcome);
    /* A state that was received in place is the only copy, so the next start tries it again. */
    if (!installer->is_in_place) {
        /* If the removal fails, the next start removes the directory. */
        (void)state_dir_remove(installer->options.state_dir, outcome->location.epoch, NULL);
    }
}

static void destroy_old(struct installer *installer)
{
    struct ms_err err = {.status = MS_OK};

    close_state(&installer->outcome);
    if (state_dir_remove(installer->options.state_dir, installer->epoch, &err) != MS_OK) {
        ms_log_err(MS_LOG_WARN, "cannot remove the old state directory", &err);
    }
}

static void run(void *ctx)
{
    struct installer *installer = ctx;

    if (installer->destroys_old) {
        destroy_old(installer);
    } else {
        run_build(installer);
    }
}

/* ---- main thread ---- */

int installer_create(const struct installer_options *options, struct installer **out,
                     struct ms_err *err)
{
    struct installer *installer = calloc(1, sizeof(*installer));
    int rc;

    if (installer == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "out of memory creating the snapshot installer");
    }
    installer->options = *options;
    rc = ms_work_thread_init_normal_priority(&installer->thread, run, installer, err);
    if (rc != MS_OK) {
        free(installer);
        return rc;
    }
    *out = installer;
    return MS_OK;
}

int installer_fd(const struct installer *installer)
{
    return installer->thread.done_fd;
}

bool installer_is_busy(const struct installer *installer)
{
    return installer->thread.busy;
}

int installer_start(struct installer *installer, raft_index index, raft_term term,
                    struct ms_err *err)
{
    assert(!installer->thread.busy);
    memset(&installer->outcome, 0, sizeof(installer->outcome));
    installer->outcome.file = (struct snapshot_file){.index = index, .term = term};
    installer->destroys_old = false;
    installer->keeps_file =
        installer->options.quarantine != NULL && installer->options.quarantine->is_active;
    installer->is_in_place = false;
    if (installer->options.received_state == NULL) {
        MS_TRY(
            state_dir_new_epoch(installer->options.state_dir, &installer->outcome.location, err));
    } else {
        MS_TRY(received_state_place(installer->options.received_state, &installer->outcome.file,
                                    &installer->outcome.location, &installer->is_in_place, err));
    }
    ms_work_thread_start(&installer->thread);
    return MS_OK;
}

int installer_collect(struct installer *installer, struct installer_outcome *out)
{
    if (!ms_work_thread_collect(&installer->thread) || installer->destroys_old) {
        return MS_EAGAIN;
    }
    *out = installer->outcome;
    return MS_OK;
}

void installer_destroy_old(struct installer *installer, struct engine *engine, struct apply *apply,
                           uint64_t epoch)
{
    assert(!installer->thread.busy);
    installer->outcome.engine = engine;
    installer->outcome.apply = apply;
    installer->epoch = epoch;
    installer->destroys_old = true;
    ms_work_thread_start(&installer->thread);
}

void installer_destroy(struct installer *installer)
{
    if (installer == NULL) {
        return;
    }
    ms_work_thread_fini(&installer->thread);
    if (installer->thread.busy) {
        /* close a state that was built but never returned by installer_collect() */
        close_state(&installer->outcome);
    }
    free(installer);
}
