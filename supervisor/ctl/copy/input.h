/*
 * Reads the input of an import, which is checked in one pass and written in another.
 */
#ifndef METASTORE_SUPERVISOR_CTL_COPY_INPUT_H
#define METASTORE_SUPERVISOR_CTL_COPY_INPUT_H

#include "common/base/bytes.h"
#include "common/base/err.h"

/* Receives a line, which may be empty, without its end. An error ends the iteration. */
typedef int copy_input_fn(void *ctx, struct ms_bytes line, bool has_newline, struct ms_err *err);

/* Visits the remaining lines of `fd`. Only one of them is in memory at a time. */
int copy_input_each_line(int fd, copy_input_fn *visit, void *ctx, struct ms_err *err);

/* Returns true if `fd` is a regular file, which can be read twice. */
bool copy_input_is_file(int fd);

/*
 * Like copy_input_each_line(), but lets the lines be read once more. A file returns to its
 * position. Other input is copied as it is visited, and *copy_fd becomes that copy. The caller must
 * close it, even after an error.
 */
int copy_input_check(int fd, copy_input_fn *visit, void *ctx, int *copy_fd, struct ms_err *err);

#endif
