/*
 * Prints the results and errors of the admin, offline and backup commands.
 */
#ifndef METASTORE_SUPERVISOR_CTL_CLI_RESULT_H
#define METASTORE_SUPERVISOR_CTL_CLI_RESULT_H

#include <jansson.h>

#include "common/base/err.h"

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

/*
 * Prints value as one line of JSON that is safe for a terminal. Returns a negative number on
 * failure or if value is NULL.
 */
int ctl_json_print(const json_t *value);

#endif
