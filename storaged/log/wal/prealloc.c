/*
 * The thread that preallocates and recycles WAL segments.
 *
 * A lock protects the shared counters. It is never held during file I/O.
 */
#include "storaged/log/wal/prealloc.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "common/node/disk_policy.h"
#include "common/os/dir.h"
#include "common/os/eventfd.h"
#include "common/os/thread_name.h"
#include "storaged/disk/dir.h"

struct wal_prealloc {
    struct wal_disk disk; /* Private to the preallocation thread. */
    pthread_t thread;
    pthread_mutex_t lock;
    pthread_cond_t changed;
    int event_fd;

    /*
     * `lock` protects the fields from here to `stop`.
     *
     * `ready` lists the segments that are prepared but not yet in use. There are ready_count of
     * them. Their sequence numbers are consecutive and end at next_sequence - 1.
     */
    struct wal_header ready[WAL_PREALLOC_READY_MAX];
    size_t ready_count;
    uint64_t next_sequence;
    uint64_t segment_bytes; /* Size of segments created from now on. */
    uint64_t release_end;   /* Segments below this sequence number are no longer needed. */
    uint64_t reserve_bytes; /* Free disk space to leave for other files. */
    /* Result of the preallocation thread's last loop iteration. The status is MS_OK on success. */
    struct ms_err failure;
    bool stop;

    /* The remaining fields are private to the preallocation thread. */
    /* Segments below this sequence number have been either renamed for recycling or deleted. */
    uint64_t oldest;
    char retired[WAL_PREALLOC_RETIRED_MAX][WAL_NAME_BYTES];
    size_t retired_count;
};

/*
 * Returns true if the file has the current segment size. The segment size changes when the request
 * size limit changes.
 */
static bool prealloc_size_fits(const struct wal_prealloc *prealloc, const char *name)
{
    struct stat st;

    return fstatat(prealloc->disk.dir_fd, name, &st, 0) == 0 &&
           (uint64_t)st.st_size == prealloc->disk.segment_bytes;
}

/*
 * Retires the segments with sequence numbers in [oldest, end): each file is either renamed for
 * later reuse or deleted. The oldest segment is retired first, so that the remaining sequence
 * numbers never have a gap.
 */
static void prealloc_retire(struct wal_prealloc *prealloc, uint64_t end)
{
    for (; prealloc->oldest < end; prealloc->oldest++) {
        char name[WAL_NAME_BYTES];

        if (wal_segment_retire(&prealloc->disk, prealloc->oldest, name, NULL) != MS_OK) {
            /*
             * Ignore the failed rename. If the segment still exists, the next startup recycles or
             * deletes it.
             */
            continue;
        }
        if (prealloc->retired_count < WAL_PREALLOC_RETIRED_MAX &&
            prealloc_size_fits(prealloc, name)) {
            memcpy(prealloc->retired[prealloc->retired_count++], name, WAL_NAME_BYTES);
        } else {
            (void)unlinkat(prealloc->disk.dir_fd, name, 0);
        }
    }
}

/*
 * Switches to a new segment size and deletes the files that were kept for recycling, because those
 * files have the old size.
 */
static void prealloc_change_size(struct wal_prealloc *prealloc, uint64_t segment_bytes)
{
    if (prealloc->disk.segment_bytes != segment_bytes) {
        prealloc->disk.segment_bytes = segment_bytes;
        while (prealloc->retired_count > 0) {
            (void)unlinkat(prealloc->disk.dir_fd, prealloc->retired[--prealloc->retired_count], 0);
        }
    }
}

/*
 * The work for one loop iteration of the preallocation thread, copied from the shared state under
 * the lock.
 */
struct prealloc_task {
    uint64_t release_end;
    uint64_t reserve_bytes;
    uint64_t sequence;
    uint64_t segment_bytes;
    bool needs_segment; /* True if a segment must be created. */
    /*
     * True if the preallocation thread's previous iteration failed, usually for lack of disk space.
     */
    bool was_low;
};

/*
 * Checks that enough disk space is free for other files, such as snapshots, and for a new segment
 * if the task needs one.
 *
 * If space is short, deletes old segment files that were kept for reuse. If the task needs a
 * segment, one such file is left to become that segment. Returns MS_ENOSPC if space is still short.
 */
static int prealloc_ensure_reserve(struct wal_prealloc *prealloc, const struct prealloc_task *task,
                                   struct ms_err *err)
{
    size_t keep = task->needs_segment ? 1 : 0;
    const struct ms_disk_facts facts = {.claimed_bytes = task->reserve_bytes,
                                        .segment_bytes = prealloc->disk.segment_bytes};
    const uint64_t min_free = ms_disk_needed_bytes(
        task->was_low ? MS_DISK_WAL_RESUME : MS_DISK_WAL_EXTEND,
        task->needs_segment && prealloc->retired_count == 0 ? facts.segment_bytes : 0, facts);

    if (task->reserve_bytes == WAL_PREALLOC_RESERVE_ALL) {
        /*
         * The log's first segment is always required, so it is allowed to use the reserved disk
         * space.
         */
        return MS_OK;
    }
    while (disk_dir_free_bytes(prealloc->disk.dir_fd) < min_free) {
        if (prealloc->retired_count <= keep) {
            return ms_err_set(err, MS_ENOSPC, ENOSPC,
                              "cannot extend the log: %" PRIu64
                              " bytes of disk space are reserved for "
                              "snapshots",
                              task->reserve_bytes);
        }
        (void)unlinkat(prealloc->disk.dir_fd, prealloc->retired[--prealloc->retired_count], 0);
    }
    return MS_OK;
}

/* Creates one segment and adds it to the ready list. The caller must not hold the lock. */
static int prealloc_create_segment(struct wal_prealloc *prealloc, uint64_t sequence,
                                   struct ms_err *err)
{
    struct wal_header header = {0};
    const char *retired =
        prealloc->retired_count > 0 ? prealloc->retired[prealloc->retired_count - 1] : NULL;
    int rc = wal_segment_create(&prealloc->disk, sequence, retired, &header, err);

    if (retired != NULL) {
        /* The file that was kept for recycling has now been either reused or deleted. */
        prealloc->retired_count--;
    }
    if (rc != MS_OK) {
        return rc;
    }
    (void)pthread_mutex_lock(&prealloc->lock);
    assert(prealloc->ready_count < WAL_PREALLOC_READY_MAX);
    prealloc->ready[prealloc->ready_count++] = header;
    prealloc->next_sequence = sequence + 1;
    (void)pthread_mutex_unlock(&prealloc->lock);
    return MS_OK;
}

/*
 * Makes the result of the preallocation thread's last iteration visible to other threads. That
 * result determines the disk space level returned by wal_prealloc_space().
 */
static void prealloc_publish_status(struct wal_prealloc *prealloc, const struct ms_err *failure)
{
    (void)pthread_mutex_lock(&prealloc->lock);
    prealloc->failure = *failure;
    (void)pthread_cond_broadcast(&prealloc->changed);
    (void)pthread_mutex_unlock(&prealloc->lock);
    ms_eventfd_signal(prealloc->event_fd);
}

/*
 * Waits until the shared preallocation state changes. If the last attempt to prepare a segment
 * failed, waits at most WAL_PREALLOC_RETRY_MS. The caller must hold the lock.
 */
static void prealloc_wait(struct wal_prealloc *prealloc, bool failed)
{
    struct timespec until;

    if (!failed) {
        (void)pthread_cond_wait(&prealloc->changed, &prealloc->lock);
        return;
    }
    (void)clock_gettime(CLOCK_MONOTONIC, &until);
    until.tv_nsec += WAL_PREALLOC_RETRY_MS * 1000000L;
    until.tv_sec += until.tv_nsec / 1000000000L;
    until.tv_nsec %= 1000000000L;
    (void)pthread_cond_timedwait(&prealloc->changed, &prealloc->lock, &until);
}

/* Returns true if another segment must be created. The caller must hold the lock. */
static bool prealloc_needs_segment(const struct wal_prealloc *prealloc)
{
    return prealloc->ready_count < WAL_PREALLOC_READY &&
           (prealloc->reserve_bytes != WAL_PREALLOC_RESERVE_ALL || prealloc->next_sequence == 1);
}

static struct prealloc_task prealloc_next_task(const struct wal_prealloc *prealloc, bool was_low)
{
    return (struct prealloc_task){
        .release_end = prealloc->release_end,
        .reserve_bytes = prealloc->reserve_bytes,
        .sequence = prealloc->next_sequence,
        .segment_bytes = prealloc->segment_bytes,
        .needs_segment = prealloc_needs_segment(prealloc),
        .was_low = was_low,
    };
}

/* Provides the reserve, and then the segment if one is needed. */
static int prealloc_allocate(struct wal_prealloc *prealloc, const struct prealloc_task *task,
                             struct ms_err *err)
{
    const int rc = prealloc_ensure_reserve(prealloc, task, err);

    if (rc != MS_OK) {
        if (task->needs_segment && prealloc->retired_count > 0) {
            /* Disk space is low, but recycling the file of an old segment needs none. */
            (void)prealloc_create_segment(prealloc, task->sequence, NULL);
        }
        return rc;
    }
    return task->needs_segment ? prealloc_create_segment(prealloc, task->sequence, err) : MS_OK;
}

/*
 * Runs one iteration of the preallocation thread. The lock is not held during this work. Returns
 * the iteration's status, and also makes that status visible to other threads.
 */
static int prealloc_work(struct wal_prealloc *prealloc, const struct prealloc_task *task)
{
    struct ms_err err = {.status = MS_OK};
    int rc;

    prealloc_change_size(prealloc, task->segment_bytes);
    prealloc_retire(prealloc, task->release_end);
    rc = prealloc_allocate(prealloc, task, &err);
    if (rc == MS_OK) {
        /*
         * The iteration succeeded. Clear `err`, which may still describe a failed attempt to
         * recycle a file.
         */
        err.status = MS_OK;
    }
    prealloc_publish_status(prealloc, &err);
    return rc;
}

static void *prealloc_run(void *arg)
{
    struct wal_prealloc *prealloc = arg;
    int rc = MS_OK;

    MS_THREAD_SET_NAME("prealloc");
    /* Errors are ignored, because leftover files only waste disk space. */
    (void)ms_dir_remove_files(prealloc->disk.dir_fd, wal_segment_is_temporary, "", NULL);
    (void)pthread_mutex_lock(&prealloc->lock);
    while (!prealloc->stop) {
        struct prealloc_task task = prealloc_next_task(prealloc, rc != MS_OK);

        (void)pthread_mutex_unlock(&prealloc->lock);
        rc = prealloc_work(prealloc, &task);
        (void)pthread_mutex_lock(&prealloc->lock);
        if (!prealloc->stop && task.release_end == prealloc->release_end &&
            task.reserve_bytes == prealloc->reserve_bytes &&
            (rc != MS_OK || !prealloc_needs_segment(prealloc))) {
            prealloc_wait(prealloc, rc != MS_OK);
        }
    }
    (void)pthread_mutex_unlock(&prealloc->lock);
    return NULL;
}

int wal_prealloc_create(const struct wal_prealloc_options *options, struct wal_prealloc **out,
                        struct ms_err *err)
{
    struct wal_prealloc *prealloc = calloc(1, sizeof(*prealloc));
    pthread_condattr_t attributes;
    int failed;

    assert(options->ready_count <= WAL_PREALLOC_READY_MAX);
    if (prealloc == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0,
                          "cannot allocate memory for WAL segment preallocation");
    }
    prealloc->disk = options->disk;
    prealloc->segment_bytes = options->disk.segment_bytes;
    prealloc->next_sequence = options->next_sequence;
    prealloc->oldest = options->oldest;
    prealloc->reserve_bytes = options->reserve_bytes;
    prealloc->ready_count = options->ready_count;
    for (size_t i = 0; i < options->ready_count; i++) {
        prealloc->ready[i] = options->ready[i];
    }
    prealloc->event_fd = eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC);
    if (prealloc->event_fd < 0) {
        int rc = ms_err_set(err, MS_EIO, errno,
                            "cannot create an eventfd for WAL segment preallocation");

        free(prealloc);
        return rc;
    }
    (void)pthread_mutex_init(&prealloc->lock, NULL);
    (void)pthread_condattr_init(&attributes);
    (void)pthread_condattr_setclock(&attributes, CLOCK_MONOTONIC);
    (void)pthread_cond_init(&prealloc->changed, &attributes);
    (void)pthread_condattr_destroy(&attributes);
    failed = pthread_create(&prealloc->thread, NULL, prealloc_run, prealloc);
    if (failed != 0) {
        int rc =
            ms_err_set(err, MS_ENOMEM, failed, "cannot start the WAL segment preallocation thread");

        (void)pthread_cond_destroy(&prealloc->changed);
        (void)pthread_mutex_destroy(&prealloc->lock);
        (void)close(prealloc->event_fd);
        free(prealloc);
        return rc;
    }
    *out = prealloc;
    return MS_OK;
}

void wal_prealloc_destroy(struct wal_prealloc *prealloc)
{
    if (prealloc == NULL) {
        return;
    }
    (void)pthread_mutex_lock(&prealloc->lock);
    prealloc->stop = true;
    (void)pthread_cond_broadcast(&prealloc->changed);
    (void)pthread_mutex_unlock(&prealloc->lock);
    (void)pthread_join(prealloc->thread, NULL);
    (void)pthread_cond_destroy(&prealloc->changed);
    (void)pthread_mutex_destroy(&prealloc->lock);
    (void)close(prealloc->event_fd);
    free(prealloc);
}

int wal_prealloc_take(struct wal_prealloc *prealloc, struct wal_header *out)
{
    int rc = MS_EAGAIN;

    (void)pthread_mutex_lock(&prealloc->lock);
    if (prealloc->ready_count > 0) {
        *out = prealloc->ready[0];
        prealloc->ready_count--;
        memmove(prealloc->ready, prealloc->ready + 1,
                prealloc->ready_count * sizeof(prealloc->ready[0]));
        (void)pthread_cond_broadcast(&prealloc->changed);
        rc = MS_OK;
    }
    (void)pthread_mutex_unlock(&prealloc->lock);
    return rc;
}

void wal_prealloc_resize(struct wal_prealloc *prealloc, uint64_t segment_bytes)
{
    (void)pthread_mutex_lock(&prealloc->lock);
    prealloc->segment_bytes = segment_bytes;
    (void)pthread_mutex_unlock(&prealloc->lock);
}

void wal_prealloc_reserve(struct wal_prealloc *prealloc, uint64_t bytes)
{
    (void)pthread_mutex_lock(&prealloc->lock);
    if (bytes != prealloc->reserve_bytes) {
        prealloc->reserve_bytes = bytes;
        (void)pthread_cond_broadcast(&prealloc->changed);
    }
    (void)pthread_mutex_unlock(&prealloc->lock);
}

void wal_prealloc_release(struct wal_prealloc *prealloc, uint64_t sequence)
{
    (void)pthread_mutex_lock(&prealloc->lock);
    if (sequence > prealloc->release_end) {
        prealloc->release_end = sequence;
        (void)pthread_cond_broadcast(&prealloc->changed);
    }
    (void)pthread_mutex_unlock(&prealloc->lock);
}

int wal_prealloc_event_fd(const struct wal_prealloc *prealloc)
{
    return prealloc->event_fd;
}

void wal_prealloc_clear(struct wal_prealloc *prealloc)
{
    (void)ms_eventfd_reset(prealloc->event_fd);
}

enum ms_log_space_level wal_prealloc_space(struct wal_prealloc *prealloc, struct ms_err *reason)
{
    enum ms_log_space_level level = MS_LOG_SPACE_OK;

    (void)pthread_mutex_lock(&prealloc->lock);
    if (prealloc->failure.status != MS_OK) {
        level = prealloc->ready_count > 0 ? MS_LOG_SPACE_LOW : MS_LOG_SPACE_FULL;
        if (reason != NULL) {
            *reason = prealloc->failure;
        }
    }
    (void)pthread_mutex_unlock(&prealloc->lock);
    return level;
}

int wal_prealloc_wait(struct wal_prealloc *prealloc, struct ms_err *err)
{
    int rc = MS_OK;

    (void)pthread_mutex_lock(&prealloc->lock);
    while (prealloc->ready_count == 0 && prealloc->failure.status == MS_OK) {
        (void)pthread_cond_wait(&prealloc->changed, &prealloc->lock);
    }
    if (prealloc->ready_count == 0) {
        rc = prealloc->failure.status;
        if (err != NULL) {
            *err = prealloc->failure;
        }
    }
    (void)pthread_mutex_unlock(&prealloc->lock);
    return rc;
}
