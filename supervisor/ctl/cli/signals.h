/*
 * signals: those that end long work in order, as a descriptor.
 */
#ifndef METASTORE_SUPERVISOR_CTL_CLI_SIGNALS_H
#define METASTORE_SUPERVISOR_CTL_CLI_SIGNALS_H

#include <stdbool.h>

#include "common/err.h"

/*
 * From now on SIGINT, SIGTERM and SIGHUP make *out_fd (the caller's) readable and do nothing else,
 * so that a command can clean up before it ends. A SIGHUP that is ignored stays so.
 */
int ctl_signals_open(int *out_fd, struct ms_err *err);

/* From now on SIGCHLD makes it readable, too. */
int ctl_signals_add_child(int fd, struct ms_err *err);

/* Whether one is pending; it stays so. */
bool ctl_signals_pending(int fd);

/* Consumes a pending signal and returns its number; 0 if there is none. Never blocks. */
int ctl_signals_read(int fd);

#endif
