/*
 * The part of a data directory's identity file that storaged changes: its first line, "format = N".
 *
 * N is the cluster version (common/version.h) that a build must support to open the directory.
 * Every build checks this line before it starts its workers, including the builds that predate
 * cluster versions. supervisor/datadir/datadir.h describes the rest of the file.
 *
 * A process that changes the file holds an exclusive flock() on the directory meanwhile.
 */
#ifndef METASTORE_COMMON_IDENTITY_FILE_H
#define METASTORE_COMMON_IDENTITY_FILE_H

#include <stdbool.h>
#include <stdint.h>

#include "common/err.h"

#define MS_IDENTITY_FILE_NAME "identity"

/*
 * Durably records that node_dir requires a cluster version, which this build must support. Writes
 * nothing if the directory already requires that version or a later one, or has no identity file.
 * The number is overwritten in place, so a full disk does not make the call fail. Any thread may
 * call this function. Returns MS_ECORRUPT if the first line is invalid, or MS_EIO.
 */
int ms_identity_file_require_version(const char *node_dir, uint32_t cluster_version,
                                     struct ms_err *err);

/* Locks the directory for a change of the identity file. Returns false with errno set on failure.
 */
bool ms_identity_file_lock(int dir_fd);

#endif
