/*
 * Helpers for regular files. The read and write functions retry after EINTR and after short
 * transfers.
 */
#ifndef METASTORE_COMMON_OS_FILE_H
#define METASTORE_COMMON_OS_FILE_H

#include <stddef.h>
#include <sys/types.h>

/*
 * Opens a regular file like openat(), adding O_CLOEXEC. flags must not include O_CREAT. Returns the
 * descriptor, or -1 with errno set.
 *
 * A FIFO, socket or device could block forever, so it is rejected with EISNAM ("Is a named type
 * file"). A directory is rejected with EISDIR.
 */
int ms_file_open(int dir_fd, const char *name, int flags);

/*
 * Returns true if `path` exists and is not a regular file. Reading such a file could block forever.
 * Use this check before passing a path to a library that opens the file itself.
 */
bool ms_file_is_special(const char *path);

/* Closes fd. Does nothing if fd is negative. */
void ms_file_close(int fd);

/*
 * Reads len_bytes at `offset`. Returns the number of bytes read, or -1 with errno set. Fewer than
 * len_bytes are read only at the end of the file.
 */
ssize_t ms_file_read_at(int fd, void *dst, size_t len_bytes, off_t offset);

/* Like ms_file_read_at(), but reads at the file position, so it also works on a pipe. */
ssize_t ms_file_read(int fd, void *dst, size_t len_bytes);

/*
 * Writes len_bytes at offset. Returns false with errno set on failure, in which case part of the
 * data may have been written.
 */
bool ms_file_write_at(int fd, const void *data, size_t len_bytes, off_t offset);

/*
 * Atomically and durably replaces the file `name` in the directory dir_fd with one that holds
 * `data` and has mode 0600. The data first goes to a file with the extension ".new" instead of the
 * one that `name` has, and a crash can leave that file behind. Returns false with errno set on
 * failure, after which `name` has either its old or its new content.
 */
bool ms_file_replace(int dir_fd, const char *name, const void *data, size_t len_bytes);

/* The beginning of the names of temporary files and directories. */
#define MS_FILE_SCRATCH_PREFIX "scratch-"

/*
 * Creates a file in `directory` that disappears when it is closed. Returns the descriptor, or -1
 * with errno set. Without O_TMPFILE, a crash can leave an empty file with MS_FILE_SCRATCH_PREFIX.
 */
int ms_file_open_temporary(const char *directory);

/* Returns $TMPDIR, or else /var/tmp, which unlike /tmp is normally on a disk. */
const char *ms_file_temporary_dir(void);

#endif
