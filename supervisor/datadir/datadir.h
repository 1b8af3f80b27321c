/*
 * The node's data directory, DIR/N: this module creates and locks the directory, and checks that
 * the directory belongs to this node.
 *
 * DIR/N/lock is locked with flock() as long as any process of the node is running. Workers inherit
 * the descriptor, so if the supervisor is killed, a new node cannot start while an old worker is
 * still writing. The file contains the supervisor's pid as text.
 *
 * DIR/N/identity is a text file that identifies the owner of the data:
 *
 *     format = 1
 *     id = 1
 *     data-id = 5e0c1d3f92a7b846
 *     storage = memory
 *     raft-log = wal
 *     used = yes
 *
 * format is the cluster version that the directory requires (common/node/identity_file.h). data-id
 * is a random number generated when the directory is created. If a node's data-id changes, the
 * other members know that the node has lost its log and its votes. The "used" line is added later,
 * once the node has applied entries. The id is 0 while a node has not found its id yet. A corrupt
 * or missing file is restored from its copy (identity.h).
 *
 * members_file.h, removal.h, supervisor/start/force_new_cluster.h and
 * supervisor/listen/self_signed.h describe further files of the supervisor. Everything else in the
 * directory belongs to storaged. This module never deletes files.
 */
#ifndef METASTORE_SUPERVISOR_DATADIR_DATADIR_H
#define METASTORE_SUPERVISOR_DATADIR_DATADIR_H

#include <stdint.h>

#include "common/base/err.h"
#include "common/config/config.h"

/* The file that marks a directory which `metastorectl restore` has not completed. */
#define DATADIR_RESTORE_NAME "unfinished-restore"

struct datadir {
    int dir_fd; /* Descriptor of the data directory, owned by this struct. */
    /*
     * Descriptor of the lock file, owned by this struct. The lock is released when the last
     * duplicate of this descriptor is closed.
     */
    int lock_fd;
    int log_lock_fd;  /* Locks the Raft log in --wal-dir, or is -1. Owned by this struct. */
    uint64_t id;      /* The member id in the identity file. */
    uint64_t data_id; /* Random id of the data directory. Never 0. */
    /*
     * True if this node has ever applied log entries. If such a node has an empty Raft log, the
     * node has lost data.
     */
    bool was_used;
};

/* Returns true if a restore into node_dir is running or was interrupted. */
bool datadir_is_being_restored(const char *node_dir);

/*
 * Returns MS_EINVAL if datadir_is_being_restored() is true. A node would otherwise start with an
 * empty or partial store. Returns MS_EIO if the disk fails.
 */
int datadir_check_not_being_restored(const char *node_dir, struct ms_err *err);

/*
 * Creates config->node_dir and its parents (mode 0700) if needed, and locks the directory. Then
 * verifies the identity file, or durably creates it if it is missing. If workers of a dead
 * supervisor still hold the lock, waits briefly for them to exit. Error messages include the path.
 *
 *   MS_EBUSY     Another process holds the lock. The message gives its pid.
 *   MS_EINVAL    The member id, storage engine or log type differs from the configuration, or a
 *                restore into the directory has not finished.
 *   MS_EVERSION  The directory requires a later cluster version. Nothing was written.
 *   MS_ECORRUPT  The identity file cannot be parsed, and has no valid copy.
 *   MS_EIO       Any other failure, such as a read-only file system or missing permissions.
 */
int datadir_open(const struct ms_config *config, struct datadir *out, struct ms_err *err);

/*
 * Makes the checks of datadir_open() without locking or modifying anything. Returns MS_ENOENT if
 * the directory has no identity yet.
 */
int datadir_check(const struct ms_config *config, struct ms_err *err);

/*
 * Like datadir_open(), but for a restore: only creates and locks the directory. Create the identity
 * file with datadir_write_id().
 */
int datadir_lock(const struct ms_config *config, struct datadir *out, struct ms_err *err);

/* The identity of a data directory, as returned by datadir_inspect(). */
struct datadir_info {
    /*
     * Lock file descriptor, owned by this struct, or -1 if there is no lock file. No node can start
     * while the descriptor is open.
     */
    int lock_fd;
    uint64_t id;
    uint64_t data_id;
    uint32_t storage;  /* The storage engine, as an enum ms_storage_kind value. */
    uint32_t raft_log; /* The type of Raft log, as an enum ms_raft_log_kind value. */
    bool was_used;
    /* Unless its status is MS_OK, why the fields above had to be taken from the file's copy. */
    struct ms_err corruption;
    bool is_copy_corrupt;
};

/*
 * Reads the identity of a data directory without modifying anything. Takes a shared lock, which
 * prevents a node from starting until out->lock_fd is closed.
 *
 * Returns MS_EBUSY if a node is running on the directory, and MS_ENOENT if the directory or its
 * identity file does not exist. Returns the other errors as datadir_open() does.
 */
int datadir_inspect(const char *node_dir, struct datadir_info *out, struct ms_err *err);

/* Like datadir_inspect(), but takes no lock, and therefore also works while a node is running. */
int datadir_peek(const char *node_dir, struct datadir_info *out, struct ms_err *err);

/*
 * Takes an exclusive flock() on fd, and gives the processes of a killed node a few seconds to
 * release it. Uses SIGALRM, which only the calling thread may have unblocked. Returns false with
 * errno set on failure: EINTR if the lock is still held.
 */
bool datadir_wait_for_lock(int fd);

/* Returns the Unix time at which the directory was created, or 0 if that is not recorded. */
uint64_t datadir_created_s(const struct datadir *datadir);

/* Calls fsync on a directory to make its entries durable. Returns MS_EIO on failure. */
int datadir_sync(const char *path, struct ms_err *err);

/*
 * Durably adds "used = yes" to the identity file. Blocks on disk I/O. Any thread may call this
 * function, but only one at a time. The caller must set datadir->was_used afterwards. After MS_EIO,
 * the line may or may not have been written.
 */
int datadir_write_used(const struct datadir *datadir, const struct ms_config *config,
                       struct ms_err *err);

/*
 * Durably records config->id in a directory that was opened before the id was known. Returns the
 * same errors as datadir_open().
 */
int datadir_write_id(struct datadir *datadir, const struct ms_config *config, struct ms_err *err);

/*
 * Durably gives the directory a new data id, after its data was replaced. storaged then discards
 * any state that an earlier run left in --memory-dir. Returns MS_EIO on failure.
 */
int datadir_renew_data_id(struct datadir *datadir, const struct ms_config *config,
                          struct ms_err *err);

/*
 * Durably replaces the identity with that of a new directory: no member id, a new data id, and not
 * used. Returns MS_EIO on failure.
 */
int datadir_reset_identity(struct datadir *datadir, const struct ms_config *config,
                           struct ms_err *err);

/* Removes the memory engine's directories if they are empty. All workers must have exited. */
void datadir_remove_memory_dirs(const struct ms_config *config);

/* Closes the directory and the lock file. The lock is released once all workers have exited too. */
void datadir_close(struct datadir *datadir);

#endif
