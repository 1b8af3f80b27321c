/*
 * Reads the cluster key, the secret shared by all members of a cluster.
 */
#ifndef METASTORE_SUPERVISOR_DATADIR_CLUSTER_KEY_H
#define METASTORE_SUPERVISOR_DATADIR_CLUSTER_KEY_H

#include <stdint.h>

#include "common/err.h"
#include "common/ipc/control.h"

/*
 * Reads the cluster key from path. The file holds either MS_CLUSTER_KEY_BYTES raw bytes, or twice
 * as many hex digits with an optional trailing newline.
 *
 * The file must be a regular file that only its owner can access. If root owns the file, the file's
 * group may also have read access, as with credentials provided by a service manager.
 *
 *   MS_ENOENT, MS_EIO  The file cannot be read.
 *   MS_EPERM           Other users have access to the file.
 *   MS_EINVAL          The file does not contain a key.
 *
 * Error messages include the path but never the file's contents.
 */
int cluster_key_read(const char *path, uint8_t key[static MS_CLUSTER_KEY_BYTES],
                     struct ms_err *err);

#endif
