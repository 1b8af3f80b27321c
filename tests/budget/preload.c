/*
 * An LD_PRELOAD library that makes the work of a node repeatable. A thread that starts or wakes up
 * runs only when node.py gives it a turn. The clocks show the time of the latest turn, and random
 * numbers and the number of cores are fixed.
 *
 * Each thread has a connection to node.py, on which it sends the time at which it wants its next
 * turn. The budget excludes the functions named uncounted_*, and their calls of syscall().
 */
#include <assert.h>
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/random.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <sys/un.h>
#include <unistd.h>
#include <valgrind/callgrind.h>

#define NOW   0
#define NEVER INT64_MAX

enum {
    CORES = 4,
    THREADS_MAX = 128,
    POLL_FDS_MAX = 16,
    FIRST_FD = 512, /* Above the descriptors that have a fixed meaning for a worker. */
    DUMP = 0        /* From node.py: write a profile. Any other value is the time of a turn. */
};

static struct thread {
    int fd;
    pthread_cond_t *_Atomic awaited;
    void *(*run)(void *);
    void *argument;
} threads[THREADS_MAX];

static _Atomic int thread_count = 1;
static thread_local __attribute__((tls_model("initial-exec"))) int self;
static _Atomic int64_t now_ms = 1800000000000; /* START_MS in node.py. */

/* ---- turns ---- */

static int connect_to_scheduler(void)
{
    const struct sockaddr_un address = {AF_UNIX, "turns"};
    const int low_fd = socket(AF_UNIX, SOCK_SEQPACKET, 0);
    const int fd = fcntl(low_fd, F_DUPFD_CLOEXEC, FIRST_FD);

    if (close(low_fd) != 0 || connect(fd, (const void *)&address, sizeof(address)) != 0) {
        abort();
    }
    (void)dprintf(fd, "%s %03d", program_invocation_short_name, self);
    return fd;
}

static void uncounted_ask(struct thread *thread, int64_t at_ms)
{
    if (thread->fd == 0) {
        thread->fd = connect_to_scheduler();
    }
    (void)syscall(SYS_write, thread->fd, &at_ms, sizeof(at_ms));
}

/* Waits for the turn that was asked for. Asks for it at once if a descriptor becomes ready. */
static void uncounted_await_turn(const struct pollfd *fds, nfds_t count)
{
    struct pollfd all[1 + POLL_FDS_MAX] = {{.fd = threads[self].fd, .events = POLLIN}};
    int64_t message = DUMP;

    assert(count <= POLL_FDS_MAX);
    for (nfds_t i = 0; i < count; i++) {
        all[1 + i] = fds[i];
    }
    while (message == DUMP) {
        if (syscall(SYS_ppoll, all, 1 + count, NULL, NULL, 0) < 0) {
            continue;
        }
        if (all[0].revents == 0) {
            uncounted_ask(&threads[self], NOW);
            count = 0;
        } else if (syscall(SYS_read, all[0].fd, &message, sizeof(message)) <= 0) {
            _exit(1);
        } else if (message == DUMP) {
            CALLGRIND_START_INSTRUMENTATION;
            CALLGRIND_DUMP_STATS;
        }
    }
    now_ms = message;
}

static void uncounted_wait(struct pollfd *fds, nfds_t count, int timeout_ms)
{
    const int64_t until_ms = timeout_ms < 0 ? NEVER : now_ms + timeout_ms;

    while (now_ms < until_ms) {
        uncounted_ask(&threads[self], until_ms);
        uncounted_await_turn(fds, count);
        if (syscall(SYS_ppoll, fds, count, &(struct timespec){0}, NULL, 0) > 0) {
            return;
        }
    }
}

/* ---- descriptors ---- */

/* glibc declares `fds` as write-only. */
#pragma GCC diagnostic ignored "-Wmaybe-uninitialized"
int poll(struct pollfd *fds, nfds_t count, int timeout_ms)
{
    uncounted_wait(fds, count, timeout_ms);
    return ppoll(fds, count, &(struct timespec){0}, NULL);
}

int epoll_pwait(int fd, struct epoll_event *events, int count, int timeout_ms, const sigset_t *mask)
{
    uncounted_wait(&(struct pollfd){.fd = fd, .events = POLLIN}, 1, timeout_ms);
    return (int)syscall(SYS_epoll_pwait, fd, events, count, 0, mask, NSIG / 8);
}

int epoll_wait(int fd, struct epoll_event *events, int count, int timeout_ms)
{
    return epoll_pwait(fd, events, count, timeout_ms, NULL);
}

/* ---- threads ---- */

static void *start_thread(void *argument)
{
    struct thread *thread = argument;

    self = (int)(thread - threads);
    uncounted_ask(thread, NOW);
    uncounted_await_turn(NULL, 0);
    return thread->run(thread->argument);
}

int pthread_create(pthread_t *id, const pthread_attr_t *attr, void *(*run)(void *), void *argument)
{
    typeof(pthread_create) *create = dlsym(RTLD_NEXT, "pthread_create");
    struct thread *thread = &threads[thread_count++];

    assert(thread_count <= THREADS_MAX);
    *thread = (struct thread){.run = run, .argument = argument};
    return create(id, attr, start_thread, thread);
}

/* Stands for the futex() with which glibc would sleep or wake a sleeper. */
static void count_futex(void)
{
    (void)syscall(SYS_getpid);
}

static int await_signal(pthread_cond_t *condition, pthread_mutex_t *mutex, int64_t until_ms)
{
    count_futex();
    uncounted_ask(&threads[self], until_ms);
    threads[self].awaited = condition;
    (void)pthread_mutex_unlock(mutex);
    uncounted_await_turn(NULL, 0);
    threads[self].awaited = NULL;
    (void)pthread_mutex_lock(mutex);
    return now_ms < until_ms ? 0 : ETIMEDOUT;
}

static int uncounted_signal(pthread_cond_t *condition, int limit)
{
    int woken = 0;

    for (int i = 0; i < thread_count && woken < limit; i++) {
        if (threads[i].awaited == condition) {
            threads[i].awaited = NULL;
            uncounted_ask(&threads[i], NOW);
            woken++;
        }
    }
    if (woken > 0) {
        count_futex();
    }
    return 0;
}

int pthread_cond_wait(pthread_cond_t *condition, pthread_mutex_t *mutex)
{
    return await_signal(condition, mutex, NEVER);
}

int pthread_cond_timedwait(pthread_cond_t *condition, pthread_mutex_t *mutex,
                           const struct timespec *until)
{
    return await_signal(condition, mutex,
                        until->tv_sec * 1000 + (until->tv_nsec + 999999) / 1000000);
}

int pthread_cond_signal(pthread_cond_t *condition)
{
    return uncounted_signal(condition, 1);
}

int pthread_cond_broadcast(pthread_cond_t *condition)
{
    return uncounted_signal(condition, THREADS_MAX);
}

/* ---- the machine ---- */

int clock_gettime(clockid_t clock, struct timespec *out)
{
    (void)clock;
    *out = (struct timespec){now_ms / 1000, now_ms % 1000 * 1000000};
    return 0;
}

int gettimeofday(struct timeval *out, void *zone)
{
    (void)zone;
    *out = (struct timeval){now_ms / 1000, now_ms % 1000 * 1000};
    return 0;
}

time_t time(time_t *out)
{
    if (out != NULL) {
        *out = now_ms / 1000;
    }
    return now_ms / 1000;
}

ssize_t getrandom(void *buffer, size_t len_bytes, unsigned flags)
{
    static unsigned seed;
    const ssize_t filled_bytes = syscall(SYS_getrandom, buffer, len_bytes, flags);

    for (ssize_t i = 0; i < filled_bytes; i++) {
        ((uint8_t *)buffer)[i] = (uint8_t)rand_r(&seed);
    }
    return filled_bytes;
}

int sched_getaffinity(pid_t pid, size_t set_bytes, cpu_set_t *set)
{
    (void)pid;
    CPU_ZERO_S(set_bytes, set);
    for (int i = 0; i < CORES; i++) {
        CPU_SET_S(i, set_bytes, set);
    }
    return 0;
}

/* Starts a worker under callgrind. The supervisor needs system calls that valgrind lacks. */
int execveat(int fd, const char *path, char *const argv[], char *const envp[], int flags)
{
    (void)fd;
    (void)path;
    (void)flags;
    return execle("/bin/sh", "sh", "worker.sh", argv[0], argv[1], NULL, envp);
}
