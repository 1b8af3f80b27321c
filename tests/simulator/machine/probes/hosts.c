/*
 * Probes of processes, signals, clocks and random numbers.
 */
#include <pthread.h>
#include <sys/auxv.h>
#include <sys/eventfd.h>
#include <sys/file.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <sys/random.h>
#include <sys/signalfd.h>
#include <sys/syscall.h>
#include <sys/timerfd.h>
#include <sys/wait.h>

#include "tests/simulator/machine/probes/probe.h"

static int ticks_fd;

static void tick(void)
{
    CHECK(prctl(PR_SET_PDEATHSIG, SIGKILL) == 0);
    for (;;) {
        CHECK(usleep(100000) == 0 && eventfd_write(ticks_fd, 1) == 0);
    }
}

static void supervise_tick(void)
{
    finish(start(1, tick));
}

static pid_t start_ticks(void (*function)(void))
{
    ticks_fd = eventfd(0, EFD_NONBLOCK);
    return start(1, function);
}

/* Returns the number of ticks during a little over a second. */
static eventfd_t count_ticks(void)
{
    eventfd_t count = 0;

    CHECK(usleep(1010000) == 0 && (eventfd_read(ticks_fd, &count) == 0 || errno == EAGAIN));
    return count;
}

PROBE(pause_and_kill)
{
    const pid_t pid = start_ticks(tick);

    CHECK(count_ticks() == 10);
    CHECK(kill(pid, SIGSTOP) == 0 && count_ticks() == 0);
    CHECK(kill(pid, SIGCONT) == 0 && count_ticks() == 11);
    sim_control(SIM_PAUSE_HOST, 1, 1, 0);
    CHECK(count_ticks() == 0);
    sim_control(SIM_PAUSE_HOST, 1, 0, 0);
    sim_control(SIM_KILL_HOST, 2, 0, 0);
    CHECK(count_ticks() == 11);
    sim_control(SIM_KILL_HOST, 1, 0, 0);
    CHECK(count_ticks() == 0 && finish(pid) == SIGKILL);
}

PROBE(jitter_of_threads)
{
    int64_t total_ms = 0;

    sim_control(SIM_JITTER, 1, 100, 100000);
    enter(1);
    for (int i = 0; i < 20; i++) {
        int64_t sleep_ms;

        CHECK(usleep(1) == 0);
        sleep_ms = lap_ms();
        CHECK(sleep_ms <= 300); /* The thread can also lose its turn before and after the call. */
        total_ms += sleep_ms;
    }
    CHECK(total_ms > 200);
    sim_control(SIM_JITTER, 1, 0, 0);
    lap_ms();
    CHECK(usleep(1) == 0 && lap_ms() == 0);
}

PROBE(held_process)
{
    const pid_t pid = start_ticks(tick);

    sim_control(SIM_HOLD_PROCESS, 2, pid, 10000000);
    CHECK(count_ticks() == 10);
    sim_control(SIM_HOLD_PROCESS, 1, pid, 10000000);
    CHECK(count_ticks() == 0);
    CHECK(sleep(10) == 0 && count_ticks() > 0);
}

PROBE(parent_death)
{
    const pid_t pid = start_ticks(supervise_tick);
    siginfo_t info;

    CHECK(count_ticks() == 10 && kill(pid, SIGABRT) == 0);
    CHECK(waitid(P_PID, pid, &info, WEXITED) == 0 && info.si_status == SIGABRT);
    CHECK(count_ticks() == 0);
}

PROBE(clock_drift)
{
    start_ticks(tick);
    sim_control(SIM_CLOCK_DRIFT, 1, 500000, 0);
    CHECK(count_ticks() == 15);
    sim_control(SIM_CLOCK_DRIFT, 1, -500000, 0);
    CHECK(count_ticks() == 5);
}

static void sleep_until_next_minute(void)
{
    const struct timespec end = {.tv_sec = time(NULL) + 60};
    const int64_t start_ms = clock_ms(CLOCK_MONOTONIC);

    CHECK(clock_nanosleep(CLOCK_REALTIME, TIMER_ABSTIME, &end, NULL) == 0);
    CHECK(time(NULL) == end.tv_sec && clock_ms(CLOCK_MONOTONIC) - start_ms < 10010);
}

PROBE(clock_step)
{
    const pid_t pid = start(1, sleep_until_next_minute);

    sleep(1);
    sim_control(SIM_CLOCK_STEP, 1, 50000000, 0);
    CHECK(finish(pid) == 0 && lap_ms() == 10000);
}

PROBE(timers)
{
    const int fd = timerfd_create(CLOCK_MONOTONIC, 0);
    struct timeval timeout = {.tv_sec = 5};
    uint64_t count;
    fd_set set = {0};

    CHECK(timerfd_settime(fd, 0, &(struct itimerspec){{1, 0}, {3, 0}}, NULL) == 0);
    FD_SET(fd, &set);
    CHECK(select(fd + 1, &set, NULL, NULL, &timeout) == 1 && lap_ms() == 3000);
    CHECK(select(0, NULL, NULL, NULL, &timeout) == 0 && lap_ms() == 2000);
    CHECK(read(fd, &count, sizeof(count)) > 0 && count == 3);
    CHECK(timerfd_settime(fd, 0, &(struct itimerspec){0}, NULL) == 0 &&
          !is_ready(fd, POLLIN, 5000));
}

static void on_alarm(int signo)
{
    (void)signo;
    CHECK(eventfd_write(ticks_fd, 1) == 0);
}

PROBE(interruptions)
{
    struct sigaction action = {.sa_handler = on_alarm, .sa_flags = SA_RESTART};
    sigset_t set = {0};

    ticks_fd = eventfd(0, 0);
    CHECK(sigaction(SIGALRM, &action, NULL) == 0 && alarm(1) == 0);
    CHECK(eventfd_read(ticks_fd, &(eventfd_t){0}) == 0 && lap_ms() == 1000);
    action.sa_flags = 0;
    CHECK(sigaction(SIGALRM, &action, NULL) == 0 && alarm(1) == 0);
    CHECK(flock(open(".", O_RDONLY), LOCK_EX) == 0);
    CHECK_ERROR(flock(open(".", O_RDONLY), LOCK_EX), EINTR);
    CHECK(sigaddset(&set, SIGALRM) == 0 && sigprocmask(SIG_BLOCK, &set, NULL) == 0);
    CHECK(alarm(1) == 0 && is_ready(signalfd(-1, &set, 0), POLLIN, -1) && lap_ms() == 2000);
}

static uint64_t read_word(const char *path)
{
    uint64_t word;

    CHECK(read(open(path, O_RDONLY), &word, sizeof(word)) == sizeof(word));
    return word;
}

PROBE(boot)
{
    static const char path[] = "/proc/sys/kernel/random/boot_id";
    uint64_t boot_id;

    enter(1);
    boot_id = read_word(path);
    CHECK(sleep(5000) == 0 && read_word(path) == boot_id && open("memory1/a", O_CREAT, 0600) >= 0);
    reboot_host(1);
    enter(1);
    CHECK(read_word(path) != boot_id && clock_ms(CLOCK_MONOTONIC) < 5000000 && lap_ms() == 5000000);
    CHECK_ERROR(access("memory1/a", F_OK), ENOENT);
}

static void *print_random(void *unused)
{
    uint64_t word;

    CHECK(getrandom(&word, sizeof(word), 0) == sizeof(word));
#ifdef __x86_64__
    word ^= __builtin_ia32_rdtsc();
#endif
    CHECK(dprintf(STDOUT_FILENO, "%d %p %lx %lx %x\n", gettid(), (void *)&word, word,
                  read_word("/dev/urandom"), *(const uint8_t *)getauxval(AT_RANDOM)) > 0);
    return unused;
}

PROBE(randomness)
{
    pthread_t threads[8];

    for (int i = 0; i < 8; i++) {
        CHECK(pthread_create(&threads[i], NULL, print_random, NULL) == 0);
    }
    for (int i = 0; i < 8; i++) {
        CHECK(pthread_join(threads[i], NULL) == 0);
    }
    CHECK(
        system(
            "date +%N; mktemp; ls -li; dd if=/dev/urandom bs=200k count=3 iflag=fullblock | cksum") ==
        0);
}

PROBE(fails_unknown_call)
{
    (void)syscall(SYS_times, NULL);
}

PROBE(fails_unknown_ioctl)
{
    (void)ioctl(STDIN_FILENO, TIOCEXCL);
}

PROBE(fails_unknown_file)
{
    read_word("/dev/../proc/uptime");
}

PROBE(fails_empty_environment)
{
    execle("/bin/true", "true", NULL, (char *[]){NULL});
}

PROBE(fails_invalid_command)
{
    sim_control(SIM_LINK_LOSS, 1, 2, 101);
}

PROBE(fails_crash)
{
    finish(start(1, abort));
}

PROBE(fails_deadlock)
{
    pause();
}

PROBE(fails_spin)
{
    for (;;) {
    }
}
