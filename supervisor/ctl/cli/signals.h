/*
 * Delivers termination signals through a signalfd, so that long operations can stop gracefully.
 */
#ifndef METASTORE_SUPERVISOR_CTL_CLI_SIGNALS_H
#define METASTORE_SUPERVISOR_CTL_CLI_SIGNALS_H

#include "common/base/err.h"

/*
 * Blocks SIGINT, SIGTERM and SIGHUP, and returns a descriptor that becomes readable when one of
 * them arrives. The caller owns *out_fd. An ignored SIGHUP stays ignored. Also ignores SIGPIPE and
 * SIGXFSZ.
 */
int ctl_signals_open(int *out_fd, struct ms_err *err);

/*
 * Makes the signalfd from ctl_signals_open() report every signal that would terminate the process,
 * except SIGKILL and the signals for hardware faults. If with_child is true, it also reports
 * SIGCHLD.
 */
int ctl_signals_extend(int fd, bool with_child, struct ms_err *err);

/* Lets the signals of ctl_signals_open() end the process again, including a pending one. */
void ctl_signals_unblock(void);

/* Returns true if a signal is pending on fd, without consuming it. */
bool ctl_signals_pending(int fd);

/* Consumes one pending signal and returns its number, or 0 if none is pending. Never blocks. */
int ctl_signals_read(int fd);

#endif
