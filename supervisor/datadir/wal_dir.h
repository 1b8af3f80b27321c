/*
 * Implements --wal-dir, which keeps the Raft log outside the data directory.
 *
 * The log is stored in WAL_DIR/metastore-DATA_ID, and its usual place in the data directory becomes
 * a symbolic link. storaged and the offline commands follow that link, so they need no option.
 * Because the name contains the data id, several nodes can share WAL_DIR. A copy of a data
 * directory has the same data id, so log_owner.h ties the log to the original.
 */
#ifndef METASTORE_SUPERVISOR_DATADIR_WAL_DIR_H
#define METASTORE_SUPERVISOR_DATADIR_WAL_DIR_H

#include "common/config/config.h"
#include "common/err.h"
#include "supervisor/datadir/datadir.h"

/* etcd names a file of its log SEQUENCE-INDEX.wal, whereas metastore uses SEQUENCE.wal. */
#define WAL_DIR_ETCD_PATTERN "*-*.wal"

/*
 * Returns MS_EINVAL if the data directory is new although --wal-dir holds a log of etcd, or a log
 * that was last used at the data directory's path. The directory's disk is then probably not
 * mounted. Returns MS_EIO on failure. Call this before datadir_open() gives the directory an
 * identity.
 */
int wal_dir_check_new(const struct ms_config *config, struct ms_err *err);

/*
 * Makes the data directory's link point into config->wal_dir, which is created if necessary. A log
 * that is stored elsewhere is moved there. If the move is interrupted, the next call completes it.
 * Even if --wal-dir is not set, a log that the option placed earlier is claimed and locked.
 *
 * Returns MS_ENOENT if the node has had a log that is now in neither place, MS_EINVAL if --wal-dir
 * is below the log's usual place, MS_EBUSY if a log belongs to another data directory, or MS_EIO.
 */
int wal_dir_link(struct datadir *datadir, const struct ms_config *config, struct ms_err *err);

#endif
