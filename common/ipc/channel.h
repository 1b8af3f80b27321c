/*
 * A worker's end of the control channel to the supervisor. Workers use it through worker.h.
 */
#ifndef METASTORE_COMMON_IPC_CHANNEL_H
#define METASTORE_COMMON_IPC_CHANNEL_H

#include "common/ipc/control.h"

/* Logs a control channel error and exits the process. */
[[noreturn]] void ms_channel_exit_on_error(int rc, const struct ms_err *err);

/*
 * Sends a message to the supervisor. Workers send very few messages, so a full channel means that
 * the supervisor has stopped reading. In that case, returns MS_EFULL instead of retrying.
 */
int ms_channel_send(int channel_fd, enum ms_control_type type, const void *payload, const int *fds,
                    struct ms_err *err);

/* Sends a message without descriptors to the supervisor, and exits the process if that fails. */
void ms_channel_send_or_exit(int channel_fd, enum ms_control_type type, const void *payload);

/* Like ms_channel_send_or_exit(), but attaches *fd, which the caller still owns. */
void ms_channel_send_fd_or_exit(int channel_fd, enum ms_control_type type, const void *payload,
                                const int *fd);

/* The event sink of a worker (common/node/event.h). ctx points to channel_fd. Thread-safe. */
void ms_channel_send_event(void *ctx, const struct ms_node_event *event);

#endif
