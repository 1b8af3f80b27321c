#include "supervisor/audit/log.h"

#include <errno.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "common/base/clock.h"
#include "common/base/log.h"
#include "common/ipc/control.h"
#include "common/os/file.h"
#include "common/os/work_thread.h"
#include "supervisor/audit/file.h"
#include "supervisor/audit/line.h"
#include "supervisor/worker/control.h"

/* Size of each of the two buffers for lines. */
#define BUFFER_BYTES ((size_t)4 << 20)

/* Space that only the supervisor's own lines may use, so that a worker cannot displace them. */
#define RESERVED_BYTES ((size_t)64 << 10)

/* Maximum number of bytes read from one worker in one event loop iteration. */
#define INPUT_BYTES ((size_t)64 << 10)

/*
 * Maximum number of reads to drain the socket of a worker that has exited. Even a full socket needs
 * far fewer reads.
 */
#define FINAL_READS_MAX 256

#define SYNC_INTERVAL_MS    1000
#define STOP_TIMEOUT_MS     2000
#define WARNING_INTERVAL_MS 60000

struct buffer {
    size_t start; /* the bytes from `start` to `end` have not been written */
    size_t end;
    char bytes[BUFFER_BYTES];
};

/*
 * One batch of file I/O for the background thread. The event loop may use this struct only while
 * that thread is idle.
 */
struct job {
    struct audit_file file;
    struct buffer *lines;
    bool must_reopen;
    bool must_sync;
    /* Each step of the job reports its failure here. The status is MS_OK if there was none. */
    struct ms_err sync_err;
    struct ms_err open_err;
    struct ms_err write_err;
    char path[MS_CONFIG_PATH_BYTES];
};

/* The socket of one apid process. */
struct source {
    uv_poll_t poll;
    struct audit_log *log;
    struct worker *worker;
    int fd;
    size_t used_bytes;
    uint8_t input[INPUT_BYTES];
};

struct audit_log {
    uv_poll_t done;        /* reports the end of a job */
    uv_timer_t sync;       /* runs while lines are unwritten or not durable */
    unsigned closed_count; /* how many of these two handles are closed */
    struct ms_metrics *metrics;
    node_id node;
    uint64_t seq; /* number of the last line, counting dropped lines */
    struct ms_instant warn_at;
    bool must_reopen;
    bool must_sync;
    bool is_failing; /* true if the last write has failed */
    struct source *sources[MS_API_WORKERS_MAX];
    struct ms_work_thread thread;
    struct job job;
    struct buffer *pending; /* receives new lines, while the job writes the other buffer */
    struct buffer buffers[2];
};

/* ---- writing ---- */

/* Runs on the background thread. */
static void run_job(void *ctx)
{
    struct job *job = ctx;
    struct buffer *lines = job->lines;
    size_t done_bytes;

    /*
     * Each call stores its error in the job. finish_job() later reports those errors on the event
     * loop.
     */
    if (job->must_reopen) {
        (void)audit_file_sync(&job->file, &job->sync_err);
        (void)audit_file_open(&job->file, job->path, &job->open_err);
    }
    (void)audit_file_append(&job->file, lines->bytes + lines->start, lines->end - lines->start,
                            &done_bytes, &job->write_err);
    lines->start += done_bytes;
    if (job->must_sync) {
        (void)audit_file_sync(&job->file, &job->sync_err);
    }
}

static void count_dropped(struct audit_log *log, uint64_t count, const char *reason)
{
    const struct ms_instant now = ms_clock_now();

    ms_metrics_add(log->metrics, MS_METRIC_AUDIT_DROPPED, count);
    if (count > 0 && now.ns >= log->warn_at.ns) {
        log->warn_at = ms_clock_add_ms(now, WARNING_INTERVAL_MS);
        ms_log(MS_LOG_WARN, "audit log lines are being dropped", MS_F_STR("file", log->job.path),
               MS_F_STR("reason", reason));
    }
}

static bool is_empty(const struct buffer *buffer)
{
    return buffer->start == buffer->end;
}

/* Empties a buffer, and returns the number of lines that it held. */
static uint64_t discard(struct buffer *buffer)
{
    const char *end = buffer->bytes + buffer->end;
    uint64_t count = 0;

    for (const char *at = buffer->bytes + buffer->start;
         (at = memchr(at, '\n', (size_t)(end - at))) != NULL; at++) {
        count++;
    }
    buffer->start = 0;
    buffer->end = 0;
    return count;
}

static void on_sync_due(uv_timer_t *timer);

/*
 * Starts a background job if the audit log must be written to, reopened or synced. Does nothing
 * while another job is running.
 */
static void start_job(struct audit_log *log)
{
    struct job *job = &log->job;

    if (log->thread.busy) {
        return;
    }
    if (is_empty(job->lines)) {
        struct buffer *written = job->lines;

        (void)discard(written);
        job->lines = log->pending;
        log->pending = written;
    }
    if (!is_empty(job->lines) && !uv_is_active((uv_handle_t *)&log->sync)) {
        (void)uv_timer_start(&log->sync, on_sync_due, SYNC_INTERVAL_MS, 0);
    }
    if ((!is_empty(job->lines) && !log->is_failing) || log->must_reopen || log->must_sync) {
        job->must_reopen = log->must_reopen;
        job->must_sync = log->must_sync;
        job->sync_err.status = job->open_err.status = job->write_err.status = MS_OK;
        log->must_reopen = log->must_sync = false;
        ms_work_thread_start(&log->thread);
    }
}

static void on_sync_due(uv_timer_t *timer)
{
    struct audit_log *log = timer->data;

    log->must_sync = true;
    start_job(log);
}

/* Reports the errors of the job, if it has finished. */
static void finish_job(struct audit_log *log)
{
    struct job *job = &log->job;

    if (!ms_work_thread_collect(&log->thread)) {
        return;
    }
    if (job->sync_err.status != MS_OK) {
        ms_log_err(MS_LOG_ERROR, "audit log lines might not be durable", &job->sync_err);
    }
    if (job->open_err.status != MS_OK) {
        ms_log_err(MS_LOG_ERROR, "cannot reopen the audit log; still writing to the previous file",
                   &job->open_err);
    }
    if (job->write_err.status != MS_OK && !log->is_failing) {
        ms_log_err(MS_LOG_ERROR, "audit log lines are kept in memory until they can be written",
                   &job->write_err);
    }
    log->is_failing = job->write_err.status != MS_OK;
}

static void on_job_done(uv_poll_t *poll, int status, int events)
{
    (void)status;
    (void)events;
    finish_job(poll->data);
    start_job(poll->data);
}

/* Appends a line. `worker` is NULL for a record of the supervisor. */
static void append(struct audit_log *log, const struct worker *worker,
                   const struct ms_audit_record *record)
{
    const struct audit_line_header header = {.wall_ms = ms_clock_wall_ms(),
                                             .seq = ++log->seq,
                                             .node = log->node,
                                             .source =
                                                 worker != NULL ? worker->name : "supervisor"};
    struct buffer *lines = log->pending;
    size_t len_bytes;

    if (BUFFER_BYTES - lines->end < AUDIT_LINE_BYTES_MAX + (worker != NULL ? RESERVED_BYTES : 0)) {
        count_dropped(log, 1, "the file does not accept lines fast enough");
        return;
    }
    len_bytes = audit_line_format(&header, record, lines->bytes + lines->end);
    if (len_bytes == 0) {
        count_dropped(log, 1, "a line is too long");
    }
    lines->end += len_bytes;
}

void audit_log_write(struct audit_log *log, const struct ms_audit_record *record)
{
    if (log != NULL) {
        append(log, NULL, record);
        start_job(log);
    }
}

void audit_log_reopen(struct audit_log *log)
{
    if (log != NULL) {
        log->must_reopen = true;
        start_job(log);
    }
}

/* ---- records from apid ---- */

/* Returns MS_ECORRUPT for a record that apid must not send. */
static int accept_record(struct source *source, const struct ms_audit_record *record)
{
    const struct ms_audit_value *dropped = &record->values[MS_AUDIT_DROPPED];
    const struct ms_audit_value *api = &record->values[MS_AUDIT_API];

    if (dropped->number > UINT32_MAX || record->values[MS_AUDIT_UID].is_set ||
        record->values[MS_AUDIT_PID].is_set ||
        (api->number == strlen("admin") && memcmp(api->text, "admin", api->number) == 0)) {
        return MS_ECORRUPT;
    }
    if (dropped->is_set) {
        source->log->seq += dropped->number;
        count_dropped(source->log, dropped->number, "apid produces lines too fast");
    } else {
        append(source->log, source->worker, record);
    }
    return MS_OK;
}

/*
 * Reads from the worker's socket once, and logs the complete records. Returns MS_EAGAIN if no data
 * is available, MS_EPEER if the socket is closed or broken, and MS_ECORRUPT for an invalid record.
 */
static int receive(struct source *source)
{
    const ssize_t count =
        read(source->fd, source->input + source->used_bytes, INPUT_BYTES - source->used_bytes);
    struct ms_audit_record record;
    size_t record_bytes = 0;
    size_t at = 0;
    int rc;

    if (count <= 0) {
        return count < 0 && (errno == EAGAIN || errno == EINTR) ? MS_EAGAIN : MS_EPEER;
    }
    source->used_bytes += (size_t)count;
    for (;; at += record_bytes) {
        MS_TRY_GOTO(out, ms_audit_decode(source->input + at, source->used_bytes - at, &record,
                                         &record_bytes));
        MS_TRY_GOTO(out, accept_record(source, &record));
    }
out:
    source->used_bytes -= at;
    memmove(source->input, source->input + at, source->used_bytes);
    start_job(source->log);
    return rc == MS_EAGAIN ? MS_OK : rc;
}

static void on_readable(uv_poll_t *poll, int status, int events)
{
    struct source *source = poll->data;
    const int rc = receive(source);

    (void)status; /* `status` is ignored, because receive() detects any socket error. */
    (void)events;
    if (rc == MS_EPEER || rc == MS_ECORRUPT) {
        (void)uv_poll_stop(poll);
    }
    if (rc == MS_ECORRUPT) {
        ms_log(MS_LOG_ERROR, "invalid audit record from worker",
               MS_F_STR("worker", source->worker->name));
        worker_replace(source->worker, KILL_PROTOCOL);
    }
}

static void free_data(uv_handle_t *handle)
{
    free(handle->data);
}

/* Starts to read a worker's records from fd. Takes ownership of fd on success. */
static int add_source(struct audit_log *log, struct worker *worker, int fd, struct ms_err *err)
{
    struct source *source = calloc(1, sizeof(*source));
    int rc = source != NULL ? uv_poll_init(log->done.loop, &source->poll, fd) : UV_ENOMEM;

    if (rc != 0) {
        free(source);
        return ms_err_set(err, MS_ENOMEM, -rc, "cannot receive audit records");
    }
    source->poll.data = source;
    source->log = log;
    source->worker = worker;
    source->fd = fd;
    /* This call fails only if another handle polls the same descriptor. */
    (void)uv_poll_start(&source->poll, UV_READABLE, on_readable);
    log->sources[worker->instance] = source;
    return MS_OK;
}

int audit_log_connect(struct audit_log *log, struct worker *worker, struct ms_err *err)
{
    static const struct ms_control_empty empty;
    int pair[2];
    int rc;

    if (log == NULL || worker->role->role != MS_ROLE_APID) {
        return MS_OK;
    }
    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0, pair) != 0) {
        return ms_err_set(err, MS_EIO, errno, "cannot create a socket for audit records");
    }
    rc = add_source(log, worker, pair[0], err);
    if (rc != MS_OK) {
        (void)close(pair[0]);
        goto out;
    }
    rc = ms_control_send(worker->control_fd, MS_CONTROL_AUDIT_SOCKET, &empty, &pair[1], err);
out:
    (void)close(pair[1]);
    return rc;
}

void audit_log_disconnect(struct audit_log *log, const struct worker *worker, const char *cause)
{
    struct ms_audit_record record = {0};
    struct source *source;

    if (log == NULL || worker->role->role != MS_ROLE_APID ||
        log->sources[worker->instance] == NULL) {
        return;
    }
    source = log->sources[worker->instance];
    log->sources[worker->instance] = NULL;
    for (int i = 0; i < FINAL_READS_MAX; i++) {
        if (receive(source) != MS_OK) {
            break;
        }
    }
    uv_close((uv_handle_t *)&source->poll, free_data);
    (void)close(source->fd);
    if (cause != NULL) {
        ms_audit_set_text(&record, MS_AUDIT_API, "internal");
        ms_audit_set_text(&record, MS_AUDIT_OPERATION, "WorkerDied");
        ms_audit_set_text(&record, MS_AUDIT_DETAIL, worker->name);
        ms_audit_set_outcome(&record, MS_AUDIT_UNKNOWN, cause);
        audit_log_write(log, &record);
    }
}

/* ---- lifecycle ---- */

int audit_log_create(uv_loop_t *loop, const struct ms_config *config, struct ms_metrics *metrics,
                     struct audit_log **out, struct ms_err *err)
{
    struct audit_log *log;
    int rc;

    *out = NULL;
    if (config->audit_log[0] == '\0') {
        return MS_OK;
    }
    log = calloc(1, sizeof(*log));
    if (log == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "out of memory while opening the audit log");
    }
    log->metrics = metrics;
    log->node = config->id;
    log->pending = &log->buffers[0];
    log->job.lines = &log->buffers[1];
    log->job.file.fd = -1;
    memcpy(log->job.path, config->audit_log, sizeof(log->job.path));
    MS_TRY_GOTO(fail, audit_file_open(&log->job.file, log->job.path, err));
    MS_TRY_GOTO(fail, ms_work_thread_init_normal_priority(&log->thread, run_job, &log->job, err));
    if (uv_poll_init(loop, &log->done, log->thread.done_fd) != 0) {
        rc = ms_err_set(err, MS_EIO, 0, "cannot monitor the thread that writes the audit log");
        goto fail;
    }
    log->done.data = log;
    (void)uv_timer_init(loop, &log->sync); /* This call cannot fail. */
    log->sync.data = log;
    /* This call fails only if another handle polls the same descriptor. */
    (void)uv_poll_start(&log->done, UV_READABLE, on_job_done);
    *out = log;
    return MS_OK;
fail:
    ms_work_thread_fini(&log->thread);
    ms_file_close(log->job.file.fd);
    free(log);
    return rc;
}

/* Waits until no job is running. Returns false if a job is still running at the deadline. */
static bool wait_for_job(struct audit_log *log, struct ms_instant deadline)
{
    struct pollfd done = {.fd = log->thread.done_fd, .events = POLLIN};
    uint64_t left_ms;

    while (log->thread.busy && (left_ms = ms_clock_elapsed_ms(ms_clock_now(), deadline)) > 0) {
        (void)poll(&done, 1, (int)left_ms); /* finish_job() checks the descriptor again. */
        finish_job(log);
    }
    return !log->thread.busy;
}

static void on_closed(uv_handle_t *handle)
{
    struct audit_log *log = handle->data;

    if (++log->closed_count == 2) {
        free(log);
    }
}

void audit_log_destroy(struct audit_log *log)
{
    const struct ms_instant give_up_at = ms_clock_add_ms(ms_clock_now(), STOP_TIMEOUT_MS);
    const struct ms_instant deadline = ms_clock_add_ms(give_up_at, STOP_TIMEOUT_MS);
    uint64_t lost;

    if (log == NULL) {
        return;
    }
    log->is_failing = false; /* The disk may have space again. */
    while (wait_for_job(log, deadline) && ms_clock_now().ns < give_up_at.ns && !log->is_failing &&
           !(is_empty(log->job.lines) && is_empty(log->pending))) {
        start_job(log);
    }
    log->must_sync = true;
    start_job(log);
    if (!wait_for_job(log, deadline)) {
        /*
         * The background thread is blocked in a system call. Do not free the memory that it is
         * using.
         */
        ms_log(MS_LOG_ERROR, "the audit log's disk is not responding; the last lines may be lost",
               MS_F_STR("file", log->job.path));
        uv_close((uv_handle_t *)&log->sync, NULL);
        uv_close((uv_handle_t *)&log->done, NULL);
        return;
    }
    lost = discard(log->job.lines) + discard(log->pending);
    if (lost > 0) {
        ms_log(MS_LOG_ERROR, "the last lines of the audit log could not be written",
               MS_F_STR("file", log->job.path), MS_F_U64("lines", lost));
    }
    uv_close((uv_handle_t *)&log->sync, on_closed);
    uv_close((uv_handle_t *)&log->done, on_closed);
    ms_work_thread_fini(&log->thread);
    ms_file_close(log->job.file.fd);
}
