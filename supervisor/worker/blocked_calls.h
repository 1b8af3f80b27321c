/*
 * Reports the system calls that a worker's sandbox blocks (common/sandbox/syscalls.h).
 *
 * Every blocked call is counted in a metric. Each kind of call is logged only once per worker
 * process, so that a worker cannot flood the log.
 */
#ifndef METASTORE_SUPERVISOR_WORKER_BLOCKED_CALLS_H
#define METASTORE_SUPERVISOR_WORKER_BLOCKED_CALLS_H

#include <uv.h>

#include "common/base/err.h"
#include "common/status/metrics.h"
#include "supervisor/worker/table.h"

struct blocked_calls;

/*
 * Starts to handle the blocked calls of the worker's current process. Takes ownership of
 * `listener`, even on failure. Returns MS_ENOMEM or MS_EIO on failure. The worker's blocked calls
 * then fail without a report.
 */
int blocked_calls_create_take(uv_loop_t *loop, const struct worker *worker,
                              struct ms_metrics_page *metrics, int listener,
                              struct blocked_calls **out, struct ms_err *err);

/* Closes the listener. The memory is freed in the next loop iteration. `calls` may be NULL. */
void blocked_calls_destroy(struct blocked_calls *calls);

#endif
