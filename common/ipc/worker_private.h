/*
 * Functions that worker.c and worker_send.c share.
 */
#ifndef METASTORE_COMMON_IPC_WORKER_PRIVATE_H
#define METASTORE_COMMON_IPC_WORKER_PRIVATE_H

#include "common/ipc/worker.h"

/* Logs a control channel error and exits the process. */
_Noreturn void ms_worker_exit_on_error(int rc, const struct ms_err *err);

/*
 * Sends a message to the supervisor. Workers send very few messages, so a full channel means that
 * the supervisor has stopped reading. In that case, returns MS_EFULL instead of retrying.
 */
int ms_worker_send(struct ms_worker *worker, enum ms_control_type type, const void *payload,
                   const int *fds, struct ms_err *err);

/* Sends a message without descriptors to the supervisor, and exits the process if that fails. */
void ms_worker_send_or_exit(struct ms_worker *worker, enum ms_control_type type,
                            const void *payload);

/* Like ms_worker_send_or_exit(), but attaches *fd, which the caller still owns. */
void ms_worker_send_fd_or_exit(struct ms_worker *worker, enum ms_control_type type,
                               const void *payload, const int *fd);

/* The event sink of a worker (common/node/event.h). ctx is the struct ms_worker. Thread-safe. */
void ms_worker_send_event(void *ctx, const struct ms_node_event *event);

#endif
