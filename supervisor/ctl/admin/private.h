/*
 * ctl_private: what the commands for a node and its files share.
 */
#ifndef METASTORE_SUPERVISOR_CTL_ADMIN_PRIVATE_H
#define METASTORE_SUPERVISOR_CTL_ADMIN_PRIVATE_H

#include <jansson.h>
#include <stdbool.h>

#include "common/err.h"

/* Prints the error, and returns the exit status: these commands have one for all failures. */
int ctl_failure(const struct ms_err *err);

/*
 * The name of a file as a JSON string. Names may be any bytes: in one that is not UTF-8 all but
 * ASCII becomes '?'. NULL: out of memory.
 */
json_t *ctl_json_name(const char *name);

/* Prints value (NULL: out of memory) as one line. Negative on failure, as printf. */
int ctl_json_print(const json_t *value);

/* Connects to a node. timeout_s: of each single reading and writing; 0: none. */
int ctl_connect(const char *path, int timeout_s, int *out_fd, struct ms_err *err);

int ctl_send_all(int fd, const char *text, struct ms_err *err);

#endif
