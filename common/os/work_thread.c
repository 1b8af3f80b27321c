/*
 * A semaphore starts each job, and an eventfd signals its completion. POSIX does not promise that
 * an eventfd synchronizes memory, so an atomic flag hands the job's data back.
 */
#include "common/os/work_thread.h"

#include <assert.h>
#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <stdint.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "common/os/eventfd.h"
#include "common/os/thread_name.h"

#define THREAD_NICE 10

static void *thread_main(void *ctx)
{
    struct ms_work_thread *work = ctx;

    MS_THREAD_SET_NAME("work");
    /* On Linux, nice() affects only the calling thread. A failure is harmless. */
    if (work->has_low_priority) {
        (void)!nice(THREAD_NICE);
    }
    for (;;) {
        while (sem_wait(&work->wake) != 0) {
            assert(errno == EINTR);
        }
        if (!atomic_exchange(&work->requested, false)) {
            return NULL;
        }
        work->run(work->ctx);
        atomic_store(&work->has_run, true);
        ms_eventfd_signal(work->done_fd);
    }
}

/*
 * Creates the thread with all signals blocked, except fault signals such as SIGSEGV. Returns 0 or
 * an errno value.
 */
static int create_thread(struct ms_work_thread *work)
{
    static const int faults[] = {SIGSEGV, SIGBUS, SIGABRT, SIGILL, SIGFPE};
    sigset_t mask;
    sigset_t before;
    int code;

    (void)sigfillset(&mask);
    for (size_t i = 0; i < sizeof(faults) / sizeof(faults[0]); i++) {
        (void)sigdelset(&mask, faults[i]);
    }
    (void)pthread_sigmask(SIG_BLOCK, &mask, &before);
    code = pthread_create(&work->thread, NULL, thread_main, work);
    (void)pthread_sigmask(SIG_SETMASK, &before, NULL);
    return code;
}

static int init(struct ms_work_thread *work, void (*run)(void *ctx), void *ctx,
                bool has_low_priority, struct ms_err *err)
{
    int fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    int code;

    if (fd < 0) {
        return ms_err_set(err, MS_EIO, errno, "cannot create an eventfd for a background thread");
    }
    *work = (struct ms_work_thread){
        .run = run, .ctx = ctx, .done_fd = fd, .has_low_priority = has_low_priority};
    (void)sem_init(&work->wake, 0, 0);
    code = create_thread(work);
    if (code != 0) {
        (void)sem_destroy(&work->wake);
        (void)close(fd);
        *work = (struct ms_work_thread){0};
        return ms_err_set(err, MS_ENOMEM, code, "cannot start a background thread");
    }
    return MS_OK;
}

int ms_work_thread_init(struct ms_work_thread *work, void (*run)(void *ctx), void *ctx,
                        struct ms_err *err)
{
    return init(work, run, ctx, true, err);
}

int ms_work_thread_init_normal_priority(struct ms_work_thread *work, void (*run)(void *ctx),
                                        void *ctx, struct ms_err *err)
{
    return init(work, run, ctx, false, err);
}

void ms_work_thread_fini(struct ms_work_thread *work)
{
    int code;

    if (work->run == NULL) {
        return;
    }
    atomic_store(&work->cancel, true);
    (void)sem_post(&work->wake);
    code = pthread_join(work->thread, NULL);
    assert(code == 0);
    (void)code;
    (void)sem_destroy(&work->wake);
    (void)close(work->done_fd);
}

void ms_work_thread_start(struct ms_work_thread *work)
{
    work->busy = true;
    atomic_store(&work->cancel, false);
    if (!atomic_exchange(&work->requested, true)) {
        (void)sem_post(&work->wake);
    }
}

bool ms_work_thread_collect(struct ms_work_thread *work)
{
    if (!ms_eventfd_reset(work->done_fd) || !atomic_load(&work->has_run)) {
        return false;
    }
    work->busy = false;
    return true;
}

void ms_work_thread_wait(struct ms_work_thread *work)
{
    do {
        /* After an error, such as EINTR, the loop polls again. */
        (void)poll(&(struct pollfd){.fd = work->done_fd, .events = POLLIN}, 1, -1);
    } while (!ms_work_thread_collect(work));
}
