/*
 * Only run_step() runs on a read thread. It owns the read and the view until it posts `done`. The
 * main thread opens and closes the views, so the engine can count them without a lock.
 */
#include "storaged/api/read_threads.h"

#include <sys/epoll.h>
#include <sys/param.h>
#include <sys/prctl.h>

#include "storaged/engine/source.h"

/* Memory limit that a node needs for each thread, because malloc keeps freed memory per thread. */
#define BYTES_PER_THREAD (UINT64_C(256) << 20)

static void run_step(void *ctx)
{
    static thread_local bool is_named;
    struct read_thread *thread = ctx;
    struct engine_source source = {.engine = thread->view, .err = &thread->err};
    const struct ms_kv_reader from = engine_source(&source);

    /*
     * The name lacks MS_THREAD_NAME_PREFIX, so the supervisor counts storaged as busy while the
     * main thread waits for a step that is computing. If the main thread hangs, no step starts.
     */
    if (!is_named) {
        is_named = prctl(PR_SET_NAME, "read") == 0;
    }
    thread->err = (struct ms_err){.status = MS_OK};
    thread->status = thread->view == NULL
                         ? MS_ENOMEM
                         : ms_read_scheduler_run(thread->scheduler, thread->read, &from);
    (void)sem_post(&thread->done);
}

int read_threads_init(struct read_threads *pool, uint64_t cores, uint64_t memory_bytes,
                      int epoll_fd, struct ms_err *err)
{
    const uint64_t wanted = memory_bytes == 0 ? cores : MIN(cores, memory_bytes / BYTES_PER_THREAD);

    do {
        struct read_thread *thread = &pool->threads[pool->count];
        struct epoll_event event = {.events = EPOLLIN | EPOLLET};

        MS_TRY(ms_work_thread_init_normal_priority(&thread->work, run_step, thread, err));
        (void)sem_init(&thread->done, 0, 0);
        pool->count++;
        if (epoll_ctl(epoll_fd, EPOLL_CTL_ADD, thread->work.done_fd, &event) != 0) {
            return ms_err_set(err, MS_EIO, errno, "cannot add a read thread to the epoll set");
        }
    } while (pool->count < MIN(wanted, READ_THREADS_MAX));
    return MS_OK;
}

void read_threads_fini(struct read_threads *pool)
{
    assert(pool->busy == 0);
    while (pool->count > 0) {
        struct read_thread *thread = &pool->threads[--pool->count];

        ms_work_thread_fini(&thread->work);
        (void)sem_destroy(&thread->done);
    }
}

void read_threads_start(struct read_threads *pool, struct engine *engine,
                        struct ms_read_scheduler *scheduler, struct ms_long_read *read)
{
    struct read_thread *thread = pool->threads;

    assert(pool->busy < pool->count);
    while (thread->scheduler != NULL) {
        thread++;
    }
    pool->busy++;
    read->is_claimed = true;
    thread->scheduler = scheduler;
    thread->read = read;
    thread->view = engine_view_open(engine);
    thread->started_at = ms_clock_now();
    ms_work_thread_start(&thread->work);
}

static bool has_finished(struct read_thread *thread, bool must_wait)
{
    if (!must_wait &&
        ms_clock_elapsed_ms(thread->started_at, ms_clock_now()) < READ_THREADS_OVERDUE_MS) {
        return sem_trywait(&thread->done) == 0;
    }
    while (sem_wait(&thread->done) != 0) {
        assert(errno == EINTR);
    }
    return true;
}

const struct read_thread *read_threads_collect(struct read_threads *pool,
                                               const struct ms_read_scheduler *scheduler,
                                               bool must_wait)
{
    for (size_t i = 0; pool->busy > 0 && i < pool->count; i++) {
        struct read_thread *thread = &pool->threads[i];

        if (thread->scheduler == scheduler && has_finished(thread, must_wait)) {
            ms_read_scheduler_measure(thread->scheduler, thread->read);
            engine_close(thread->view);
            thread->scheduler = NULL;
            pool->busy--;
            return thread;
        }
    }
    return NULL;
}
