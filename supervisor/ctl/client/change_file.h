/*
 * Reads a temporary file of struct ms_offline_change, which the offline helper has written.
 */
#ifndef METASTORE_SUPERVISOR_CTL_CLIENT_CHANGE_FILE_H
#define METASTORE_SUPERVISOR_CTL_CLIENT_CHANGE_FILE_H

#include "supervisor/ctl/client/buffer.h"
#include "supervisor/ctl/client/record.h"

/* A limit for `input` that is above the size of any key and value. */
#define CHANGE_FILE_BUFFER_BYTES ((size_t)256 << 20)

/*
 * Reads the next item of fd through `input`, and adds its size to *done_bytes. *out points into
 * `input` until the next call, and has an empty key at the end of the file. Returns MS_EIO or the
 * errors of buffer_read().
 */
int change_file_next(int fd, struct buffer *input, struct record *out, uint64_t *done_bytes,
                     struct ms_err *err);

#endif
