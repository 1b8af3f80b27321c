/*
 * Implements --wal-dir, which keeps the Raft log outside the data directory.
 *
 * The log is stored in WAL_DIR/metastore-DATA_ID, and its usual place in the data directory becomes
 * a symbolic link. storaged and the offline commands follow that link, so they need no option.
 * Because the name contains the data id, several nodes can share WAL_DIR. A copy of a data
 * directory has the same data id and would use the same log. log_owner.h prevents that.
 */
#ifndef METASTORE_SUPERVISOR_DATADIR_WAL_DIR_H
#define METASTORE_SUPERVISOR_DATADIR_WAL_DIR_H

#include "common/base/err.h"
#include "common/config/config.h"
#include "supervisor/datadir/datadir.h"

#define WAL_DIR_PATH_BYTES (MS_CONFIG_PATH_BYTES + 64)

/* etcd names a file of its log SEQUENCE-INDEX.wal, whereas metastore uses SEQUENCE.wal. */
#define WAL_DIR_ETCD_PATTERN "[0-9a-f]*-*[0-9a-f].wal"

/* Writes the path in config->wal_dir of the log of the data directory with this data id. */
void wal_dir_log_path(const struct ms_config *config, uint64_t data_id,
                      char dst[static WAL_DIR_PATH_BYTES]);

/*
 * Checks --wal-dir, and modifies nothing. Call this before datadir_open() creates the identity
 * file.
 *
 * Returns MS_EINVAL if --wal-dir is below the log's usual place in the data directory. Also returns
 * it if the data directory's disk is probably not mounted: the directory is new, but --wal-dir
 * holds a log of etcd or a log that was last used with this directory's path. Returns MS_EIO on
 * failure.
 */
int wal_dir_check(const struct ms_config *config, struct ms_err *err);

/*
 * Makes the data directory's link to the Raft log point into config->wal_dir, which is created if
 * necessary. A log that is stored elsewhere is moved there. If the move is interrupted, the next
 * call completes it. If --wal-dir was set in an earlier run but is not set now, the log stays where
 * it is, and is still claimed and locked.
 *
 *   MS_ENOENT  The node has had a log, but it is in neither the data directory nor --wal-dir.
 *   MS_EBUSY   A log belongs to another data directory.
 *   MS_EIO     Any other failure.
 */
int wal_dir_link(struct datadir *datadir, const struct ms_config *config, struct ms_err *err);

#endif
