/*
 * Each handler checks its condition, and leaves the thread waiting in its ptrace stop until the
 * condition holds, the deadline passes or a signal arrives.
 */
#include "tests/simulator/machine/waits.h"

#include <linux/futex.h>
#include <sys/file.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/wait.h>

#include "tests/simulator/machine/process.h"

#define YIELD_NS      (20 * US)
#define LOCK_RETRY_NS (2 * MS) /* Nothing tells the simulator that a lock was released. */

/* The kernel turns this result into EINTR or repeats the call, according to SA_RESTART. */
#define ERESTARTSYS 512

static long interrupt(struct thread *thread)
{
    /* The kernel does not restart a call that was skipped. */
    if (!thread->call.was_performed) {
        thread_perform_as(thread, &(struct syscall){.number = SYS_getpid});
    }
    return -ERESTARTSYS;
}

static int64_t read_timespec_ns(const struct thread *thread, long address)
{
    struct timespec time;

    if (address == 0) {
        return NEVER;
    }
    thread_read(thread, address, &time, sizeof(time));
    return timespec_ns(time);
}

static int64_t milliseconds_ns(long argument)
{
    return (int)argument < 0 ? NEVER : (int)argument * MS;
}

static void write_time_left(const struct thread *thread, long address)
{
    const int64_t left_ns = deadline_left_ns(thread->process->host, &thread->call.deadline);
    const struct timespec fine = timespec_of(left_ns);
    const struct timeval coarse = timeval_of(left_ns);

    if (thread->call.number == SYS_select) {
        thread_write(thread, address, &coarse, sizeof(coarse));
    } else {
        thread_write(thread, address, &fine, sizeof(fine));
    }
}

/* Performs a call that will not block, and replaces the real time that it reports as left. */
static long perform_with_timeout(struct thread *thread, long timeout_address)
{
    long result;

    write_time_left(thread, timeout_address);
    result = thread_perform(thread);
    write_time_left(thread, timeout_address);
    return result;
}

/* ---- descriptors ---- */

static bool is_ready(struct thread *thread, short event)
{
    return thread_poll(thread, &(struct pollfd){(int)thread->call.args[0], event, 0}, 1) > 0;
}

long waits_until_ready(struct thread *thread, short event)
{
    struct timeval limit = {0};
    socklen_t bytes = sizeof(limit);

    if (is_ready(thread, event)) {
        return 0;
    }
    REQUIRE(getsockopt(thread_call_fd(thread), SOL_SOCKET,
                       event == POLLIN ? SO_RCVTIMEO : SO_SNDTIMEO, &limit, &bytes) == 0 ||
            errno == ENOTSOCK);
    thread_set_timeout(thread, timeval_ns(limit) == 0 ? NEVER : timeval_ns(limit));
    if (thread_is_interrupted(thread, 0)) {
        return timeval_ns(limit) == 0 ? interrupt(thread) : -EINTR;
    }
    return thread_has_timed_out(thread) ? -EAGAIN : CALL_WAIT;
}

long waits_create_epoll(struct thread *creator)
{
    FOR_EACH_THREAD(thread) {
        if (thread->process == creator->process && !thread->call.awaits_epoll) {
            thread_forget_epoll(thread);
        }
    }
    return CALL_PASS;
}

long waits_epoll(struct thread *thread)
{
    const long *args = thread->call.args;

    thread_set_timeout(thread, milliseconds_ns(args[3]));
    if ((int)args[3] == 0 || thread_poll_epoll(thread) ||
        thread_is_interrupted(thread, thread->call.number == SYS_epoll_pwait ? args[4] : 0)) {
        return CALL_PASS;
    }
    return thread_has_timed_out(thread) ? 0 : CALL_WAIT;
}

long waits_poll(struct thread *thread)
{
    const bool is_ppoll = thread->call.number == SYS_ppoll;
    const long *args = thread->call.args;
    const size_t count = args[1];
    struct pollfd fds[FD_SETSIZE];
    int ready;

    if (count > COUNT(fds)) {
        thread_reject(thread, "poll() with a count of", args[1]);
    }
    thread_set_timeout(thread,
                       is_ppoll ? read_timespec_ns(thread, args[2]) : milliseconds_ns(args[2]));
    thread_read(thread, args[0], fds, count * sizeof(fds[0]));
    ready = thread_poll(thread, fds, count);
    if (ready == 0 && thread_is_interrupted(thread, is_ppoll ? args[3] : 0)) {
        return perform_with_timeout(thread, is_ppoll ? args[2] : 0);
    }
    if (ready == 0 && !thread_has_timed_out(thread)) {
        return CALL_WAIT;
    }
    thread_write(thread, args[0], fds, count * sizeof(fds[0]));
    return ready;
}

long waits_select(struct thread *thread)
{
    static const short events[] = {POLLIN, POLLOUT, POLLPRI};
    const long *args = thread->call.args;
    const int end = MIN((int)args[0], FD_SETSIZE);
    struct pollfd fds[COUNT(events) * FD_SETSIZE];
    struct timeval timeout;
    long mask_address = 0;
    size_t count = 0;

    if (thread->call.number == SYS_pselect6) {
        thread_set_timeout(thread, read_timespec_ns(thread, args[4]));
        thread_read(thread, args[5], &mask_address, args[5] == 0 ? 0 : sizeof(mask_address));
    } else if (args[4] != 0) {
        thread_read(thread, args[4], &timeout, sizeof(timeout));
        thread_set_timeout(thread, timeval_ns(timeout));
    }
    for (size_t i = 0; i < COUNT(events); i++) {
        fd_set set = {0};

        thread_read(thread, args[1 + i], &set, args[1 + i] == 0 ? 0 : howmany(end, CHAR_BIT));
        for (int fd = 0; fd < end; fd++) {
            if (FD_ISSET(fd, &set)) {
                fds[count++] = (struct pollfd){fd, events[i], 0};
            }
        }
    }
    if (thread_poll(thread, fds, count) > 0 || thread_has_timed_out(thread) ||
        thread_is_interrupted(thread, mask_address)) {
        return perform_with_timeout(thread, args[4]);
    }
    return CALL_WAIT;
}

/* ---- futexes and sleeps ---- */

/* Returns a random one of the threads that wait on the waker's futex, or NULL. */
static struct thread *choose_waiter(const struct thread *waker)
{
    struct thread *chosen = NULL;
    int candidates = 0;

    FOR_EACH_THREAD(thread) {
        const struct syscall *call = &thread->call;

        if (thread->process == waker->process && call->number == SYS_futex && call->has_waited &&
            !call->is_futex_woken && call->args[0] == waker->call.args[0] &&
            random_between(0, candidates++) == 0) {
            chosen = thread;
        }
    }
    return chosen;
}

static long wake_futex(const struct thread *waker)
{
    struct thread *waiter;
    int woken = 0;

    for (; woken < (int)waker->call.args[2] && (waiter = choose_waiter(waker)) != NULL; woken++) {
        waiter->call.is_futex_woken = true;
        waiter->is_waiting = false;
    }
    /* Other processes may know the futex by another address. */
    if ((waker->call.args[1] & FUTEX_PRIVATE_FLAG) == 0) {
        process_wake_shared_futexes();
    }
    return woken;
}

long waits_futex(struct thread *thread)
{
    const long *args = thread->call.args;
    const int operation = (int)args[1] & FUTEX_CMD_MASK;
    const clockid_t clock =
        (args[1] & FUTEX_CLOCK_REALTIME) != 0 ? CLOCK_REALTIME : CLOCK_MONOTONIC;
    uint32_t value;

    if (thread->call.is_futex_woken) {
        return 0;
    }
    switch (operation) {
    case FUTEX_WAKE:
        return wake_futex(thread);
    case FUTEX_WAIT:
        thread_set_timeout(thread, read_timespec_ns(thread, args[3]));
        break;
    case FUTEX_WAIT_BITSET:
        thread->call.deadline =
            deadline_at(thread->process->host, clock, read_timespec_ns(thread, args[3]));
        break;
    default:
        thread_reject(thread, "futex operation", operation);
    }
    thread_read(thread, args[0], &value, sizeof(value));
    if (value != (uint32_t)args[2]) {
        return -EAGAIN;
    }
    if (thread_is_interrupted(thread, 0)) {
        return args[3] == 0 ? interrupt(thread) : -EINTR;
    }
    return thread_has_timed_out(thread) ? -ETIMEDOUT : CALL_WAIT;
}

long waits_sleep(struct thread *thread)
{
    const long *args = thread->call.args;
    const bool has_clock = thread->call.number == SYS_clock_nanosleep;
    const bool is_absolute = has_clock && (args[1] & TIMER_ABSTIME) != 0;
    const int64_t time_ns = read_timespec_ns(thread, args[has_clock ? 2 : 0]);

    if (is_absolute) {
        thread->call.deadline = deadline_at(thread->process->host, (clockid_t)args[0], time_ns);
    } else {
        thread_set_timeout(thread, time_ns);
    }
    if (thread_has_timed_out(thread)) {
        return 0;
    }
    if (!thread_is_interrupted(thread, 0)) {
        return CALL_WAIT;
    }
    write_time_left(thread, is_absolute ? 0 : args[has_clock ? 3 : 1]);
    return -EINTR;
}

long waits_yield(struct thread *thread)
{
    thread_set_timeout(thread, YIELD_NS);
    return thread_has_timed_out(thread) ? 0 : CALL_WAIT;
}

/* ---- children and locks ---- */

/* For a call whose non-blocking form has failed: waits, and then has the thread repeat it. */
static long retry_after(struct thread *thread, int64_t span_ns)
{
    thread_set_timeout(thread, span_ns);
    if (thread_is_interrupted(thread, 0)) {
        return interrupt(thread);
    }
    return thread->call.has_waited ? CALL_REPEAT : CALL_WAIT;
}

long waits_child(struct thread *thread)
{
    const bool is_waitid = thread->call.number == SYS_waitid;
    const int options_at = is_waitid ? 3 : 2;
    struct syscall call = thread->call;
    siginfo_t info = {0};
    long result;

    if (call.has_waited) {
        const bool has_child_died = (thread_pending_signals(thread) & SIGNAL_BIT(SIGCHLD)) != 0;

        return has_child_died ? CALL_REPEAT : retry_after(thread, NEVER);
    }
    call.args[options_at] |= WNOHANG;
    result = thread_perform_as(thread, &call);
    thread_write(thread, call.args[options_at + 1], &(struct rusage){0}, sizeof(struct rusage));
    if (is_waitid && result == 0) {
        thread_read(thread, call.args[2], &info, sizeof(info));
    }
    if (result != 0 || info.si_pid != 0 || (thread->call.args[options_at] & WNOHANG) != 0) {
        return result;
    }
    return retry_after(thread, NEVER);
}

static long lock(struct thread *thread, long nonblocking_command)
{
    struct syscall call = thread->call;
    long result = -EAGAIN;

    if (!call.has_waited) {
        call.args[1] = nonblocking_command;
        result = thread_perform_as(thread, &call);
    }
    return result == -EAGAIN ? retry_after(thread, LOCK_RETRY_NS) : result;
}

long waits_flock(struct thread *thread)
{
    const long command = thread->call.args[1];

    return (command & LOCK_NB) != 0 ? CALL_PASS : lock(thread, command | LOCK_NB);
}

long waits_fcntl(struct thread *thread)
{
    switch ((int)thread->call.args[1]) {
    case F_SETLKW:
        return lock(thread, F_SETLK);
    case F_OFD_SETLKW:
        return lock(thread, F_OFD_SETLK);
    case F_SETOWN:
    case F_SETOWN_EX:
    case F_SETLEASE:
    case F_NOTIFY:
        /* The kernel would send signals that the simulator does not know of. */
        thread_reject(thread, "fcntl", thread->call.args[1]);
    default:
        return CALL_PASS;
    }
}
