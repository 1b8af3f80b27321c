/*
 * Runs the offline helper, a child process that reads and writes the storage files of a stopped
 * node. common/ipc/offline.h defines the protocol.
 */
#ifndef METASTORE_SUPERVISOR_WORKER_OFFLINE_H
#define METASTORE_SUPERVISOR_WORKER_OFFLINE_H

#include <sys/types.h>

#include "common/base/err.h"
#include "common/ipc/offline.h"

struct offline {
    pid_t pid;
    int pidfd;
    int fd; /* Socket connected to the offline helper process. */
};

/* Starts the helper process. Returns MS_EIO on failure. */
int offline_start(struct offline *out, struct ms_err *err);

/*
 * Like offline_start(), but the helper inherits the borrowed input_fd, and request->file receives
 * its path. The helper may not open the descriptors of a parent that has read a password.
 */
int offline_start_with_input(int input_fd, struct ms_offline_request *request, struct offline *out,
                             struct ms_err *err);

/* Like offline_start(), but runs the helper `name` of the borrowed executable program_fd. */
int offline_start_helper(int program_fd, const char *name, struct offline *out, struct ms_err *err);

/* Kills the helper, even in the middle of a request, and reaps it. */
void offline_stop(struct offline *offline);

struct offline_events {
    void (*progress)(void *ctx, const struct ms_offline_response *event);
    void (*finding)(void *ctx, const struct ms_offline_response *event);
    void *ctx;
    /*
     * Borrowed descriptor. The request to the offline helper is abandoned when this descriptor
     * becomes readable.
     */
    int signal_fd;
};

/*
 * Sends a request to the offline helper process and waits for the request to complete, passing
 * progress and findings to the callbacks. file_fd is a borrowed descriptor to send with the
 * request, or -1. *done receives the helper's final message.
 *
 * Returns the helper's error, MS_EAGAIN if interrupted by a signal, or MS_EPEER if the helper died.
 */
int offline_run(struct offline *offline, const struct ms_offline_request *request, int file_fd,
                const struct offline_events *events, struct ms_offline_response *done,
                struct ms_err *err);

#endif
