/*
 * Runs a request in a helper process (common/ipc/offline.h), before the workers are started.
 */
#ifndef METASTORE_SUPERVISOR_WORKER_HELPER_H
#define METASTORE_SUPERVISOR_WORKER_HELPER_H

#include "common/base/err.h"
#include "common/ipc/offline.h"

/*
 * Starts the helper that handles the request from the executable program_fd, and waits for its
 * result. file_fd is sent with the request unless it is -1. Both descriptors are borrowed. SIGTERM
 * and SIGINT must be blocked; if one arrives, the function returns MS_EAGAIN.
 */
int helper_run(int program_fd, const struct ms_offline_request *request, int file_fd,
               struct ms_offline_response *done, struct ms_err *err);

#endif
