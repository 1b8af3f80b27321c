/*
 * State directory of the memory engine: locates the engine's files, records which node owns them,
 * and decides whether they can be reused.
 *
 *   MEMORY-DIR/metastore-UID-HASH/   Mode 0700. HASH identifies the node's data directory.
 *       owner                        Text: format, run id and data directory. Locked while in use.
 *       poisoned                     Crash marker. Empty, unless storaged crashed.
 *       epoch-N/                     One LMDB environment. Each rebuild creates a new epoch.
 *       locks/epoch-N                The environment's lock file. See common/memdb/dirs.h.
 */
#ifndef METASTORE_STORAGED_ENGINE_MEMORY_STATE_DIR_H
#define METASTORE_STORAGED_ENGINE_MEMORY_STATE_DIR_H

#include <stdint.h>

#include "common/base/err.h"
#include "common/ipc/control.h"
#include "storaged/engine/state_dir.h"

struct memory_state_dir_options {
    const char *memory_dir; /* The --memory-dir option. */
    /*
     * True if --memory-dir was not given. It is then not an error if the default directory does not
     * exist.
     */
    bool dir_is_default;
    /*
     * Absolute path of the node's data directory. The engine's files are stored there if memory_dir
     * is unusable.
     */
    const char *node_dir;
    uint64_t data_id; /* Id of the node's data directory. */
    /*
     * Id of this run of the supervisor. The state of an earlier run is never reused: LMDB has no
     * checksums, so corruption while the node was down would go unnoticed.
     */
    uint64_t run_id;
    uint64_t limit_bytes; /* The --memory-limit option. 0 means half of the free space. */
    /*
     * The --quota-backend-bytes option, or 0. It helps to choose where a new state is created, and
     * is ignored if limit_bytes is set. If the quota does not fit in shared memory and the disk has
     * more space, the state is created in node_dir.
     */
    uint64_t wanted_bytes;
    /*
     * Two limits that are derived from the cgroup's memory limit. 0 means no limit. files_bytes_max
     * limits the total size of the engine's files in tmpfs. data_bytes_max is an upper bound on the
     * default value of --memory-limit.
     */
    uint64_t files_bytes_max;
    uint64_t data_bytes_max;
    /*
     * True if an earlier recovery attempt found the state too large for tmpfs. The state is then
     * kept on disk.
     */
    bool exceeds_memory;
    enum ms_worker_end previous_end; /* How the previous storaged process exited. */
};

/* Minimum free space that a file system must have to hold the memory engine's file. */
#define MEMORY_STATE_DIR_BYTES_MIN (UINT64_C(64) << 20)

/*
 * Opens or creates the state directory and locks it. Checks whether the state left by the previous
 * storaged can be reused.
 *
 * The state directory is normally in memory_dir. The data directory is used instead if memory_dir
 * has too little space, is not writable, or contains another user's directory of the same name.
 * After this fallback, storaged keeps using the data directory even after a restart, and error
 * messages name that directory instead of memory_dir.
 *
 * Returns MS_EBUSY if another process holds the lock, and MS_EIO if an explicitly configured
 * memory_dir is not a directory.
 */
int memory_state_dir_open(const struct memory_state_dir_options *options, struct state_dir **out,
                          struct ms_err *err);

/*
 * Removes the state directories in memory_dir whose nodes no longer exist. node_dir is this node's
 * data directory. storaged calls this function before it enters its sandbox.
 */
void memory_state_dir_remove_leftovers(const char *memory_dir, const char *node_dir);

/* ---- accessors for a directory opened by memory_state_dir_open() --------------------------- */

/*
 * Returns a static string that explains why the previous state cannot be reused, or NULL if it can
 * be reused.
 */
const char *memory_state_dir_invalid_reason(const struct state_dir *dir);

/* Returns the effective memory limit, derived from the options and the free space. */
uint64_t memory_state_dir_limit_bytes(const struct state_dir *dir);

/*
 * Returns the reason why the data directory is used instead of memory_dir, or NULL if memory_dir is
 * used. The caller should log the reason as a warning.
 */
const char *memory_state_dir_fallback_reason(const struct state_dir *dir);

/*
 * Prepares to move the engine's file from shared memory to the data directory. Call this function
 * when `engine` has no space for a batch. On success, the caller must exit, and the next storaged
 * process completes the move.
 *
 * Returns MS_ENOSPC if the file is already in the data directory or the batch would not fit there
 * either, and MS_EIO on other failures.
 */
int memory_state_dir_prepare_move(const struct state_dir *dir, struct engine *engine,
                                  struct ms_err *err);

/*
 * Returns the descriptor of the crash marker file, to be passed to crash_marker_install(). The
 * descriptor is borrowed and valid until the state directory is closed.
 */
int memory_state_dir_marker_fd(const struct state_dir *dir);

#endif
