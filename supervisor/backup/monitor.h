/*
 * Progress and cancellation of the work on backups.
 */
#ifndef METASTORE_SUPERVISOR_BACKUP_MONITOR_H
#define METASTORE_SUPERVISOR_BACKUP_MONITOR_H

#include <poll.h>
#include <stdint.h>

/* Receives the progress of a long operation on a backup, and can cancel the operation. */
struct backup_monitor {
    /* Is called whenever the operation has advanced. total_bytes is 0 if it is unknown. */
    void (*progress)(void *ctx, const char *what, uint64_t done_bytes, uint64_t total_bytes);
    void *ctx;
    /* The operation fails with MS_EAGAIN once this borrowed descriptor is readable. May be -1. */
    int cancel_fd;
};

/* Returns true as soon as the operation is canceled, or false after wait_ms. */
static inline bool backup_is_canceled(const struct backup_monitor *monitor, int wait_ms)
{
    struct pollfd cancel = {.fd = monitor->cancel_fd, .events = POLLIN};

    return poll(&cancel, 1, wait_ms) > 0;
}

#endif
