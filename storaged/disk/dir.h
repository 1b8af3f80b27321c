/*
 * disk_dir: a directory for files that must survive a power cut.
 */
#ifndef METASTORE_STORAGED_DISK_DIR_H
#define METASTORE_STORAGED_DISK_DIR_H

#include <dirent.h>
#include <stdbool.h>
#include <stdint.h>

#include "common/err.h"

/*
 * Makes the directory (mode 0700) if it is not there; its parent must be. Its name and the names in
 * it are durable on MS_OK, also those that a process before this one gave and did not live to sync:
 * what is written later lies below them. out_fd (may be NULL): the directory, the caller's.
 * MS_ENOSPC, MS_EIO, MS_EINVAL (the path is too long): *out_fd is untouched.
 */
int disk_dir_open(const char *path, int *out_fd, struct ms_err *err);

/*
 * Whether a library that opens whatever it finds may have the directory: MS_ECORRUPT if there is
 * something that is neither file nor directory, such as a FIFO, which would hold it for ever. What
 * is missing, the directory itself too, is left to the library. MS_EIO.
 */
int disk_dir_check(const char *path, struct ms_err *err);

/* Whether the directory lies on a disk that takes no writes at all. */
bool disk_dir_is_read_only(const char *path);

/* Room that is left on the directory's disk; UINT64_MAX if that cannot be told. */
uint64_t disk_dir_free_bytes(int dir_fd);

/* Opens a listing of a directory without giving its descriptor away. NULL and errno on failure. */
DIR *disk_dir_list(int dir_fd);

#endif
