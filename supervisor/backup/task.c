#include "supervisor/backup/task.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/socket.h>
#include <unistd.h>

#include "common/base/clock.h"
#include "common/os/file.h"
#include "supervisor/worker/offline.h"
#include "supervisor/worker/process.h"

/*
 * The backup helper is killed if it makes no progress for one backup interval. That timeout is
 * clamped to the following limits.
 */
#define STALL_MS_MIN UINT64_C(15000)
#define STALL_MS_MAX UINT64_C(120000)

/* Time in which a canceled helper can remove its temporary file. */
#define CANCEL_MS 1000

struct backup_task {
    struct backup_task_options options;
    uv_timer_t timer; /* Fires when the task is due, or at the deadline of a running helper. */
    char dir[MS_CONFIG_PATH_BYTES]; /* The --backup-dir of the last helper. */
    uint64_t stall_ms;
    uv_poll_t *poll; /* Watches the helper's socket. NULL if no helper is running. */
    struct offline helper;
    struct ms_instant started_at;
    bool is_canceled;
    int stalled_pidfd; /* A helper that was killed and may not have exited yet, or -1. */
};

static void on_timer(uv_timer_t *timer);

static void set_timer(struct backup_task *task, uint64_t delay_ms)
{
    (void)uv_timer_start(&task->timer, on_timer, delay_ms, 0);
}

static bool exits_within(int pidfd, int timeout_ms)
{
    struct pollfd exited = {.fd = pidfd, .events = POLLIN};

    return poll(&exited, 1, timeout_ms) > 0;
}

static void free_handle(uv_handle_t *handle)
{
    free(handle);
}

/* Kills the helper without waiting for it. lifecycle_reap() reaps the process. */
static void end_helper(struct backup_task *task)
{
    if (task->poll != NULL) {
        uv_close((uv_handle_t *)task->poll, free_handle);
        task->poll = NULL;
    }
    (void)process_signal(task->helper.pidfd, SIGKILL, NULL);
    (void)close(task->helper.pidfd);
    (void)close(task->helper.fd);
}

static void finish(struct backup_task *task, const struct backup_helper_report *report)
{
    end_helper(task);
    (void)uv_timer_stop(&task->timer);
    task->options.on_done(task->options.ctx, task->is_canceled ? NULL : report,
                          ms_clock_elapsed_ms(task->started_at, ms_clock_now()));
}

static void on_readable(uv_poll_t *handle, int status, int events)
{
    struct backup_task *task = handle->data;
    struct backup_helper_report report;
    const ssize_t got = recv(task->helper.fd, &report, sizeof(report), MSG_DONTWAIT);

    (void)events;
    if (got < 0 && status == 0 && (errno == EAGAIN || errno == EINTR)) {
        return;
    }
    if (got != (ssize_t)sizeof(report)) {
        report = (struct backup_helper_report){.is_last = 1};
        (void)ms_err_set(&report.err, MS_EPEER, 0, "the backup process (pid %d) died",
                         (int)task->helper.pid);
    }
    if (report.is_last) {
        finish(task, &report);
    } else if (!task->is_canceled) {
        set_timer(task, task->stall_ms);
    }
}

static void on_deadline(struct backup_task *task)
{
    struct backup_helper_report report = {.is_last = 1};

    if (!task->is_canceled) {
        task->stalled_pidfd = fcntl(task->helper.pidfd, F_DUPFD_CLOEXEC, 0);
    }
    (void)ms_err_set(&report.err, MS_ETIMEDOUT, 0,
                     "the backup made no progress for %" PRIu64 " seconds; check that %s responds",
                     task->stall_ms / 1000, task->dir);
    finish(task, &report);
}

static void on_timer(uv_timer_t *timer)
{
    struct backup_task *task = timer->data;

    if (backup_task_is_running(task)) {
        on_deadline(task);
    } else {
        task->options.on_due(task->options.ctx);
    }
}

static int watch_helper(struct backup_task *task, struct ms_err *err)
{
    uv_poll_t *handle = malloc(sizeof(*handle));
    int rc = handle != NULL ? uv_poll_init(task->options.loop, handle, task->helper.fd) : UV_ENOMEM;

    if (rc == 0) {
        handle->data = task;
        task->poll = handle;
        rc = uv_poll_start(handle, UV_READABLE, on_readable);
    } else {
        free(handle);
    }
    return rc == 0 ? MS_OK : ms_err_set(err, MS_EIO, -rc, "cannot watch the backup process");
}

static int start_helper(struct backup_task *task, const struct backup_helper_request *request,
                        struct ms_err *err)
{
    int rc;

    /* A process in an uninterruptible sleep survives SIGKILL. Do not let such processes pile up. */
    if (task->stalled_pidfd >= 0 && strcmp(task->dir, request->config.backup_dir) == 0 &&
        !exits_within(task->stalled_pidfd, 0)) {
        return ms_err_set(err, MS_EBUSY, 0,
                          "the previous backup process is still blocked; check that %s responds",
                          task->dir);
    }
    ms_file_close(task->stalled_pidfd);
    task->stalled_pidfd = -1;
    MS_TRY(offline_start_helper(task->options.program_fd, PROCESS_BACKUP_NAME, &task->helper, err));
    task->started_at = ms_clock_now();
    task->is_canceled = false;
    rc = send(task->helper.fd, request, sizeof(*request), MSG_DONTWAIT | MSG_NOSIGNAL) >= 0
             ? watch_helper(task, err)
             : ms_err_set(err, MS_EIO, errno, "cannot send a request to the backup process");
    if (rc != MS_OK) {
        end_helper(task);
    }
    return rc;
}

struct backup_task *backup_task_create(const struct backup_task_options *options)
{
    struct backup_task *task = calloc(1, sizeof(*task));

    if (task != NULL) {
        task->options = *options;
        task->stalled_pidfd = -1;
        (void)uv_timer_init(options->loop, &task->timer); /* uv_timer_init() cannot fail. */
        task->timer.data = task;
    }
    return task;
}

void backup_task_schedule(struct backup_task *task, uint64_t delay_ms)
{
    if (!backup_task_is_running(task)) {
        set_timer(task, delay_ms);
    }
}

void backup_task_start(struct backup_task *task, const struct backup_helper_request *request)
{
    struct backup_helper_report report = {.is_last = 1};

    if (start_helper(task, request, &report.err) != MS_OK) {
        task->options.on_done(task->options.ctx, &report, 0);
        return;
    }
    memcpy(task->dir, request->config.backup_dir, sizeof(task->dir));
    task->stall_ms = MIN(MAX(request->config.backup_interval_ms, STALL_MS_MIN), STALL_MS_MAX);
    set_timer(task, task->stall_ms);
}

bool backup_task_is_running(const struct backup_task *task)
{
    return task->poll != NULL;
}

void backup_task_cancel(struct backup_task *task)
{
    if (backup_task_is_running(task)) {
        task->is_canceled = true;
        (void)shutdown(task->helper.fd, SHUT_WR);
        set_timer(task, CANCEL_MS);
    }
}

static void free_task(uv_handle_t *timer)
{
    free(timer->data);
}

void backup_task_destroy(struct backup_task *task)
{
    if (task == NULL) {
        return;
    }
    if (backup_task_is_running(task)) {
        backup_task_cancel(task);
        (void)exits_within(task->helper.pidfd, CANCEL_MS);
        end_helper(task);
    }
    ms_file_close(task->stalled_pidfd);
    uv_close((uv_handle_t *)&task->timer, free_task);
}
