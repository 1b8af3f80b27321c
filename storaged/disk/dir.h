/*
 * Helpers for directories whose contents must survive a power failure.
 */
#ifndef METASTORE_STORAGED_DISK_DIR_H
#define METASTORE_STORAGED_DISK_DIR_H

#include <stdint.h>

#include "common/base/err.h"

/*
 * Creates the directory with mode 0700 if it is missing. The parent must exist. Then fsyncs the
 * directory and its parent. This also persists directory entries that an earlier process created
 * but did not sync.
 *
 * If out_fd is not NULL, it receives a descriptor that the caller must close. On failure, leaves
 * *out_fd unchanged and returns MS_ENOSPC, MS_EIO or, if the path is too long, MS_EINVAL.
 */
int disk_dir_open(const char *path, int *out_fd, struct ms_err *err);

/*
 * Checks that a directory can safely be passed to a library that opens every file in it. Returns
 * MS_ECORRUPT if the directory contains a special file such as a FIFO, because opening that file
 * would block forever. A missing directory is not an error. Returns MS_EIO if the directory cannot
 * be read.
 */
int disk_dir_check(const char *path, struct ms_err *err);

/* Returns true if the directory is on a read-only file system. */
bool disk_dir_is_read_only(const char *path);

/* Returns the free space on the directory's file system, or UINT64_MAX if it is unknown. */
uint64_t disk_dir_free_bytes(int dir_fd);

#endif
