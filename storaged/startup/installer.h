/*
 * Snapshot installer: builds a new engine state from a snapshot, and later destroys the old engine
 * state.
 *
 * Both jobs can take seconds for a large state. They run one at a time on a background thread,
 * while the main thread keeps serving reads.
 */
#ifndef METASTORE_STORAGED_STARTUP_INSTALLER_H
#define METASTORE_STORAGED_STARTUP_INSTALLER_H

#include <stdint.h>

#include "common/base/err.h"
#include "storaged/divergence/quarantine.h"
#include "storaged/engine/engine.h"
#include "storaged/engine/state_dir.h"
#include "storaged/snapshot/files.h"
#include "storaged/snapshot/received_files.h"
#include "storaged/snapshot/received_state.h"
#include "storaged/state_machine/apply.h"

struct installer;

struct installer_options {
    struct state_dir *state_dir; /* this pointer and the pointers below are borrowed */
    const struct ms_config *config;
    const struct snapshot_files *files;
    struct received_files *received;
    struct received_state *received_state; /* may be NULL */
    const struct quarantine *quarantine;   /* may be NULL */
};

/*
 * The outcome of a snapshot installation. If status is MS_OK, the caller owns the objects in the
 * `engine` and `apply` fields.
 */
struct installer_outcome {
    int status;
    struct ms_err err;
    struct snapshot_file file;
    /* true if `file` held a RocksDB checkpoint that is no longer needed */
    bool is_file_deleted;
    struct engine *engine;
    struct apply *apply;
    struct state_location location;
    uint64_t duration_ns;
};

/* Creates an installer and its background thread. Returns MS_ENOMEM or MS_EIO on failure. */
int installer_create(const struct installer_options *options, struct installer **out,
                     struct ms_err *err);

/* Cancels any running job, waits for it, and frees the installer. Accepts NULL. */
void installer_destroy(struct installer *installer);

/* Returns a borrowed descriptor that becomes readable when a job finishes. */
int installer_fd(const struct installer *installer);

/* Returns true while the installer is building a new engine state or destroying the old one. */
bool installer_is_busy(const struct installer *installer);

/*
 * Starts building a state from the received snapshot with the given index and term. The received
 * file becomes one of the node's regular snapshot files, unless it holds a checkpoint. The
 * installer must not be busy (asserted). Returns MS_EAGAIN if a later snapshot is about to
 * replace this one in the log, and MS_ENOSPC or MS_EIO on failure.
 */
int installer_start(struct installer *installer, raft_index index, raft_term term,
                    struct ms_err *err);

/*
 * If the job that builds a state from a snapshot has finished, fills *out and returns MS_OK.
 * Otherwise returns MS_EAGAIN. If the build failed, the partial state has been removed, and
 * out->status is MS_ENOENT, MS_ECORRUPT, MS_EIO, MS_ENOMEM or MS_ENOSPC. MS_ENOSPC means that there
 * is no space for a second state.
 */
int installer_collect(struct installer *installer, struct installer_outcome *out);

/*
 * Takes ownership of an engine and a state machine that are no longer in use. The background thread
 * closes both and removes the state directory numbered `epoch`. Asserts that the installer is not
 * busy.
 */
void installer_destroy_old(struct installer *installer, struct engine *engine, struct apply *apply,
                           uint64_t epoch);

#endif
