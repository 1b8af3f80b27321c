/*
 * offline: a process that works for metastorectl on files that no node uses (common/ipc/offline.h).
 */
#ifndef METASTORE_SUPERVISOR_CTL_ADMIN_OFFLINE_H
#define METASTORE_SUPERVISOR_CTL_ADMIN_OFFLINE_H

#include <sys/types.h>

#include "common/err.h"
#include "common/ipc/offline.h"

struct offline {
    pid_t pid;
    int pidfd;
    int fd; /* the channel */
};

/* Starts the process. MS_EIO. */
int offline_start(struct offline *out, struct ms_err *err);

/* Kills the process, also in the middle of its work, and reaps it. */
void offline_stop(struct offline *offline);

struct offline_events {
    void (*progress)(void *ctx, const struct ms_offline_response *event);
    void (*finding)(void *ctx, const struct ms_offline_response *event);
    void *ctx;
    int signal_fd; /* borrowed; the work is given up when it is readable */
};

/*
 * Has an order carried out; file_fd (borrowed) is -1 or what goes with it. *done is the last news.
 * Errors are those of the work, MS_EAGAIN when interrupted, MS_EPEER when the process died.
 */
int offline_run(struct offline *offline, const struct ms_offline_request *request, int file_fd,
                const struct offline_events *events, struct ms_offline_response *done,
                struct ms_err *err);

#endif
