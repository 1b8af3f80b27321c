#include "supervisor/backup/schedule.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/socket.h>
#include <unistd.h>

#include "common/base/clock.h"
#include "common/base/log.h"
#include "common/node/event.h"
#include "common/os/file.h"
#include "supervisor/backup/cipher.h"
#include "supervisor/backup/helper.h"
#include "supervisor/worker/offline.h"
#include "supervisor/worker/process.h"

/* The delay after a failure doubles between these limits, but never exceeds the interval. */
#define RETRY_MS_MIN UINT64_C(10000)
#define RETRY_MS_MAX UINT64_C(900000)

/*
 * The backup helper is killed if it makes no progress for one backup interval. That timeout is
 * clamped to the following limits.
 */
#define STALL_MS_MIN UINT64_C(15000)
#define STALL_MS_MAX UINT64_C(120000)

/* Time in which a canceled helper can remove its temporary file. */
#define CANCEL_MS 1000

/*
 * After startup, a backup waits up to STARTUP_MS for the node to catch up with the leader. This
 * wait does not count as a failed backup. During the wait, the node's status page is polled every
 * CHECK_MS.
 */
#define STARTUP_MS 30000
#define CHECK_MS   100

struct backup_schedule {
    struct backup_schedule_node node;
    /* Fires when the next step is due, or at the deadline of a running helper. */
    uv_timer_t timer;
    /* dir, key_file and interval_ms are the options as of the last reload. */
    char dir[MS_CONFIG_PATH_BYTES];
    char key_file[MS_CONFIG_PATH_BYTES];
    uint64_t interval_ms;
    struct ms_cluster_keys keys;
    struct ms_err key_err; /* Unless the status is MS_OK, every backup fails with this error. */

    bool must_find; /* True if the next step is to find the newest existing backup. */
    bool is_serving;
    bool is_stopped;
    /*
     * After startup, backups wait until the node has caught up with the leader. This is the
     * deadline for that wait, or 0 once the node has caught up.
     */
    struct ms_instant startup_ends_at;
    uint64_t retry_ms; /* Delay after the last failure, or 0 after a success. */

    uv_poll_t *poll; /* Watches the helper's socket. NULL if no helper is running. */
    struct offline helper;
    struct ms_instant started_at;
    bool is_canceled;
    int stalled_pidfd; /* A helper that was killed and may not have exited yet, or -1. */
};

static void on_timer(uv_timer_t *timer);

static void set_timer(struct backup_schedule *schedule, uint64_t delay_ms)
{
    if (schedule->is_stopped || (schedule->dir[0] == '\0' && schedule->poll == NULL)) {
        (void)uv_timer_stop(&schedule->timer);
    } else {
        (void)uv_timer_start(&schedule->timer, on_timer, delay_ms, 0);
    }
}

static uint64_t stall_ms(const struct backup_schedule *schedule)
{
    return MIN(MAX(schedule->interval_ms, STALL_MS_MIN), STALL_MS_MAX);
}

static bool exits_within(int pidfd, int timeout_ms)
{
    struct pollfd exited = {.fd = pidfd, .events = POLLIN};

    return poll(&exited, 1, timeout_ms) > 0;
}

/* ---- outcomes -------------------------------------------------------------------------------- */

static void count_failure(struct backup_schedule *schedule, const char *message,
                          const struct ms_err *err)
{
    const struct ms_node_event event = {
        .kind = MS_EVENT_BACKUP, .severity = MS_EVENT_ERROR, .cause = "failed"};
    struct ms_status_value *failures = &schedule->node.status_page->supervisor.backup_failures;

    ms_log_err(MS_LOG_ERROR, message, err);
    ms_event_record(&event, "%s: %s", message, err->text);
    ms_status_set(failures, ms_status_get(failures) + 1);
    ms_metrics_add(schedule->node.metrics, MS_METRIC_BACKUP_FAILURES, 1);
}

static void retry_later(struct backup_schedule *schedule, const struct ms_err *err)
{
    count_failure(schedule, "scheduled backup failed", err);
    schedule->retry_ms = MIN(MAX(2 * schedule->retry_ms, RETRY_MS_MIN), RETRY_MS_MAX);
    set_timer(schedule, MIN(schedule->retry_ms, schedule->interval_ms));
}

static void set_newest(const struct backup_schedule *schedule, uint64_t time_s, uint64_t size_bytes)
{
    ms_status_set(&schedule->node.status_page->supervisor.backup_size_bytes, size_bytes);
    ms_status_set(&schedule->node.status_page->supervisor.backup_time_s, time_s);
}

static void on_found(struct backup_schedule *schedule, const struct backup_helper_report *report)
{
    const uint64_t now_ms = ms_clock_wall_ms();
    uint64_t age_ms = schedule->interval_ms;

    schedule->must_find = false;
    schedule->retry_ms = 0;
    /*
     * Schedule the next backup one interval after the newest backup. If there is no backup, or its
     * timestamp is in the future so that its age is unknown, the next backup is due now.
     */
    if (report->has_backup && report->time_s <= now_ms / 1000) {
        set_newest(schedule, report->time_s, report->size_bytes);
        age_ms = MIN(age_ms, now_ms - report->time_s * 1000);
    }
    set_timer(schedule, schedule->interval_ms - age_ms);
}

static void on_written(struct backup_schedule *schedule, const struct backup_helper_report *report)
{
    const uint64_t duration_ms = ms_clock_elapsed_ms(schedule->started_at, ms_clock_now());

    schedule->retry_ms = 0;
    set_newest(schedule, report->time_s, report->size_bytes);
    ms_log(MS_LOG_INFO, "wrote and verified a scheduled backup", MS_F_STR("file", report->path),
           MS_F_U64("revision", report->revision), MS_F_U64("bytes", report->size_bytes),
           MS_F_U64("duration_ms", duration_ms), MS_F_U64("deleted", report->deleted));
    if (report->err.status != MS_OK) {
        count_failure(schedule, "failed to delete old backups", &report->err);
    }
    /* Pause for at least half an interval, so that slow backups do not run continuously. */
    set_timer(schedule, schedule->interval_ms - MIN(duration_ms, schedule->interval_ms / 2));
}

/* ---- the helper ------------------------------------------------------------------------------ */

static void free_handle(uv_handle_t *handle)
{
    free(handle);
}

/* Kills the helper without waiting for it. lifecycle_reap() reaps the process. */
static void end_helper(struct backup_schedule *schedule)
{
    if (schedule->poll != NULL) {
        uv_close((uv_handle_t *)schedule->poll, free_handle);
        schedule->poll = NULL;
    }
    (void)process_signal(schedule->helper.pidfd, SIGKILL, NULL);
    (void)close(schedule->helper.pidfd);
    (void)close(schedule->helper.fd);
}

static void finish(struct backup_schedule *schedule, const struct backup_helper_report *report)
{
    end_helper(schedule);
    if (schedule->is_canceled) {
        schedule->must_find = true;
        set_timer(schedule, 0);
    } else if (schedule->must_find && report->err.status == MS_OK) {
        on_found(schedule, report);
    } else if (!schedule->must_find && report->has_backup) {
        on_written(schedule, report);
    } else {
        retry_later(schedule, &report->err);
    }
}

static void on_readable(uv_poll_t *handle, int status, int events)
{
    struct backup_schedule *schedule = handle->data;
    struct backup_helper_report report;
    const ssize_t got = recv(schedule->helper.fd, &report, sizeof(report), MSG_DONTWAIT);

    (void)events;
    if (got < 0 && status == 0 && (errno == EAGAIN || errno == EINTR)) {
        return;
    }
    if (got != (ssize_t)sizeof(report)) {
        report = (struct backup_helper_report){.is_last = 1};
        (void)ms_err_set(&report.err, MS_EPEER, 0, "the backup process (pid %d) died",
                         (int)schedule->helper.pid);
    }
    if (report.is_last) {
        finish(schedule, &report);
    } else if (!schedule->is_canceled) {
        set_timer(schedule, stall_ms(schedule));
    }
}

static void on_deadline(struct backup_schedule *schedule)
{
    struct backup_helper_report report = {.is_last = 1};

    if (!schedule->is_canceled) {
        schedule->stalled_pidfd = fcntl(schedule->helper.pidfd, F_DUPFD_CLOEXEC, 0);
    }
    (void)ms_err_set(&report.err, MS_ETIMEDOUT, 0,
                     "the backup made no progress for %" PRIu64
                     " seconds; check that the file system of %s responds",
                     stall_ms(schedule) / 1000, schedule->dir);
    finish(schedule, &report);
}

static int send_request(const struct backup_schedule *schedule, struct ms_err *err)
{
    struct backup_helper_request request = {.only_finds = schedule->must_find,
                                            .keys = schedule->keys,
                                            .config = *schedule->node.config};
    int rc = MS_OK;

    /*
     * request.source becomes part of each backup's name, and identifies the series of backups.
     * Include the data directory's random id, so that a member that has lost its data starts a new
     * series. The id also separates two clusters that have the same cluster id.
     */
    (void)snprintf(request.source, sizeof(request.source), "m%" PRIu64 ".%08" PRIx32,
                   schedule->node.config->id, (uint32_t)schedule->node.datadir->data_id);
    if (send(schedule->helper.fd, &request, sizeof(request), MSG_DONTWAIT | MSG_NOSIGNAL) < 0) {
        rc = ms_err_set(err, MS_EIO, errno, "cannot send a request to the backup process");
    }
    explicit_bzero(&request.keys, sizeof(request.keys));
    return rc;
}

static int watch_helper(struct backup_schedule *schedule, struct ms_err *err)
{
    uv_poll_t *handle = malloc(sizeof(*handle));
    int rc =
        handle != NULL ? uv_poll_init(schedule->node.loop, handle, schedule->helper.fd) : UV_ENOMEM;

    if (rc == 0) {
        handle->data = schedule;
        schedule->poll = handle;
        rc = uv_poll_start(handle, UV_READABLE, on_readable);
    } else {
        free(handle);
    }
    return rc == 0 ? MS_OK : ms_err_set(err, MS_EIO, -rc, "cannot watch the backup process");
}

static int start_helper(struct backup_schedule *schedule, struct ms_err *err)
{
    int rc;

    /* A process in an uninterruptible sleep survives SIGKILL. Do not let such processes pile up. */
    if (schedule->stalled_pidfd >= 0 && !exits_within(schedule->stalled_pidfd, 0)) {
        return ms_err_set(err, MS_EBUSY, 0,
                          "the previous backup process is still blocked; check that the file "
                          "system of %s responds",
                          schedule->dir);
    }
    ms_file_close(schedule->stalled_pidfd);
    schedule->stalled_pidfd = -1;
    rc =
        offline_start_helper(schedule->node.program_fd, BACKUP_HELPER_NAME, &schedule->helper, err);
    if (rc != MS_OK) {
        return rc;
    }
    schedule->started_at = ms_clock_now();
    schedule->is_canceled = false;
    rc = send_request(schedule, err);
    if (rc == MS_OK) {
        rc = watch_helper(schedule, err);
    }
    if (rc != MS_OK) {
        end_helper(schedule);
    }
    return rc;
}

static void cancel_helper(struct backup_schedule *schedule)
{
    schedule->is_canceled = true;
    (void)shutdown(schedule->helper.fd, SHUT_WR);
    set_timer(schedule, CANCEL_MS);
}

/* ---- the schedule ---------------------------------------------------------------------------- */

static bool is_starting(struct backup_schedule *schedule)
{
    const uint64_t applied = ms_status_get(&schedule->node.status_page->storaged.applied);
    struct ms_raft_status status;

    if (!schedule->is_serving) {
        return true;
    }
    if (ms_status_page_read(schedule->node.status_page, true, &status) == MS_OK &&
        status.leader != 0 && applied > 0 && applied >= status.catch_up_index) {
        schedule->startup_ends_at.ns = 0;
    }
    return ms_clock_now().ns < schedule->startup_ends_at.ns;
}

static void on_timer(uv_timer_t *timer)
{
    struct backup_schedule *schedule = timer->data;
    struct ms_err err = {0};

    if (schedule->poll != NULL) {
        on_deadline(schedule);
    } else if (!schedule->must_find && is_starting(schedule)) {
        set_timer(schedule, CHECK_MS);
    } else if (!schedule->must_find && schedule->key_err.status != MS_OK) {
        retry_later(schedule, &schedule->key_err);
    } else if (start_helper(schedule, &err) != MS_OK) {
        retry_later(schedule, &err);
    } else {
        set_timer(schedule, stall_ms(schedule));
    }
}

/* Reads the backup key file. Sets *has_changed if the previous keys were replaced or dropped. */
static int load_keys(struct backup_schedule *schedule, bool *has_changed, struct ms_err *err)
{
    const char *path = schedule->node.config->backup_key_file;
    struct ms_cluster_keys keys = {0};
    int rc = MS_OK;

    if (ms_file_is_special(path)) {
        /* Reading a FIFO could block the event loop. */
        rc = ms_err_set(err, MS_EINVAL, 0, "backup key file %s is not a regular file", path);
    } else if (path[0] != '\0') {
        rc = backup_keys_load(path, true, &keys, err);
    }
    if (rc != MS_OK && schedule->keys.count > 0 && strcmp(path, schedule->key_file) == 0) {
        *has_changed = false;
        return rc;
    }
    *has_changed = rc != MS_OK || memcmp(&keys, &schedule->keys, sizeof(keys)) != 0;
    schedule->key_err = (struct ms_err){.status = MS_OK};
    if (rc != MS_OK) {
        schedule->key_err = *err;
    }
    schedule->keys = keys;
    explicit_bzero(&keys, sizeof(keys));
    memcpy(schedule->key_file, path, sizeof(schedule->key_file));
    return rc;
}

static int configure(struct backup_schedule *schedule, struct ms_err *err)
{
    const struct ms_config *config = schedule->node.config;
    const bool has_new_dir = strcmp(schedule->dir, config->backup_dir) != 0;
    const bool has_new_interval = schedule->interval_ms != config->backup_interval_ms;
    bool has_new_key = false;
    const int rc = load_keys(schedule, &has_new_key, err);

    memcpy(schedule->dir, config->backup_dir, sizeof(schedule->dir));
    schedule->interval_ms = config->backup_interval_ms;
    ms_status_set(&schedule->node.status_page->supervisor.backup_interval_s,
                  schedule->interval_ms / 1000);
    if (has_new_dir) {
        set_newest(schedule, 0, 0);
        ms_file_close(schedule->stalled_pidfd);
        schedule->stalled_pidfd = -1;
    }
    if (schedule->poll != NULL) {
        if (has_new_dir || has_new_key) {
            cancel_helper(schedule);
        }
    } else if (has_new_dir || has_new_interval || schedule->retry_ms != 0) {
        schedule->must_find = true;
        set_timer(schedule, 0);
    }
    return rc;
}

int backup_schedule_create(const struct backup_schedule_node *node, struct backup_schedule **out,
                           struct ms_err *err)
{
    struct backup_schedule *schedule = calloc(1, sizeof(*schedule));

    if (schedule == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "cannot allocate the backup schedule");
    }
    schedule->node = *node;
    schedule->stalled_pidfd = -1;
    schedule->startup_ends_at = ms_clock_add_ms(ms_clock_now(), STARTUP_MS);
    (void)uv_timer_init(node->loop, &schedule->timer); /* uv_timer_init() cannot fail. */
    schedule->timer.data = schedule;
    *out = schedule;
    return configure(schedule, err);
}

void backup_schedule_on_serving(struct backup_schedule *schedule)
{
    schedule->is_serving = true;
}

int backup_schedule_reload(struct backup_schedule *schedule, struct ms_err *err)
{
    struct ms_err cause = {0};
    const int rc = configure(schedule, &cause);

    if (rc == MS_OK) {
        return MS_OK;
    }
    return ms_err_set(err, rc, 0, "%s: %s",
                      schedule->keys.count > 0 ? "the previous backup key stays in service"
                                               : "scheduled backups fail until the next reload",
                      cause.text);
}

void backup_schedule_stop(struct backup_schedule *schedule)
{
    if (schedule == NULL) {
        return;
    }
    schedule->is_stopped = true;
    (void)uv_timer_stop(&schedule->timer);
    if (schedule->poll != NULL) {
        cancel_helper(schedule);
    }
}

static void free_schedule(uv_handle_t *timer)
{
    struct backup_schedule *schedule = timer->data;

    explicit_bzero(schedule, sizeof(*schedule));
    free(schedule);
}

void backup_schedule_destroy(struct backup_schedule *schedule)
{
    if (schedule == NULL) {
        return;
    }
    backup_schedule_stop(schedule);
    if (schedule->poll != NULL) {
        (void)exits_within(schedule->helper.pidfd, CANCEL_MS);
        end_helper(schedule);
    }
    ms_file_close(schedule->stalled_pidfd);
    uv_close((uv_handle_t *)&schedule->timer, free_schedule);
}
