/*
 * A recurring task of the schedule: a timer, and at most one running backup helper.
 *
 * The full backups, the archive and the checks each have a task, so that they can overlap.
 */
#ifndef METASTORE_SUPERVISOR_BACKUP_TASK_H
#define METASTORE_SUPERVISOR_BACKUP_TASK_H

#include <uv.h>

#include "supervisor/backup/helper.h"

struct backup_task;

struct backup_task_options {
    uv_loop_t *loop;
    int program_fd; /* The executable, from which the helper is started. Borrowed. */
    void (*on_due)(void *ctx);
    /* Receives the outcome of each helper. `report` is NULL if the helper was canceled. */
    void (*on_done)(void *ctx, const struct backup_helper_report *report, uint64_t duration_ms);
    void *ctx;
};

/* Creates an idle task. Returns NULL if memory is exhausted. */
struct backup_task *backup_task_create(const struct backup_task_options *options);

/* Has on_due called after a delay, instead of at any earlier time. Does nothing while a helper
 * runs. */
void backup_task_schedule(struct backup_task *task, uint64_t delay_ms);

/* Starts a helper, which is killed if it stops making progress. Calls on_done if that fails. */
void backup_task_start(struct backup_task *task, const struct backup_helper_request *request);

/* Returns true from backup_task_start() until just before on_done is called. */
bool backup_task_is_running(const struct backup_task *task);

/* Asks a running helper to clean up and exit. Never blocks. */
void backup_task_cancel(struct backup_task *task);

/*
 * Kills a helper that has not exited within a second, without calling on_done. The memory is freed
 * when the event loop runs again. Accepts NULL.
 */
void backup_task_destroy(struct backup_task *task);

#endif
