/*
 * Frees large files in steps. Freeing one at once takes up to a second for each GB, and meanwhile
 * the file system can delay the log's writes, whichever thread or process does it.
 */
#ifndef METASTORE_STORAGED_DISK_TRASH_H
#define METASTORE_STORAGED_DISK_TRASH_H

#include "common/base/err.h"

#define TRASH_FILE_BYTES_MIN (32 << 20)

/*
 * Calls run(ctx), which frees disk space, on a thread for which nobody waits. Returns false without
 * calling it if too many such threads are running, or none can be started.
 */
bool trash_start(void (*run)(void *ctx), void *ctx);

/* Returns true while such a thread is running. */
bool trash_is_busy(void);

/* Empties a large file in steps if it has no name. Nobody else may use it. Accepts -1. */
void trash_shrink(int fd);

/*
 * Like unlinkat(), but a thread frees a large file, unless disk space is short or too many files
 * are waiting. Any thread may call this function.
 */
int trash_unlink(int dir_fd, const char *name);

/* Like ms_file_open(). Only this descriptor and its copies keep the data after trash_unlink(). */
int trash_open_reader(int dir_fd, const char *name);

/* Like ms_file_close(), but uses a thread if that could free a large file. */
void trash_close_reader(int fd);

/* Like ms_dir_remove(), but waits for the disk between large files. */
int trash_remove_dir(int at_fd, const char *path, struct ms_err *err);

#endif
