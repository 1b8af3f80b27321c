/*
 * Scheduled backups. This module decides when a backup or an archive segment is due, runs the
 * backup helper (supervisor/backup/helper.h), and reports the outcome in the log and the metrics.
 * It never touches the backup directory or the data.
 *
 * The backup directory is the only persistent state. At startup, the time in the name of the newest
 * backup tells when the next one is due. From then on, the schedule uses a monotonic clock.
 * Recurring checks confirm that the directory still holds what the schedule has written.
 */
#ifndef METASTORE_SUPERVISOR_BACKUP_SCHEDULE_H
#define METASTORE_SUPERVISOR_BACKUP_SCHEDULE_H

#include <uv.h>

#include "common/base/err.h"
#include "common/config/config.h"
#include "common/status/metrics.h"
#include "common/status/status_page.h"
#include "supervisor/datadir/datadir.h"

struct backup_schedule;

/* The parts of the node that the schedule borrows. They must outlive it. */
struct backup_schedule_node {
    uv_loop_t *loop;
    const struct ms_config *config;
    const struct datadir *datadir;
    struct ms_status_page *status_page;
    struct ms_metrics *metrics;
    int program_fd; /* The executable, from which the helper is started. */
};

/*
 * Reads the key file, and starts the schedule once the event loop runs. Call it before the
 * supervisor gives up its privileges. Returns MS_ENOMEM, or an error of backup_keys_load(). If *out
 * has been set, the caller must destroy it, even after an error.
 */
int backup_schedule_create(const struct backup_schedule_node *node, struct backup_schedule **out,
                           struct ms_err *err);

/* Reports that all workers have become ready. No backup is written before that. */
void backup_schedule_on_serving(struct backup_schedule *schedule);

/*
 * Applies the reloaded options, reads the key file again, and retries a failed backup at once.
 * Returns an error if the key file cannot be read. Backups then keep using the previous key, if
 * there is one and the key file's path has not changed. Otherwise they fail until the next reload.
 */
int backup_schedule_reload(struct backup_schedule *schedule, struct ms_err *err);

/* Cancels the work that backup_schedule_flush() does not need. Never blocks. Accepts NULL. */
void backup_schedule_stop(struct backup_schedule *schedule, void (*resume)(void *ctx), void *ctx);

/*
 * Archives the last applied entries of a stopped schedule, which needs no leader. Returns true once
 * that has succeeded, failed or timed out. Otherwise, `resume` will be called to ask again.
 */
bool backup_schedule_flush(struct backup_schedule *schedule);

/*
 * Stops the schedule, and kills a helper that has not cleaned up within a second. The memory is
 * freed when the event loop runs again. Accepts NULL.
 */
void backup_schedule_destroy(struct backup_schedule *schedule);

#endif
