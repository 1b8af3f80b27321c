/*
 * Changes the owner of a restored data directory. This is needed when root restores the data of a
 * node that runs as another user.
 */
#ifndef METASTORE_SUPERVISOR_CTL_ADMIN_FILE_OWNER_H
#define METASTORE_SUPERVISOR_CTL_ADMIN_FILE_OWNER_H

#include <stddef.h>
#include <sys/stat.h>

#include "common/err.h"

/*
 * Durably sets the user and group of path, and of everything below it, to those of owner. The first
 * present_bytes bytes of path name a directory that existed before. The directories between that
 * one and path are changed too.
 *
 * Symbolic links are not followed, because other users may have write access to the existing
 * directory. Does nothing unless the caller is root and owner is not. Returns MS_EIO on failure.
 */
int file_owner_set(const char *path, size_t present_bytes, const struct stat *owner,
                   struct ms_err *err);

#endif
