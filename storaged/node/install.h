/*
 * Snapshot installation: replaces the state with a snapshot received from the leader. The log has
 * already been reset to start after that snapshot.
 *
 * The new state is built next to the old state, which keeps serving reads. Then storaged switches
 * to the new state, notifies the apids with STORE_OPENED, and finally notifies raftd with
 * APPLY_DONE. If storaged dies before the switch, the next storaged process rebuilds the state from
 * the snapshot file.
 */
#ifndef METASTORE_STORAGED_NODE_INSTALL_H
#define METASTORE_STORAGED_NODE_INSTALL_H

#include "common/base/exit_codes.h"
#include "storaged/node/raftd_links.h"
#include "storaged/space/reclaimer.h"
#include "storaged/startup/installer.h"

/* All pointers are borrowed. */
struct install_options {
    struct installer *installer; /* builds the new state in the background */
    struct applier *applier;
    struct reclaimer *reclaimer;
    struct raftd_links *links;
    struct log_store *store; /* used only for reading */
    /* called if raftd has violated the protocol; its links are already closing */
    void (*report_peer)(void *ctx, const struct ms_link_info *peer, const char *text);
    void *ctx;
};

/* Set `options` and zero the other fields to initialize it. */
struct install {
    struct install_options options;
    bool has_built; /* true if `built` holds a new state that storaged has not yet switched to */
    struct installer_outcome built;
};

/* Closes a new state that was built but never used. */
void install_fini(struct install *install);

/*
 * Returns true if a snapshot is being installed, or must be installed before a new raftd can
 * connect.
 */
bool install_is_due(const struct install *install);

/*
 * Starts building a new state if an installation is due and has not begun. Sets *more if another
 * iteration is needed. After an error the process must exit with install_exit().
 */
int install_start_if_due(struct install *install, bool *more, struct ms_err *err);

/*
 * Collects the outcome of building the state. Call it when the installer's descriptor is readable.
 * After an error the process must exit with install_exit().
 */
int install_collect(struct install *install, struct ms_err *err);

/* Returns the new state once it is built, and otherwise NULL. The pointer points into `install`. */
struct installer_outcome *install_built(struct install *install);

/* Records that the caller has switched to the new state, and now owns it. */
void install_switched(struct install *install);

/*
 * Returns storaged's exit code for an installation that failed with `status`. After the restart,
 * storaged rebuilds the state from the snapshot file.
 */
enum ms_exit install_exit(int status);

#endif
