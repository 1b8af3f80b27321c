/*
 * Tests for the process primitives that need no worker. supervisor_test.c covers spawning workers.
 */
#include <criterion/criterion.h>
#include <errno.h>
#include <fcntl.h>
#include <sched.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/base/exit_codes.h"
#include "common/os/pidfd.h"
#include "common/os/thread_name.h"
#include "supervisor/worker/process.h"
#include "tests/support/timeouts.h"

/* Forks a child that sleeps until it is killed. */
static pid_t start_child(void)
{
    pid_t pid = fork();

    if (pid == 0) {
        /* This name makes a naive parser of /proc/PID/stat read the state as "T". */
        (void)prctl(PR_SET_NAME, ") T (x");
        for (;;) {
            (void)pause();
        }
    }
    cr_assert_gt(pid, 0);
    return pid;
}

Test(process, frozen_means_stopped)
{
    pid_t pid = start_child();
    int pidfd = ms_pidfd_open(pid);
    struct ms_err err = {0};
    int status;

    cr_assert_not(process_is_frozen(pid));
    cr_assert_eq(process_signal(pidfd, SIGSTOP, &err), MS_OK, "%s", err.text);
    cr_assert_eq(waitpid(pid, &status, WUNTRACED), pid);
    cr_assert(process_is_frozen(pid));
    cr_assert_eq(process_signal(pidfd, SIGKILL, &err), MS_OK, "%s", err.text);
    cr_assert_eq(waitpid(pid, &status, 0), pid);
    cr_assert_not(process_is_frozen(pid), "it is gone");
    cr_assert_eq(process_cpu_ticks(pid), 0);
    cr_assert_eq(process_resident_bytes(pid, true), 0);
    cr_assert_eq(process_signal(pidfd, SIGKILL, &err), MS_OK, "a late signal is no error");
    (void)close(pidfd);
}

Test(process, cpu_ticks_increase_while_running)
{
    uint64_t before = process_cpu_ticks(getpid());

    while (process_cpu_ticks(getpid()) < before + 2) {
    }
}

Test(process, resident_bytes_reflect_allocations)
{
    const size_t more_bytes = (size_t)32 << 20;
    const uint64_t before = process_resident_bytes(getpid(), false);
    char *more = malloc(more_bytes);

    cr_assert_not_null(more);
    memset(more, 1, more_bytes);
    cr_assert_geq(process_resident_bytes(getpid(), false), before + more_bytes / 2);
    cr_assert_gt(process_resident_bytes(getpid(), true), process_resident_bytes(getpid(), false));
    free(more);
}

Test(process, executable_fd_is_above_fixed_descriptors)
{
    struct ms_err err = {0};
    struct stat mine;
    struct stat opened;
    int fd = -1;

    cr_assert_eq(process_open_self(&fd, &err), MS_OK, "%s", err.text);
    cr_assert_gt(fd, 10);
    cr_assert(fcntl(fd, F_GETFD) & FD_CLOEXEC);
    cr_assert_eq(fstat(fd, &opened), 0);
    cr_assert_eq(stat("/proc/self/exe", &mine), 0);
    cr_assert_eq(opened.st_ino, mine.st_ino);
    (void)close(fd);
}

Test(process, missing_standard_descriptors_are_filled)
{
    int saved_in = fcntl(STDIN_FILENO, F_DUPFD_CLOEXEC, 20);
    struct ms_err err = {0};

    (void)close(STDIN_FILENO);
    cr_assert_eq(process_ensure_standard_fds(&err), MS_OK, "%s", err.text);
    cr_assert_geq(fcntl(STDIN_FILENO, F_GETFD), 0);
    (void)dup2(saved_in, STDIN_FILENO);
    (void)close(saved_in);
}

Test(process, a_failing_exec_reports_its_cause_and_leaves_no_child)
{
    struct ms_err err = {0};
    pid_t pid = 0;
    int pidfd = -1;
    int fd = open("/dev/null", O_RDONLY | O_CLOEXEC);
    const struct process_fds fds = {
        .program = fcntl(fd, F_DUPFD_CLOEXEC, 16), .control = fd, .lock = -1};

    cr_assert_eq(process_spawn(&fds, "raftd", &pid, &pidfd, &err), MS_EIO);
    cr_assert_eq(err.sys_errno, EACCES, "%s", err.text);
    cr_assert_eq(waitpid(-1, NULL, WNOHANG), -1);
    (void)close(fds.program);
    (void)close(fd);
}

Test(process, zombie_counts_as_exited)
{
    siginfo_t info;
    pid_t pid = fork();

    if (pid == 0) {
        _exit(0);
    }
    cr_assert_not(process_exits_within(getpid(), 10));
    cr_assert_eq(waitid(P_PID, (id_t)pid, &info, WEXITED | WNOWAIT), 0);
    cr_assert(process_exits_within(pid, TEST_TIMEOUT_MS), "a zombie");
    cr_assert_eq(waitpid(pid, NULL, 0), pid);
    cr_assert(process_exits_within(pid, 0));
}

Test(process, a_background_thread_of_metastore_does_not_count_as_busy, .timeout = 60)
{
    cr_assert(process_is_busy(getpid()));
    MS_THREAD_SET_NAME("log");
    /* A sanitizer's own thread may be runnable for a moment. */
    while (process_is_busy(getpid())) {
        (void)sched_yield();
    }
}
