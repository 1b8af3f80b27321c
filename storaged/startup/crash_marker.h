/*
 * Crash marker: records in a file that storaged has crashed.
 *
 * After a crash, the memory engine's file cannot be trusted, because a stray write may have
 * corrupted the file. The supervisor normally reports the crash to the next storaged process. The
 * marker covers the case in which the supervisor has died too.
 */
#ifndef METASTORE_STORAGED_STARTUP_CRASH_MARKER_H
#define METASTORE_STORAGED_STARTUP_CRASH_MARKER_H

#include "common/base/err.h"

/*
 * Installs handlers for SIGSEGV, SIGBUS, SIGABRT, SIGILL and SIGFPE that write one byte to
 * marker_fd and then trigger the previous signal action. The handlers also work after a stack
 * overflow in the calling thread. marker_fd must stay open for the life of the process. Call this
 * function only once.
 */
int crash_marker_install(int marker_fd, struct ms_err *err);

/*
 * Writes the crash marker now, so that the next storaged does not reuse the memory engine's file.
 * The marker goes to the descriptor given to crash_marker_install(). Returns MS_EIO on failure.
 */
int crash_marker_set(struct ms_err *err);

#endif
