/*
 * Marks and deletes the data directory of a member that was removed from the cluster while running
 * with --auto-membership.
 *
 * The marker is a file named "removed" that contains the cluster id in decimal. It is renamed to
 * "discarding" before the data is deleted. If the node crashes during the deletion, the next start
 * finds "discarding" and finishes the deletion.
 */
#ifndef METASTORE_SUPERVISOR_DATADIR_REMOVAL_H
#define METASTORE_SUPERVISOR_DATADIR_REMOVAL_H

#include <stdint.h>

#include "common/base/err.h"
#include "common/config/config.h"
#include "supervisor/datadir/datadir.h"

#define REMOVAL_FILE_NAME "removed"

struct removal {
    bool is_removed;
    bool is_discarding;
    uint64_t cluster_id; /* 0 if the member never learned it. */
};

/* Reads the state of the directory. Returns MS_EIO, or MS_ECORRUPT if the file is invalid. */
int removal_read(const struct datadir *datadir, const struct ms_config *config, struct removal *out,
                 struct ms_err *err);

/* Durably marks the directory as that of a removed member. Returns MS_EIO on failure. */
int removal_write(const struct datadir *datadir, const struct ms_config *config,
                  uint64_t cluster_id, struct ms_err *err);

/* Undoes removal_write(). The member's data is kept. Returns MS_EIO on failure. */
int removal_clear(const struct ms_config *config, struct ms_err *err);

/* Returns true if the directory holds a Raft log, a snapshot or a RocksDB state. */
bool removal_finds_data(const struct datadir *datadir);

/*
 * Deletes the Raft log and the key-value state of a removed member, and gives its data directory a
 * new identity. A subdirectory that is a mount point, or a symbolic link that the operator created,
 * is emptied instead of deleted. Other files, such as text logs and backups, are kept. Returns
 * MS_EIO on failure.
 */
int removal_discard(struct datadir *datadir, const struct ms_config *config, struct ms_err *err);

#endif
