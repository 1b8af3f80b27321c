#include "supervisor/events/recorder.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/clock.h"
#include "common/base/log.h"
#include "common/config/config.h"
#include "common/node/files.h"
#include "common/os/file.h"
#include "common/os/work_thread.h"

#define FILE_MODE 0600
/* Maximum number of slots that one job writes. */
#define JOB_SLOTS_MAX 64
/*
 * During a flood of similar events, new events are merged into an existing one (history.h). Writing
 * that event to disk is delayed by this time, so that many merges share one fsync.
 */
#define MERGE_DELAY_MS  1000
#define RETRY_DELAY_MS  5000
#define STOP_TIMEOUT_MS 1000

/* The background thread owns this struct while it is busy. */
struct job {
    int dir_fd;
    char dir[MS_CONFIG_PATH_BYTES];
    size_t count;
    size_t positions[JOB_SLOTS_MAX];
    uint8_t slots[JOB_SLOTS_MAX][MS_EVENT_SLOT_BYTES];
    bool found_empty_file;
    struct ms_err err;
};

struct event_recorder {
    uv_poll_t done; /* reports the end of a job */
    uv_timer_t delay;
    unsigned open_handles;
    int page_fd;
    struct ms_event_page *page;
    bool is_failing;
    bool is_dirty[MS_EVENT_SLOTS]; /* The slot differs from the file. */
    struct ms_work_thread thread;
    struct job job;
    struct event_history history;
};

/* ---- the background thread ---- */

/* Writes the job's slots to the open file. Returns false, with errno set, on failure. */
static bool write_slots(struct job *job, int fd)
{
    const off_t size_bytes = sizeof(struct ms_event_page);
    struct stat st;

    if (fstat(fd, &st) != 0) {
        return false;
    }
    job->found_empty_file = st.st_size == 0;
    /*
     * Allocate the whole file in advance, so that events can still be saved when the disk is full.
     * A failure is ignored, because the writes below report their own errors.
     */
    if (st.st_size < size_bytes) {
        (void)fallocate(fd, 0, 0, size_bytes);
    } else if (st.st_size > size_bytes && ftruncate(fd, size_bytes) != 0) {
        return false;
    }
    for (size_t i = 0; i < job->count; i++) {
        if (!ms_file_write_at(fd, job->slots[i], MS_EVENT_SLOT_BYTES,
                              (off_t)(job->positions[i] * MS_EVENT_SLOT_BYTES))) {
            return false;
        }
    }
    return fdatasync(fd) == 0 && (!job->found_empty_file || fsync(job->dir_fd) == 0);
}

/*
 * Writes the job's event slots to the file. The file is opened each time, so that it is created
 * again if it was deleted.
 */
static void run_job(void *ctx)
{
    struct job *job = ctx;
    int fd = ms_file_open(job->dir_fd, MS_NODE_FILE_EVENTS, O_WRONLY | O_NOFOLLOW);

    if (fd < 0 && errno == ENOENT) {
        fd = openat(job->dir_fd, MS_NODE_FILE_EVENTS, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC,
                    FILE_MODE);
    }
    if (fd < 0 || !write_slots(job, fd)) {
        (void)ms_err_set(&job->err, MS_EIO, errno, "cannot write %s/%s", job->dir,
                         MS_NODE_FILE_EVENTS);
    }
    ms_file_close(fd);
}

/* ---- the event loop ---- */

static void start_job(struct event_recorder *recorder)
{
    struct job *job = &recorder->job;

    if (recorder->thread.busy) {
        return;
    }
    job->count = 0;
    job->found_empty_file = false;
    job->err.status = MS_OK;
    for (size_t i = 0; i < MS_EVENT_SLOTS && job->count < JOB_SLOTS_MAX; i++) {
        if (recorder->is_dirty[i]) {
            recorder->is_dirty[i] = false;
            memcpy(job->slots[job->count], recorder->page->slots[i], MS_EVENT_SLOT_BYTES);
            job->positions[job->count++] = i;
        }
    }
    if (job->count > 0) {
        ms_work_thread_start(&recorder->thread);
    }
}

static void on_delay(uv_timer_t *timer)
{
    start_job(timer->data);
}

static void start_job_later(struct event_recorder *recorder, uint64_t delay_ms)
{
    if (!uv_is_active((uv_handle_t *)&recorder->delay)) {
        (void)uv_timer_start(&recorder->delay, on_delay, delay_ms, 0);
    }
}

/*
 * Collects the result of the background write job, and schedules the next job. After a failure, the
 * next job waits RETRY_DELAY_MS. Does nothing if the job is still running.
 */
static void finish_job(struct event_recorder *recorder)
{
    const struct job *job = &recorder->job;
    bool has_failed;

    if (!ms_work_thread_collect(&recorder->thread)) {
        return;
    }
    has_failed = job->err.status != MS_OK;
    for (size_t i = 0; job->found_empty_file && i < MS_EVENT_SLOTS; i++) {
        recorder->is_dirty[i] = recorder->history.events[i].sequence != 0;
    }
    for (size_t i = 0; has_failed && i < job->count; i++) {
        recorder->is_dirty[job->positions[i]] = true;
    }
    if (has_failed && !recorder->is_failing) {
        ms_log_err(MS_LOG_WARN, "new events are kept only in memory until the file can be written",
                   &job->err);
    }
    recorder->is_failing = has_failed;
    if (has_failed) {
        start_job_later(recorder, RETRY_DELAY_MS);
    } else {
        start_job(recorder);
    }
}

static void on_job_done(uv_poll_t *poll, int status, int events)
{
    (void)status;
    (void)events;
    finish_job(poll->data);
}

void event_recorder_add(struct event_recorder *recorder, const struct ms_node_event *event)
{
    size_t slot;

    switch (event_history_add(&recorder->history, event, ms_clock_wall_ms(), &slot)) {
    case EVENT_HISTORY_ADDED:
        recorder->is_dirty[slot] = true;
        start_job(recorder);
        break;
    case EVENT_HISTORY_MERGED:
        recorder->is_dirty[slot] = true;
        start_job_later(recorder, MERGE_DELAY_MS);
        break;
    case EVENT_HISTORY_DUPLICATE:
        break;
    }
}

static void on_event(void *ctx, const struct ms_node_event *event)
{
    event_recorder_add(ctx, event);
}

static void load(struct event_recorder *recorder, node_id node)
{
    struct ms_err err;
    size_t corrupt_slots;
    const int rc = ms_event_page_load(recorder->job.dir_fd, recorder->job.dir, recorder->page,
                                      &corrupt_slots, &err);

    event_history_init(&recorder->history, recorder->page, node);
    if (rc == MS_EIO) {
        ms_log_err(MS_LOG_WARN, "cannot load the event history; earlier events are not available",
                   &err);
    } else if (corrupt_slots > 0) {
        ms_log(MS_LOG_WARN, "discarded corrupt entries of the event history",
               MS_F_STR("data_dir", recorder->job.dir), MS_F_U64("entries", corrupt_slots));
    }
    /*
     * If loading failed for any slot, the file may hold invalid data. Mark all empty slots as
     * dirty, so that the next write clears them in the file.
     */
    for (size_t i = 0; (rc == MS_EIO || corrupt_slots > 0) && i < MS_EVENT_SLOTS; i++) {
        recorder->is_dirty[i] = recorder->history.events[i].sequence == 0;
    }
}

static void release(struct event_recorder *recorder)
{
    ms_work_thread_fini(&recorder->thread);
    ms_event_page_unmap(recorder->page);
    ms_file_close(recorder->page_fd);
    free(recorder);
}

int event_recorder_create(uv_loop_t *loop, int dir_fd, const char *dir, node_id node,
                          struct event_recorder **out, struct ms_err *err)
{
    struct event_recorder *recorder = calloc(1, sizeof(*recorder));
    int rc;

    if (recorder == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "out of memory while loading the event history");
    }
    recorder->page_fd = -1;
    recorder->job.dir_fd = dir_fd;
    (void)snprintf(recorder->job.dir, sizeof(recorder->job.dir), "%s", dir);
    MS_TRY_GOTO(fail, ms_event_page_create(&recorder->page_fd, err));
    MS_TRY_GOTO(fail, ms_event_page_map(recorder->page_fd, true, &recorder->page, err));
    MS_TRY_GOTO(
        fail, ms_work_thread_init_normal_priority(&recorder->thread, run_job, &recorder->job, err));
    if (uv_poll_init(loop, &recorder->done, recorder->thread.done_fd) != 0) {
        rc = ms_err_set(err, MS_EIO, 0, "cannot monitor the thread that writes the event history");
        goto fail;
    }
    (void)uv_timer_init(loop, &recorder->delay); /* uv_timer_init() cannot fail. */
    recorder->done.data = recorder;
    recorder->delay.data = recorder;
    recorder->open_handles = 2;
    (void)uv_poll_start(&recorder->done, UV_READABLE, on_job_done);
    load(recorder, node);
    ms_event_set_sink(on_event, recorder);
    *out = recorder;
    return MS_OK;
fail:
    release(recorder);
    return rc;
}

static void on_closed(uv_handle_t *handle)
{
    struct event_recorder *recorder = handle->data;

    /*
     * Leak the recorder if its thread is still blocked on the disk. That thread cannot be joined,
     * and it still uses the recorder's memory.
     */
    if (--recorder->open_handles == 0 && !recorder->thread.busy) {
        release(recorder);
    }
}

void event_recorder_destroy(struct event_recorder *recorder)
{
    const struct ms_instant deadline = ms_clock_add_ms(ms_clock_now(), STOP_TIMEOUT_MS);
    uint64_t left_ms;

    if (recorder == NULL) {
        return;
    }
    ms_event_set_sink(NULL, NULL);
    start_job(recorder);
    while (recorder->thread.busy && (left_ms = ms_clock_elapsed_ms(ms_clock_now(), deadline)) > 0) {
        struct pollfd done = {.fd = recorder->thread.done_fd, .events = POLLIN};

        (void)poll(&done, 1, (int)left_ms); /* finish_job() checks the descriptor again. */
        finish_job(recorder);
    }
    if (recorder->thread.busy) {
        ms_log(MS_LOG_WARN, "the disk is not responding; the last events may be lost",
               MS_F_STR("data_dir", recorder->job.dir));
    }
    uv_close((uv_handle_t *)&recorder->done, on_closed);
    uv_close((uv_handle_t *)&recorder->delay, on_closed);
}

const struct event_history *event_recorder_history(const struct event_recorder *recorder)
{
    return &recorder->history;
}

int event_recorder_page_fd(const struct event_recorder *recorder)
{
    return recorder->page_fd;
}
