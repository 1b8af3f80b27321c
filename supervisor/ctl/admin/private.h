/*
 * Helpers shared by the admin and offline commands.
 */
#ifndef METASTORE_SUPERVISOR_CTL_ADMIN_PRIVATE_H
#define METASTORE_SUPERVISOR_CTL_ADMIN_PRIVATE_H

#include <jansson.h>
#include <stdbool.h>

#include "common/err.h"

/*
 * Prints the error and returns the exit status. All failures of the admin and offline commands have
 * the same exit status.
 */
int ctl_failure(const struct ms_err *err);

/*
 * Returns a file name as a JSON string, or NULL if out of memory. If the name is not valid UTF-8,
 * every non-ASCII byte becomes '?'.
 */
json_t *ctl_json_name(const char *name);

/* Prints value as one line of JSON. Returns a negative number on failure or if value is NULL. */
int ctl_json_print(const json_t *value);

/*
 * Connects to the admin socket at path. timeout_s limits each read and write, and 0 means no limit.
 * The caller owns *out_fd.
 */
int ctl_connect(const char *path, int timeout_s, int *out_fd, struct ms_err *err);

/* Writes all of text to the socket fd. Returns MS_EIO on failure. */
int ctl_send_all(int fd, const char *text, struct ms_err *err);

#endif
