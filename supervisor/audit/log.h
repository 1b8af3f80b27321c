/*
 * The audit log (--audit-log). Collects records from apid and from the admin socket, and writes
 * them as lines of JSON.
 *
 * The event loop only appends lines to a bounded buffer. A background thread writes them, so a slow
 * file delays nothing. Once a second, it syncs the file, or repeats a failed write. A line is
 * dropped and counted if the buffer is full.
 *
 * Without --audit-log there is no struct audit_log. Each function then takes NULL and does nothing.
 */
#ifndef METASTORE_SUPERVISOR_AUDIT_LOG_H
#define METASTORE_SUPERVISOR_AUDIT_LOG_H

#include <uv.h>

#include "common/config/config.h"
#include "common/ipc/audit_record.h"
#include "common/status/metrics.h"
#include "supervisor/worker/table.h"

struct audit_log;

/* Opens the file. Sets *out to NULL if none is configured. Returns MS_EIO or MS_ENOMEM on failure.
 */
int audit_log_create(uv_loop_t *loop, const struct ms_config *config, struct ms_metrics *metrics,
                     struct audit_log **out, struct ms_err *err);

/*
 * Writes the remaining lines, within a time limit, and closes the file. All workers must have
 * exited. The memory is freed after the loop has run the close callbacks.
 */
void audit_log_destroy(struct audit_log *log);

/* Appends a record of the supervisor itself. */
void audit_log_write(struct audit_log *log, const struct ms_audit_record *record);

/* Opens the file again before any further line is written. A failure is logged. */
void audit_log_reopen(struct audit_log *log);

/*
 * If the new worker process is an apid, sends it a socket for its records. Returns MS_EIO,
 * MS_ENOMEM or an error of ms_control_send().
 */
int audit_log_connect(struct audit_log *log, struct worker *worker, struct ms_err *err);

/*
 * Reads the last audit records of a worker that has exited, and closes the worker's socket. Pass
 * NULL as `cause` after a normal exit. Otherwise the audit log gets a line that warns that records
 * from this worker may be missing.
 */
void audit_log_disconnect(struct audit_log *log, const struct worker *worker, const char *cause);

#endif
