/*
 * Helpers for regular files. The read and write functions retry after EINTR and after short
 * transfers.
 */
#ifndef METASTORE_COMMON_OS_FILE_H
#define METASTORE_COMMON_OS_FILE_H

#include <stdbool.h>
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

#endif
