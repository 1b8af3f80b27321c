/*
 * Records that a node with --id and --join has become a member.
 *
 * A node that reuses an id replays the removal of the member that had it before. Only this record
 * tells that node from one that was removed itself. The file "joined" holds a log index, and a
 * checksum that depends on the data id, so it does not apply to a later use of the directory.
 */
#ifndef METASTORE_SUPERVISOR_DATADIR_JOINED_H
#define METASTORE_SUPERVISOR_DATADIR_JOINED_H

#include <stdint.h>

#include "common/base/err.h"
#include "supervisor/datadir/datadir.h"

/* Durably records a log index at which this node is a member. Returns MS_EIO on failure. */
int joined_write(const struct datadir *datadir, const char *node_dir, uint64_t index,
                 struct ms_err *err);

/* Returns the recorded index, or 0 if the file is missing or invalid. A member writes it again. */
uint64_t joined_read(const struct datadir *datadir);

#endif
