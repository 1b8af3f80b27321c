/*
 * Updates the first line of a data directory's identity file, "format = N". This line is the only
 * part of the file that storaged changes.
 *
 * N is the cluster version (common/version.h) that a build must support to open the directory.
 * Every build checks this line before it starts its workers, even a build that predates cluster
 * versions. supervisor/datadir/datadir.h describes the rest of the file.
 *
 * A process must hold an exclusive flock() on the directory while it changes the file.
 */
#ifndef METASTORE_COMMON_IDENTITY_FILE_H
#define METASTORE_COMMON_IDENTITY_FILE_H

#include <stdbool.h>
#include <stdint.h>

#include "common/err.h"

#define MS_IDENTITY_FILE_NAME "identity"

/*
 * Durably records that the data directory node_dir requires cluster_version. This build must
 * support that version. Any thread can call this function.
 *
 * Writes nothing if the directory already requires that version or a later one, or if it has no
 * identity file. The number is overwritten in place, so the write succeeds even on a full disk.
 * Returns MS_ECORRUPT if the file's first line is invalid, or MS_EIO.
 */
int ms_identity_file_require_version(const char *node_dir, uint32_t cluster_version,
                                     struct ms_err *err);

/*
 * Locks the data directory, so that the caller can change the identity file. Returns false with
 * errno set on failure.
 */
bool ms_identity_file_lock(int dir_fd);

#endif
