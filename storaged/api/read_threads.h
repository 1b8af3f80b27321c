/*
 * Read threads: run the steps of long reads, so that writes do not wait behind them.
 *
 * The main thread decides which step runs next, and calls all functions in this file. A thread
 * runs one step on a view of the engine, and holds nothing between steps.
 */
#ifndef METASTORE_STORAGED_API_READ_THREADS_H
#define METASTORE_STORAGED_API_READ_THREADS_H

#include "common/base/clock.h"
#include "common/os/work_thread.h"
#include "common/read/read_scheduler.h"
#include "storaged/engine/engine.h"

/* The main thread copies every result to a ring, and cannot keep up with more threads. */
#define READ_THREADS_MAX 16

/* The main thread waits for a step that is this old, so that the supervisor detects a hang. */
#define READ_THREADS_OVERDUE_MS 1000

struct read_thread {
    struct ms_work_thread work;
    sem_t done; /* posted after each step; hands `read`, `view`, `status` and `err` back */
    struct ms_read_scheduler *scheduler; /* the scheduler of `read`; NULL if the thread is idle */
    struct ms_long_read *read;
    struct engine *view;
    struct ms_instant started_at;
    int status; /* as from ms_read_scheduler_step() */
    struct ms_err err;
};

/* A zeroed struct has no threads. */
struct read_threads {
    size_t count;
    size_t busy; /* number of steps that have been started and not collected */
    struct read_thread threads[READ_THREADS_MAX];
};

/*
 * Creates one thread for each core, and at least one. memory_bytes is the node's memory limit, or
 * 0, and may lower that number. The end of a step wakes epoll_fd as a link's doorbell does. Returns
 * MS_ENOMEM or MS_EIO on failure, after which read_threads_fini() must still be called.
 */
int read_threads_init(struct read_threads *pool, uint64_t cores, uint64_t memory_bytes,
                      int epoll_fd, struct ms_err *err);

/* Ends the threads, which must be idle. */
void read_threads_fini(struct read_threads *pool);

/* Claims `read`, and starts its next step. There must be an idle thread. */
void read_threads_start(struct read_threads *pool, struct engine *engine,
                        struct ms_read_scheduler *scheduler, struct ms_long_read *read);

/*
 * Returns a thread that has finished a step for `scheduler` and is now idle, or NULL. Its read is
 * still claimed. Waits for a running step if must_wait is true, or if the step is overdue.
 */
const struct read_thread *read_threads_collect(struct read_threads *pool,
                                               const struct ms_read_scheduler *scheduler,
                                               bool must_wait);

#endif
