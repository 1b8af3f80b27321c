#include "storaged/node/install.h"

/*
 * Returns true if a snapshot must be installed, and identifies it in *out.
 *
 * Normally, this is the snapshot that raftd has asked storaged to install. While raftd is down, it
 * is the snapshot recorded in the Raft log, if that snapshot is newer than the engine's state.
 */
static bool find_snapshot_to_install(const struct install *install, struct ms_apply_snapshot *out)
{
    struct log_state state;

    if (applier_pending_snapshot(install->options.applier, out)) {
        return true;
    }
    if (!raftd_links_are_closed(install->options.links)) {
        return false;
    }
    log_store_state(install->options.store, &state);
    *out = (struct ms_apply_snapshot){.index = state.snapshot_index, .term = state.snapshot_term};
    return applier_meta(install->options.applier)->applied < state.snapshot_index;
}

bool install_is_due(const struct install *install)
{
    struct ms_apply_snapshot wanted;

    return install->has_built || find_snapshot_to_install(install, &wanted);
}

enum ms_exit install_exit(int status)
{
    switch (status) {
    /*
     * The new state does not fit next to the old one, and the old state cannot be freed while the
     * apids have it open. Exit with a code that the supervisor treats as a crash, which makes the
     * apids close the old state. The next storaged then rebuilds the state from the snapshot.
     */
    case MS_ENOSPC:
    /* The next storaged process repairs the corruption, or stops if no repair is possible. */
    case MS_ECORRUPT:
    case MS_ENOMEM:
        return MS_EXIT_INTERNAL;
    case MS_EIO:
        return MS_EXIT_DISK;
    default:
        return MS_EXIT_CANNOT_RUN;
    }
}

/* Describes a failed installation in *err, and returns `status`. */
static int install_failed(int status, const struct ms_err *cause, struct ms_err *err)
{
    *err = *cause;
    if (status != MS_ENOSPC) {
        return status;
    }
    return ms_err_set(err, MS_ENOSPC, 0,
                      "not enough space to install the snapshot next to the current state; "
                      "restarting to rebuild from the snapshot: %s",
                      cause->text);
}

static int reject_snapshot(struct install *install)
{
    applier_reject_snapshot(install->options.applier);
    raftd_links_drop_log(install->options.links);
    install->options.report_peer(install->options.ctx, applier_peer(install->options.applier),
                                 "APPLY_SNAPSHOT does not match the snapshot recorded in the log");
    return MS_OK;
}

static int start_install(struct install *install, const struct ms_apply_snapshot *wanted,
                         bool *more, struct ms_err *err)
{
    struct ms_err cause = {.status = MS_OK};
    struct log_state state;
    int rc;

    log_store_state(install->options.store, &state);
    if (wanted->index != state.snapshot_index || wanted->term != state.snapshot_term) {
        *more = true;
        return reject_snapshot(install);
    }
    if (wanted->index <= applier_meta(install->options.applier)->applied) {
        /*
         * The engine's state already includes everything in the snapshot, so storaged only needs to
         * acknowledge the installation to raftd.
         */
        applier_switch(install->options.applier, applier_engine(install->options.applier),
                       applier_state_machine(install->options.applier));
        *more = true;
        return MS_OK;
    }
    (void)reclaimer_pause(install->options.reclaimer);
    rc = installer_start(install->options.installer, wanted->index, wanted->term, &cause);
    return rc == MS_OK || rc == MS_EAGAIN ? MS_OK : install_failed(rc, &cause, err);
}

int install_start_if_due(struct install *install, bool *more, struct ms_err *err)
{
    struct ms_apply_snapshot wanted;

    if (install->has_built || installer_is_busy(install->options.installer) ||
        !find_snapshot_to_install(install, &wanted)) {
        return MS_OK;
    }
    return start_install(install, &wanted, more, err);
}

int install_collect(struct install *install, struct ms_err *err)
{
    struct installer_outcome outcome;

    if (installer_collect(install->options.installer, &outcome) != MS_OK) {
        return MS_OK;
    }
    if (outcome.status != MS_OK) {
        return install_failed(outcome.status, &outcome.err, err);
    }
    install->built = outcome;
    install->has_built = true;
    return MS_OK;
}

struct installer_outcome *install_built(struct install *install)
{
    return install->has_built ? &install->built : NULL;
}

void install_switched(struct install *install)
{
    install->has_built = false;
}

void install_fini(struct install *install)
{
    if (install->has_built) {
        apply_destroy(install->built.apply);
        engine_close(install->built.engine);
    }
}
