/*
 * A background thread that runs one long job at a time, so that the main thread stays responsive.
 *
 * The owner starts the job, polls done_fd for completion, and may cancel the job. The job's data
 * belongs to the background thread from ms_work_thread_start() until ms_work_thread_collect()
 * returns true.
 */
#ifndef METASTORE_COMMON_OS_WORK_THREAD_H
#define METASTORE_COMMON_OS_WORK_THREAD_H

#include <pthread.h>
#include <semaphore.h>
#include <stdatomic.h>

#include "common/base/err.h"

struct ms_work_thread {
    void (*run)(void *ctx);
    void *ctx;
    int done_fd; /* eventfd that becomes readable when the job finishes */
    /*
     * true from ms_work_thread_start() until ms_work_thread_collect() reports that the job has
     * finished; used only by the thread that starts the jobs
     */
    bool busy;
    bool has_low_priority;
    atomic_bool cancel; /* the job polls this flag and stops early if it is set */
    atomic_bool requested;
    atomic_bool has_run; /* stored after every job */
    /* semaphore that wakes the background thread when a job is requested or the thread must exit */
    sem_t wake;
    pthread_t thread;
};

/*
 * Creates an idle thread that calls run(ctx) for each job. The thread has a lower priority, so that
 * client requests get the CPU first. It blocks all signals except faults such as SIGSEGV. Returns
 * MS_ENOMEM or MS_EIO on failure.
 */
int ms_work_thread_init(struct ms_work_thread *work, void (*run)(void *ctx), void *ctx,
                        struct ms_err *err);

/*
 * Like ms_work_thread_init(), but does not lower the thread's priority. Use it for work that must
 * keep up with client requests even when all CPUs are busy, or that requests wait for.
 */
int ms_work_thread_init_normal_priority(struct ms_work_thread *work, void (*run)(void *ctx),
                                        void *ctx, struct ms_err *err);

/* Cancels any running job and joins the thread. Does nothing for a zeroed struct. */
void ms_work_thread_fini(struct ms_work_thread *work);

/*
 * Schedules the job without blocking. If the job is already running, it runs once more afterward.
 */
void ms_work_thread_start(struct ms_work_thread *work);

/*
 * Returns true if a job has finished since the last call. The owner may then access the job's data.
 */
bool ms_work_thread_collect(struct ms_work_thread *work);

/* Waits for the job, which must have been started, and collects it. */
void ms_work_thread_wait(struct ms_work_thread *work);

#endif
