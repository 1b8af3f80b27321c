/*
 * Appends lines to the audit log's file, which can be a regular file, a FIFO or a device.
 *
 * These functions can block on a slow disk, so the event loop must not call them while the node is
 * running. A full FIFO causes only a short wait, because it is opened in non-blocking mode.
 * Standard output and standard error keep their own mode, so they can block indefinitely.
 */
#ifndef METASTORE_SUPERVISOR_AUDIT_FILE_H
#define METASTORE_SUPERVISOR_AUDIT_FILE_H

#include <stddef.h>

#include "common/base/err.h"

struct audit_file {
    int fd; /* -1 while no file is open */
    bool is_regular;
    bool is_shared; /* standard output or standard error, to which others write too */
    bool ends_in_partial_line;
};

/*
 * Opens or creates the file at `path`, and closes the previous file. On failure, returns MS_EIO and
 * keeps the previous file. For /dev/stdout and /dev/stderr, duplicates the descriptor, and changes
 * neither its blocking mode nor the file's permissions.
 */
int audit_file_open(struct audit_file *file, const char *path, struct ms_err *err);

/*
 * Appends complete lines, and sets *done_bytes to the number of bytes written. Returns MS_EAGAIN if
 * a FIFO stays full, or MS_EIO if a write fails. The caller then passes the remaining bytes again.
 */
int audit_file_append(struct audit_file *file, const char *lines, size_t len_bytes,
                      size_t *done_bytes, struct ms_err *err);

/* Makes the lines in a regular file durable. Returns MS_EIO on failure. */
int audit_file_sync(const struct audit_file *file, struct ms_err *err);

#endif
