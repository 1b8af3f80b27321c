/*
 * Tests starting and canceling background jobs, and collecting their results.
 */
#include "common/os/work_thread.h"
#include "tests/support/timeouts.h"

#include <poll.h>
#include <signal.h>
#include <sys/resource.h>

#include <criterion/criterion.h>

/* A background job that runs until the test posts the semaphore may_end or cancels the job. */
struct work {
    struct ms_work_thread thread;
    sem_t begun;
    sem_t may_end;
    int runs;
    int priority;
    sigset_t blocked;
};

static void run(void *ctx)
{
    struct work *work = ctx;

    work->runs++;
    work->priority = getpriority(PRIO_PROCESS, 0);
    (void)pthread_sigmask(SIG_BLOCK, NULL, &work->blocked);
    (void)sem_post(&work->begun);
    while (sem_trywait(&work->may_end) != 0 && !atomic_load(&work->thread.cancel)) {
        (void)sched_yield();
    }
}

static void work_init(struct work *work)
{
    *work = (struct work){.runs = 0};
    (void)sem_init(&work->begun, 0, 0);
    (void)sem_init(&work->may_end, 0, 0);
    cr_assert_eq(ms_work_thread_init(&work->thread, run, work, NULL), MS_OK);
}

static bool is_finished(const struct work *work, int timeout_ms)
{
    struct pollfd wait = {.fd = work->thread.done_fd, .events = POLLIN};

    return poll(&wait, 1, timeout_ms) == 1;
}

Test(work_thread, signals_when_a_job_finishes)
{
    struct work work;

    work_init(&work);
    for (int round = 1; round <= 3; round++) {
        cr_assert(!work.thread.busy);
        ms_work_thread_start(&work.thread);
        (void)sem_wait(&work.begun);
        cr_assert(work.thread.busy);
        cr_assert(!is_finished(&work, 0));
        cr_assert(!ms_work_thread_collect(&work.thread));
        (void)sem_post(&work.may_end);
        cr_assert(is_finished(&work, TEST_TIMEOUT_MS));
        cr_assert(ms_work_thread_collect(&work.thread));
        cr_assert(!ms_work_thread_collect(&work.thread), "a job must be collected only once");
        cr_assert_eq(work.runs, round);
    }
    ms_work_thread_fini(&work.thread);
}

Test(work_thread, starts_during_a_job_cause_one_more_run)
{
    struct work work;

    work_init(&work);
    ms_work_thread_start(&work.thread);
    (void)sem_wait(&work.begun);
    ms_work_thread_start(&work.thread);
    ms_work_thread_start(&work.thread);
    (void)sem_post(&work.may_end);
    (void)sem_wait(&work.begun);
    ms_work_thread_fini(&work.thread);
    cr_assert_eq(work.runs, 2);
}

/*
 * A canceled job must still run and see the cancellation, even if it had not started yet. Otherwise
 * the job could not release the resources that it owns.
 */
Test(work_thread, fini_cancels_the_job_and_waits)
{
    struct work work;

    for (int round = 0; round < 200; round++) {
        work_init(&work);
        ms_work_thread_start(&work.thread);
        ms_work_thread_fini(&work.thread);
        cr_assert_eq(work.runs, 1);
    }
    work = (struct work){.runs = 0};
    /* ms_work_thread_fini() accepts a struct that was never initialized. */
    ms_work_thread_fini(&work.thread);
}

Test(work_thread, blocks_signals_and_runs_at_low_priority)
{
    struct work work;

    work_init(&work);
    ms_work_thread_start(&work.thread);
    (void)sem_wait(&work.begun);
    ms_work_thread_fini(&work.thread);
    cr_assert_gt(work.priority, getpriority(PRIO_PROCESS, 0));
    cr_assert_eq(sigismember(&work.blocked, SIGTERM), 1);
    cr_assert_eq(sigismember(&work.blocked, SIGSEGV), 0);
}
