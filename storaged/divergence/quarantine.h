/*
 * Quarantine: the durable record that this member's state has diverged, and the steps of a repair.
 *
 * The record is a file in the node's directory, because the state itself cannot be trusted. Each
 * step of a repair replaces the file atomically, and can be repeated after a crash:
 *
 *   1. The file is created. The member stops serving, and saves its state for the operator.
 *   2. The file names a snapshot from the leader that is complete, durable and covered by the log.
 *   3. The next storaged discards the state and the older snapshots, and rebuilds the state from
 *      that snapshot and the log.
 *   4. The file is renamed to NODE_FILE_COPIED, which ends the quarantine.
 *
 * No step writes to the log, so the member keeps its entries, its term and its vote. If the state
 * is unreadable, an empty state (a placeholder) stands in for it during the repair, and the
 * member goes straight to step 4 if its files verify later (node/state_reread.h).
 */
#ifndef METASTORE_STORAGED_DIVERGENCE_QUARANTINE_H
#define METASTORE_STORAGED_DIVERGENCE_QUARANTINE_H

#include <stdatomic.h>

#include "common/base/err.h"
#include "common/config/config.h"
#include "storaged/engine/engine.h"
#include "storaged/log/store.h"
#include "storaged/snapshot/files.h"

struct quarantine {
    bool is_active;
    bool is_state_kept;
    /*
     * true if an empty state temporarily replaces this member's unreadable state; see placeholder.h
     */
    bool has_placeholder;
    bool is_only_unreadable; /* true if the state behind the placeholder is right if it verifies */
    bool is_unread;          /* true if the quarantine file is unreadable or invalid */
    /* log index of the leader's snapshot to rebuild from; 0 if no snapshot has been received */
    raft_index index;
    raft_term term;
    /*
     * True if the state came from another member's snapshot, and no comparison of the members'
     * state hashes has confirmed it yet. The file NODE_FILE_COPIED exists in that case.
     */
    bool is_copy;
};

/*
 * Reads the quarantine file from the node's directory. If the file is corrupt, the member is
 * treated as quarantined and the repair starts from the beginning. Returns MS_EIO if the file
 * exists but cannot be opened.
 */
int quarantine_load(const struct ms_config *config, struct quarantine *out, struct ms_err *err);

/*
 * Durably creates or replaces the quarantine file. An unread file may be intact, so it is left
 * alone until the leader's snapshot has arrived. Returns MS_ENOSPC or MS_EIO on failure.
 */
int quarantine_store(const struct ms_config *config, const struct quarantine *quarantine,
                     struct ms_err *err);

/*
 * Durably records that this member's state is no longer diverged. Call this once the state is
 * rebuilt. Returns MS_ENOSPC or MS_EIO on failure.
 */
int quarantine_end(const struct ms_config *config, struct quarantine *quarantine,
                   struct ms_err *err);

/*
 * Durably records whether the state is an unconfirmed copy. The state is such a copy if it came
 * from another member and no comparison of state hashes (state check) has confirmed it yet. Returns
 * MS_ENOSPC or MS_EIO on failure.
 */
int quarantine_set_copy(const struct ms_config *config, bool is_copy, struct ms_err *err);

/*
 * Returns true if the Raft log continues without a gap from the snapshot with this index and term.
 */
bool quarantine_fits_log(struct log_store *log, raft_index index, raft_term term);

/*
 * Prepares the directory NODE_DIR_DIVERGED for a new copy of this member's diverged state: creates
 * the directory, or deletes the previous copy from it. May be called from any thread. Returns
 * MS_ENOSPC or MS_EIO on failure.
 */
int quarantine_discard_kept(const struct ms_config *config, struct ms_err *err);

/*
 * Saves this member's diverged state as a snapshot file in the directory NODE_DIR_DIVERGED. May be
 * called from any thread. Returns MS_EAGAIN if *cancel became true, and MS_ENOSPC if the file would
 * take disk space that is needed to repair the member. Engine and disk errors are passed on.
 */
int quarantine_keep_state(const struct ms_config *config, const struct engine *engine,
                          struct engine_snapshot *snapshot, uint64_t state_bytes,
                          const atomic_bool *cancel, struct ms_err *err);

/*
 * Keeps one of the member's snapshot files in NODE_DIR_DIVERGED as a hard link. May be called from
 * any thread. Returns MS_ENOSPC or MS_EIO on failure.
 */
int quarantine_keep_file(const struct ms_config *config, const struct snapshot_file *file,
                         struct ms_err *err);

/*
 * Moves the directory `path`, which holds a closed and corrupt database, into NODE_DIR_DIVERGED, in
 * place of any earlier copy. Returns MS_ENOSPC or MS_EIO on failure.
 */
int quarantine_keep_database(const struct ms_config *config, const char *path, struct ms_err *err);

/*
 * Saves a diverged state for the operator, by moving the databases of a closed on-disk engine to
 * the directory NODE_DIR_DIVERGED. If that directory already holds data from an earlier attempt,
 * deletes the engine's databases instead. Returns MS_ENOSPC or MS_EIO on failure.
 */
int quarantine_move_state(const struct ms_config *config, struct ms_err *err);

#endif
