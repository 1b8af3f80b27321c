/*
 * State directory: manages the directories that hold an engine's data, and tracks which of them is
 * in use.
 *
 *   DIRECTORY/epoch-N/   one state: an LMDB environment or a RocksDB database
 *
 * Normally only one state exists. To install a snapshot, a second state is built next to the first
 * and then replaces it. A crash during installation leaves both, and the next start picks the valid
 * state. The engine manages the files within a state, and storaged/startup/rebuild.h checks that
 * the state matches the log.
 */
#ifndef METASTORE_STORAGED_ENGINE_STATE_DIR_H
#define METASTORE_STORAGED_ENGINE_STATE_DIR_H

#include <stdint.h>

#include "common/base/err.h"
#include "storaged/engine/engine.h"

#define STATE_DIR_PATH_BYTES (4096 + 128)

/*
 * The location of one copy of the key-value state, which is an LMDB environment or a RocksDB
 * database.
 */
struct state_location {
    /* unique number of this copy of the key-value state; also part of its directory's name */
    uint64_t epoch;
    char path[STATE_DIR_PATH_BYTES];
};

struct state_dir;

/* Engine-specific operations and properties. */
struct state_dir_ops {
    void (*close)(struct state_dir *state_dir, bool stopped);
    int (*open_existing)(struct state_dir *state_dir, struct engine **out,
                         const char **invalid_reason, struct ms_err *err);
    int (*create)(const struct state_dir *state_dir, const char *path, struct engine **out,
                  struct ms_err *err);
    /* Opens a received checkpoint, on any thread. NULL if the engine has no checkpoints. */
    int (*open_received)(const struct state_dir *state_dir, const char *path, struct engine **out,
                         struct ms_err *err);
    /* Saves an in-memory state to disk at shutdown. NULL if the engine does not need this step. */
    int (*write_shutdown_copy)(const struct state_dir *state_dir, struct engine *engine,
                               uint64_t budget_ms, struct ms_err *err);
    /*
     * True if the flushed state survives a power failure. This decides what happens if the state
     * contradicts the Raft log at startup: if true, corruption is reported; if false, the state is
     * rebuilt.
     */
    bool durable;
    bool shared; /* true if other processes can read the state's files directly */
};

/* Every implementation embeds this struct as its first member and initializes it. */
struct state_dir {
    const struct state_dir_ops *ops;
    int dir_fd; /* descriptor of `directory`, owned by the implementation */
    /* the copy of the key-value state that is in use; its `epoch` field is 0 if there is none */
    struct state_location in_use;
    /* true if the state in use was loaded from the file that was saved at the last shutdown */
    bool from_shutdown_copy;
    /* true if the state in use was never completed; state_dir_reset() then frees its space first */
    bool is_incomplete;
    /*
     * Set by the caller of state_dir_open_existing(): a durable state with a lower applied index is
     * of no use, and is left unmodified.
     */
    raft_index min_applied;
    struct ms_log_position outdated; /* the applied entry of such a state, once one was found */
    char directory[STATE_DIR_PATH_BYTES - 32];
};

/*
 * Closes the state directory. Its engines must already be closed. Pass true for `stopped` in a
 * graceful shutdown. The implementation is then allowed to delete data that can be rebuilt from
 * snapshots and the log. Accepts NULL.
 */
void state_dir_close(struct state_dir *state_dir, bool stopped);

/*
 * Saves an in-memory state to disk as a shutdown copy for the next start. The engine must
 * have no open batch. Returns MS_EAGAIN if budget_ms is not enough time, or MS_ENOSPC, MS_EIO or
 * MS_ENOMEM. After any error, the next start rebuilds the state from snapshots and the log.
 */
int state_dir_write_shutdown_copy(const struct state_dir *state_dir, struct engine *engine,
                                  uint64_t budget_ms, struct ms_err *err);

/*
 * Opens the state left by a previous process. If no usable state exists, sets *out to NULL and
 * *invalid_reason to a static string, and returns MS_OK. If a durable state is corrupt, returns an
 * error for which engine_is_corruption() is true.
 */
int state_dir_open_existing(struct state_dir *state_dir, struct engine **out,
                            const char **invalid_reason, struct ms_err *err);

/*
 * Creates a new, empty key-value state in a new numbered directory, and starts using it. Returns
 * MS_ENOSPC, MS_EIO or MS_ENOMEM on failure.
 */
int state_dir_reset(struct state_dir *state_dir, struct engine **out, struct ms_err *err);

/*
 * Removes all copies of the key-value state except the one in use. Call this function when recovery
 * is complete. Returns MS_EIO on failure.
 */
int state_dir_remove_unused(struct state_dir *state_dir, struct ms_err *err);

/*
 * Creates the directory for a new copy of the key-value state, next to the copy in use. Returns
 * MS_ENOSPC or MS_EIO on failure.
 */
int state_dir_new_epoch(struct state_dir *state_dir, struct state_location *out,
                        struct ms_err *err);

/* Sets *out to the location of the state with number `epoch`. May be called from any thread. */
void state_dir_locate(const struct state_dir *state_dir, uint64_t epoch,
                      struct state_location *out);

/* Creates an empty engine at the given location. May be called from any thread. */
int state_dir_create_engine(const struct state_dir *state_dir,
                            const struct state_location *location, struct engine **out,
                            struct ms_err *err);

/*
 * Starts using the copy of the key-value state at the given location. Returns the directory number
 * of the copy that was used before.
 */
uint64_t state_dir_switch(struct state_dir *state_dir, const struct state_location *location);

/*
 * Removes the copy of the key-value state that has directory number `epoch`. That copy must not be
 * in use. A missing copy is not an error. Any thread can call this function. Returns MS_EIO on
 * failure.
 */
int state_dir_remove(const struct state_dir *state_dir, uint64_t epoch, struct ms_err *err);

/*
 * Returns the epoch of the key-value state in use. The epoch is the number in the name of that
 * state's directory.
 */
uint64_t state_dir_epoch(const struct state_dir *state_dir);

/*
 * Returns the directory from which other processes read the current key-value state, or "" if they
 * must read through storaged. The string is valid until state_dir_switch() or state_dir_close() is
 * called.
 */
const char *state_dir_path(const struct state_dir *state_dir);

/*
 * Starts using an existing copy of the key-value state. `epoch` is the unique number of that copy.
 * Only implementations of struct state_dir call this function.
 */
void state_dir_use(struct state_dir *state_dir, uint64_t epoch);

#endif
