/*
 * Reports the node's state to the service manager, using the sd_notify protocol.
 *
 * Each function that sends a notification returns MS_OK on success, and also if NOTIFY_SOCKET is
 * not set. The function returns MS_EAGAIN if the service manager's socket is full, and MS_EIO or
 * MS_EINVAL if the socket cannot be reached.
 */
#ifndef METASTORE_SUPERVISOR_NODE_NOTIFY_H
#define METASTORE_SUPERVISOR_NODE_NOTIFY_H

#include <stdint.h>

#include "common/base/err.h"

/* Sends READY=1. Never blocks. */
int notify_ready(struct ms_err *err);

/* Sends RELOADING=1. Blocks briefly if the socket is full. */
int notify_reloading(struct ms_err *err);

/* Sends STOPPING=1. Blocks briefly if the socket is full. */
int notify_stopping(struct ms_err *err);

/* Sends the WATCHDOG=1 keep-alive. Never blocks. */
int notify_watchdog(struct ms_err *err);

/*
 * Asks the service manager to extend the startup or shutdown timeout to timeout_ms from now. Never
 * blocks.
 */
int notify_extend(uint64_t timeout_ms, struct ms_err *err);

/* Sets the status line shown by `systemctl status`. Never blocks. */
int notify_status(struct ms_err *err, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/*
 * Returns how often to call notify_watchdog(), which is half of the service manager's watchdog
 * timeout. Returns 0 if the watchdog is disabled.
 */
uint64_t notify_watchdog_interval_ms(void);

#endif
