/*
 * The data directory that `metastorectl restore` creates.
 *
 * The restore builds the directory in place. Its first step creates the file DATADIR_RESTORE_NAME,
 * which keeps a node from starting, and its last step deletes that file. If the restore is
 * interrupted in between, the next restore discards its files and starts again.
 */
#ifndef METASTORE_SUPERVISOR_CTL_OFFLINE_RESTORE_TARGET_H
#define METASTORE_SUPERVISOR_CTL_OFFLINE_RESTORE_TARGET_H

#include <stddef.h>
#include <sys/stat.h>

#include "common/base/err.h"
#include "common/config/config.h"
#include "supervisor/datadir/datadir.h"

struct restore_target {
    const struct ms_config *config; /* Borrowed. */
    struct datadir datadir;
    int marker_fd;    /* The locked file DATADIR_RESTORE_NAME, or -1. */
    bool is_repeated; /* True if an earlier restore into the directory did not finish. */
    /* Lengths of the longest prefixes of node_dir and wal_dir that existed before the restore. */
    size_t present_bytes;
    size_t wal_present_bytes;
    struct stat owner; /* Holds the user and group that will own the files. */
};

/*
 * Creates config->node_dir, marks it as unfinished and locks it. Call restore_target_close()
 * afterwards, even after an error. Returns MS_EEXIST if the directory has other files than those of
 * an unfinished restore, MS_EBUSY if a node or another restore is using it, or MS_EIO.
 */
int restore_target_open(struct restore_target *target, const struct ms_config *config,
                        struct ms_err *err);

/*
 * Writes the supervisor's files, and links the log to config->wal_dir if that is set. Returns the
 * errors of wal_dir_link().
 */
int restore_target_prepare(struct restore_target *target, struct ms_err *err);

/* Durably makes the directory usable, once storaged's files are durable. Can return MS_EIO. */
int restore_target_commit(struct restore_target *target, struct ms_err *err);

/*
 * Unlocks the directory. If the restore was not committed, first deletes its files. No helper
 * process may be writing to them.
 *
 * `status` is the result of the restore. If the restore rejected its input, the directory is left
 * as it was found. After an interruption or a failure of the disk, it stays marked as unfinished.
 */
void restore_target_close(struct restore_target *target, int status);

#endif
