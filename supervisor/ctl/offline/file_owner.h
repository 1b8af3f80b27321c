/*
 * Changes the owner of a restored data directory. This is needed when root restores the data of a
 * node that runs as another user.
 */
#ifndef METASTORE_SUPERVISOR_CTL_OFFLINE_FILE_OWNER_H
#define METASTORE_SUPERVISOR_CTL_OFFLINE_FILE_OWNER_H

#include <stddef.h>
#include <sys/stat.h>

#include "common/base/err.h"

/*
 * Durably changes the owner of `path`, and of everything below it, to the user and group in
 * `owner`. Does nothing unless the caller is root and the new owner is a different user. Returns
 * MS_EIO on failure.
 *
 * Parent directories that the restore created also get the new owner. The first present_bytes bytes
 * of `path` name the directory that already existed.
 *
 * Symbolic links are not followed, because another user could have placed one in the existing
 * directory.
 */
int file_owner_set(const char *path, size_t present_bytes, const struct stat *owner,
                   struct ms_err *err);

#endif
