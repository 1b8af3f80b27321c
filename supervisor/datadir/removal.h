/*
 * The data directory of a member that was removed while it ran with --auto-membership.
 *
 * The file "removed" marks such a directory, and contains the cluster id in decimal. Before the
 * data is deleted, the file is renamed to "discarding", so that a start after a crash completes the
 * deletion.
 */
#ifndef METASTORE_SUPERVISOR_DATADIR_REMOVAL_H
#define METASTORE_SUPERVISOR_DATADIR_REMOVAL_H

#include <stdbool.h>
#include <stdint.h>

#include "common/config/config.h"
#include "common/err.h"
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

/* Deletes the mark, and keeps the data. Returns MS_EIO on failure. */
int removal_clear(const struct ms_config *config, struct ms_err *err);

/* Returns true if the directory holds a Raft log, a snapshot or a RocksDB state. */
bool removal_finds_data(const struct datadir *datadir);

/*
 * Deletes the Raft log and the state in a marked directory, and gives it the identity of a new
 * directory. Mount points and the targets of an operator's links are emptied, and stay in place.
 * Other files, such as logs and backups, are kept. Returns MS_EIO on failure.
 */
int removal_discard(struct datadir *datadir, const struct ms_config *config, struct ms_err *err);

#endif
