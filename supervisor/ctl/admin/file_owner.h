/*
 * owner: root may make a data dir for a node that runs as another user, and the files must then be
 * that user's.
 */
#ifndef METASTORE_SUPERVISOR_CTL_ADMIN_FILE_OWNER_H
#define METASTORE_SUPERVISOR_CTL_ADMIN_FILE_OWNER_H

#include <stddef.h>
#include <sys/stat.h>

#include "common/err.h"

/*
 * Gives path with all that is in it, and the directories above it down from its first present_bytes
 * bytes (an existing directory), to owner's user and group, durably. Follows no links: others may
 * write to that directory. Does nothing unless called by root for somebody else. MS_EIO: refused.
 */
int file_owner_set(const char *path, size_t present_bytes, const struct stat *owner,
               struct ms_err *err);

#endif
