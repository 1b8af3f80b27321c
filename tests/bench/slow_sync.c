/*
 * Runs a program as if its disk were slow.
 *
 *     slow_sync MILLISECONDS PROGRAM [ARGUMENT...]
 *
 * Every fsync() and fdatasync() of the program and its descendants is delayed. A seccomp filter
 * hands these calls to a background process (see seccomp_unotify(2)), so the delay also reaches
 * static and Go programs. Opening a file with O_DSYNC fails with EINVAL, because its writes would
 * escape the delay. metastore then uses fdatasync(), as it does on a file system without direct
 * I/O.
 */
#include <err.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <seccomp.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/base/clock.h"

#define WAITING_MAX 1024 /* More than the threads of any server. */

/* The calls that are being delayed, oldest first. */
static struct {
    uint64_t id;
    struct ms_instant due;
} waiting[WAITING_MAX];

/* Installs the filter, and returns the descriptor that reports the calls. */
static int install_filter(void)
{
    scmp_filter_ctx filter = seccomp_init(SCMP_ACT_ALLOW);

    if (filter == NULL || seccomp_rule_add(filter, SCMP_ACT_NOTIFY, SCMP_SYS(fsync), 0) != 0 ||
        seccomp_rule_add(filter, SCMP_ACT_NOTIFY, SCMP_SYS(fdatasync), 0) != 0 ||
        seccomp_rule_add(filter, SCMP_ACT_ERRNO(EINVAL), SCMP_SYS(openat), 1,
                         SCMP_A2(SCMP_CMP_MASKED_EQ, O_DSYNC, O_DSYNC)) != 0 ||
        seccomp_load(filter) != 0) {
        errx(1, "cannot install the seccomp filter");
    }
    return seccomp_notify_fd(filter);
}

/* Delays each call that calls_fd reports, until the process that pidfd refers to has exited. */
static void delay_calls(int calls_fd, int pidfd, uint64_t delay_ms)
{
    struct pollfd fds[] = {{.fd = calls_fd, .events = POLLIN}, {.fd = pidfd, .events = POLLIN}};
    size_t first = 0;
    size_t end = 0;

    while (fds[1].revents == 0) {
        const uint64_t left_ns = ms_clock_elapsed_ns(ms_clock_now(), waiting[first].due);
        const struct timespec left = {.tv_sec = (time_t)(left_ns / 1000000000),
                                      .tv_nsec = (long)(left_ns % 1000000000)};
        struct seccomp_notif call = {0};

        /* An ioctl() fails if the caller has been interrupted. It then repeats its call. */
        if (first != end && left_ns == 0) {
            (void)ioctl(calls_fd, SECCOMP_IOCTL_NOTIF_SEND,
                        &(struct seccomp_notif_resp){.id = waiting[first].id,
                                                     .flags = SECCOMP_USER_NOTIF_FLAG_CONTINUE});
            first = (first + 1) % WAITING_MAX;
        } else if (ppoll(fds, 2, first != end ? &left : NULL, NULL) > 0 && fds[0].revents != 0 &&
                   ioctl(calls_fd, SECCOMP_IOCTL_NOTIF_RECV, &call) == 0) {
            waiting[end].id = call.id;
            waiting[end].due = ms_clock_add_ms(ms_clock_now(), delay_ms);
            end = (end + 1) % WAITING_MAX;
        }
    }
}

int main(int argc, char *argv[])
{
    const int pidfd = (int)syscall(SYS_pidfd_open, getpid(), 0);
    int calls_fd;
    int status;
    pid_t child;

    if (argc < 3) {
        errx(2, "usage: slow_sync MILLISECONDS PROGRAM [ARGUMENT...]");
    }
    calls_fd = install_filter();
    /* Fork twice, so that the processor time of the delay is not counted as the program's. */
    child = fork();
    if (child == 0) {
        child = fork();
        if (child == 0) {
            delay_calls(calls_fd, pidfd, strtoull(argv[1], NULL, 10));
        }
        _exit(child < 0);
    }
    if (pidfd < 0 || child < 0 || waitpid(child, &status, 0) < 0 || status != 0) {
        errx(1, "cannot start the process that delays the calls");
    }
    (void)execvp(argv[2], argv + 2);
    err(1, "cannot run %s", argv[2]);
}
