/*
 * A timer descriptor is an eventfd, to which the simulator adds the expirations. The simulator
 * keeps no copy of it, because that would leave it in epoll sets after the process has closed it.
 */
#include "tests/simulator/machine/timers.h"

#include <sys/eventfd.h>
#include <sys/time.h>
#include <sys/timerfd.h>

#include "tests/simulator/machine/process.h"

/* An otherwise unused F_SETSIG value tells a timer from a later file with the same descriptor. */
#define TIMER_MARK SIGALRM

enum {
    TIMERS_MAX = 1024,
    ALARM_FD = -1
};

static struct timer {
    pid_t pid;
    int host;
    int fd; /* In the process, or ALARM_FD. */
    clockid_t clock;
    struct deadline deadline;
    int64_t interval_ns;
} timers[TIMERS_MAX];
static size_t timer_count;

static struct timer *find_timer(const struct process *process, int fd)
{
    for (size_t i = 0; i < timer_count; i++) {
        if (timers[i].pid == process->pid && timers[i].fd == fd) {
            return &timers[i];
        }
    }
    return NULL;
}

/* Adds a disarmed timer. It replaces one with the same descriptor, or one of a dead process. */
static struct timer *add_timer(const struct process *process, int fd, clockid_t clock)
{
    struct timer *timer = find_timer(process, fd);

    for (size_t i = 0; timer == NULL && i < timer_count; i++) {
        timer = process_find(timers[i].pid) == NULL ? &timers[i] : NULL;
    }
    if (timer == NULL) {
        REQUIRE(timer_count < TIMERS_MAX);
        timer = &timers[timer_count++];
    }
    *timer = (struct timer){process->pid, process->host, fd, clock, NO_DEADLINE, 0};
    return timer;
}

/* Reports expirations to the owner. Returns false if the timer no longer exists. */
static bool notify(const struct timer *timer, int64_t expirations)
{
    struct process *process = process_find(timer->pid);
    bool is_open;
    int fd;

    if (process == NULL) {
        return false;
    }
    if (timer->fd == ALARM_FD) {
        process_signal(process, SIGALRM);
        return true;
    }
    fd = process_copy_fd(process, timer->fd);
    is_open = fd >= 0 && fcntl(fd, F_GETSIG) == TIMER_MARK;
    REQUIRE(!is_open || eventfd_write(fd, expirations) == 0);
    REQUIRE(fd < 0 || close(fd) == 0);
    return is_open;
}

static void fire(struct timer *timer)
{
    const struct deadline last = timer->deadline;
    const bool repeats = timer->interval_ns > 0 && timer->interval_ns != NEVER;
    const int64_t late_ns = host_time_ns(timer->host, last.clock) - last.value_ns;
    const int64_t expirations = repeats ? 1 + MAX(late_ns, 0) / timer->interval_ns : 1;

    timer->deadline = NO_DEADLINE;
    if (notify(timer, expirations) && repeats) {
        timer->deadline =
            deadline_at(timer->host, last.clock, last.value_ns + expirations * timer->interval_ns);
    }
}

void timers_run(int64_t *next_ns)
{
    for (struct timer *timer = timers; timer < timers + timer_count; timer++) {
        if (timer->deadline.due_ns <= shared->now_ns) {
            fire(timer);
        }
        *next_ns = MIN(*next_ns, timer->deadline.due_ns);
    }
}

void timers_adjust_clock(int host, int64_t drift_ppm, int64_t step_ns)
{
    hosts[host].clock = (struct host_clock){
        .since_ns = shared->now_ns,
        .uptime_ns = host_time_ns(host, CLOCK_MONOTONIC),
        .boot_time_ns = hosts[host].clock.boot_time_ns + step_ns,
        .drift_ppm = drift_ppm,
    };
    for (struct timer *timer = timers; timer < timers + timer_count; timer++) {
        timer->deadline = deadline_at(timer->host, timer->deadline.clock, timer->deadline.value_ns);
    }
    FOR_EACH_THREAD(thread) {
        struct deadline *deadline = &thread->call.deadline;

        *deadline = deadline_at(thread->process->host, deadline->clock, deadline->value_ns);
    }
}

long timers_read_clock(struct thread *thread)
{
    const clockid_t clock = (clockid_t)thread->call.args[0];
    struct timespec time;

    if (thread->call.number == SYS_clock_getres) {
        time = timespec_of(1);
    } else if (clock == CLOCK_THREAD_CPUTIME_ID) {
        time = timespec_of(thread->cpu_ns);
    } else if (clock == CLOCK_PROCESS_CPUTIME_ID) {
        time = timespec_of(thread->process->cpu_ns);
    } else {
        time = timespec_of(host_time_ns(thread->process->host, clock));
    }
    thread_write(thread, thread->call.args[1], &time, sizeof(time));
    return 0;
}

long timers_read_date(struct thread *thread)
{
    const struct timeval date = timeval_of(host_time_ns(thread->process->host, CLOCK_REALTIME));

    if (thread->call.number == SYS_time) {
        thread_write(thread, thread->call.args[0], &date.tv_sec, sizeof(date.tv_sec));
        return date.tv_sec;
    }
    thread_write(thread, thread->call.args[0], &date, sizeof(date));
    thread_write(thread, thread->call.args[1], &(struct timezone){0}, sizeof(struct timezone));
    return 0;
}

long timers_set_alarm(struct thread *thread)
{
    const long *args = thread->call.args;
    struct timer *timer = find_timer(thread->process, ALARM_FD);
    struct itimerval wanted = {.it_value.tv_sec = (unsigned)args[0]};
    struct itimerval old = {0};

    if (timer != NULL) {
        old.it_interval = timeval_of(timer->interval_ns);
        old.it_value = timeval_of(deadline_left_ns(timer->host, &timer->deadline));
    }
    if (thread->call.number == SYS_setitimer) {
        if ((int)args[0] != ITIMER_REAL) {
            thread_reject(thread, "interval timer", args[0]);
        }
        thread_read(thread, args[1], &wanted, sizeof(wanted));
        thread_write(thread, args[2], &old, sizeof(old));
    }
    timer = add_timer(thread->process, ALARM_FD, CLOCK_MONOTONIC);
    if (timerisset(&wanted.it_value)) {
        timer->deadline = deadline_after(timer->host, timeval_ns(wanted.it_value));
        timer->interval_ns = timeval_ns(wanted.it_interval);
    }
    return thread->call.number == SYS_alarm ? howmany(timeval_ns(old.it_value), SEC) : 0;
}

long timers_create_fd(struct thread *thread)
{
    const struct syscall call = {.number = SYS_eventfd2, .args = {0, thread->call.args[1]}};
    const long result = thread_perform_as(thread, &call);

    if (result >= 0) {
        const int fd = process_copy_fd(thread->process, result);

        REQUIRE(fcntl(fd, F_SETSIG, TIMER_MARK) == 0 && close(fd) == 0);
        add_timer(thread->process, (int)result, (clockid_t)thread->call.args[0]);
    }
    return result;
}

long timers_set_fd(struct thread *thread)
{
    const long *args = thread->call.args;
    struct timer *timer = find_timer(thread->process, (int)args[0]);
    struct pollfd expired = {.fd = thread_call_fd(thread), .events = POLLIN};
    struct itimerspec wanted;
    struct itimerspec old;
    int64_t value_ns;

    if (expired.fd < 0) {
        return -EBADF;
    }
    if (timer == NULL || ((int)args[1] & ~TFD_TIMER_ABSTIME) != 0) {
        thread_reject(thread, "this use of timer descriptor", args[0]);
    }
    old.it_interval = timespec_of(timer->interval_ns);
    old.it_value = timespec_of(deadline_left_ns(timer->host, &timer->deadline));
    thread_read(thread, args[2], &wanted, sizeof(wanted));
    thread_write(thread, args[3], &old, sizeof(old));
    REQUIRE(poll(&expired, 1, 0) == 0 || eventfd_read(expired.fd, &(eventfd_t){0}) == 0);
    value_ns = timespec_ns(wanted.it_value) == 0 ? NEVER : timespec_ns(wanted.it_value);
    timer->interval_ns = timespec_ns(wanted.it_interval);
    timer->deadline = (int)args[1] == 0 ? deadline_after(timer->host, value_ns)
                                        : deadline_at(timer->host, timer->clock, value_ns);
    return 0;
}
