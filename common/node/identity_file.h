/*
 * Updates the first line of a data directory's identity file, "format = N". storaged changes no
 * other part of the file. For the format of the whole file, see supervisor/datadir/datadir.h.
 *
 * N is the cluster version (common/node/version.h) that a build must support to open the directory.
 * Every build checks N before it starts its workers. This includes old builds that know nothing
 * about cluster versions.
 *
 * A process must hold an exclusive flock() on the directory while it changes the file.
 */
#ifndef METASTORE_COMMON_NODE_IDENTITY_FILE_H
#define METASTORE_COMMON_NODE_IDENTITY_FILE_H

#include <stdint.h>

#include "common/base/err.h"
#include "common/os/file_copy.h"

#define MS_IDENTITY_FILE_NAME      "identity"
#define MS_IDENTITY_COPY_NAME      MS_IDENTITY_FILE_NAME MS_FILE_COPY_SUFFIX
#define MS_IDENTITY_FILE_BYTES_MAX 512

/*
 * Durably records in the identity file and its copy that node_dir requires cluster_version.
 * This build must support that version. The function is thread-safe, and works even on a full disk,
 * because it overwrites the version in place.
 *
 * Does nothing if there is no identity file, or if the recorded version is already high enough.
 * Returns MS_ECORRUPT if the file's first line is invalid, or MS_EIO on an I/O error.
 */
int ms_identity_file_require_version(const char *node_dir, uint32_t cluster_version,
                                     struct ms_err *err);

/*
 * Locks the data directory, so that the caller can change the identity file. Returns false with
 * errno set on failure.
 */
bool ms_identity_file_lock(int dir_fd);

#endif
