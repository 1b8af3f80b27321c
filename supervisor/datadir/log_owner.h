/*
 * Ties a Raft log in --wal-dir to one data directory, so that a copy of that directory cannot use
 * the log. A copy has the same data id and the same symbolic link to the log.
 *
 * The log directory metastore-DATA_ID has an owner file next to it, metastore-DATA_ID.owner. The
 * first line holds the inode number and the creation time of the data directory. These two values
 * differ in a copy of the directory, but do not change with a rename, a bind mount or a reboot. The
 * second line is the path at which the data directory was last used. If the file is missing or
 * empty, the log has no owner.
 */
#ifndef METASTORE_SUPERVISOR_DATADIR_LOG_OWNER_H
#define METASTORE_SUPERVISOR_DATADIR_LOG_OWNER_H

#include <limits.h>

#include "common/base/err.h"

#define LOG_OWNER_SUFFIX ".owner"

/*
 * Returns true if `path` leads to an existing log directory that --wal-dir created. Stores the real
 * path of that directory in log_dir.
 */
bool log_owner_resolve(const char *path, char log_dir[static PATH_MAX]);

/*
 * Durably records node_dir as the owner of log_dir, and locks log_dir if it exists. The caller must
 * close *lock_fd, which is -1 if nothing was locked. Returns MS_EBUSY if the log belongs to another
 * data directory or is in use, or MS_EIO.
 */
int log_owner_claim(const char *log_dir, const char *node_dir, int *lock_fd, struct ms_err *err);

/*
 * Returns MS_EBUSY if node_dir links to the log of another data directory, or MS_EIO. Modifies
 * nothing.
 */
int log_owner_check(const char *node_dir, struct ms_err *err);

/*
 * Returns true if the data directory path recorded in log_dir's owner file is the real path of
 * node_dir.
 */
bool log_owner_has_path(const char *log_dir, const char *node_dir);

/* Deletes log_dir and its owner file. The caller must own the log. Returns MS_EIO on failure. */
int log_owner_remove_log(const char *log_dir, struct ms_err *err);

#endif
