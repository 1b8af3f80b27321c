/*
 * Remembers that a leader has found the data directory to be an older copy.
 *
 * Only a leader that has this member's earlier acknowledgments can tell. After the next restart
 * there may be no such leader, and the member could help elect one that lacks acknowledged writes.
 * The file holds the data id, so it does not apply once the directory has a new identity. It
 * ends with a checksum line and has an identical copy (common/os/file_copy.h). Either file is a
 * mark.
 */
#ifndef METASTORE_SUPERVISOR_DATADIR_OUTDATED_H
#define METASTORE_SUPERVISOR_DATADIR_OUTDATED_H

#include <stdint.h>

#include "common/base/err.h"
#include "common/os/file_copy.h"

#define OUTDATED_FILE_NAME "outdated"
#define OUTDATED_COPY_NAME OUTDATED_FILE_NAME MS_FILE_COPY_SUFFIX

/* Durably marks the directory as outdated. Returns MS_EIO on failure. */
int outdated_write(const char *node_dir, uint64_t data_id, struct ms_err *err);

/* Returns MS_ECORRUPT, with the remedy, if the directory is marked. A corrupt mark counts. */
int outdated_check(const char *node_dir, uint64_t data_id, struct ms_err *err);

#endif
