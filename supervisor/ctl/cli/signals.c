#include "supervisor/ctl/cli/signals.h"

#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <sys/signalfd.h>
#include <unistd.h>

/*
 * Blocks the signals and routes them to fd, or to a new signalfd if fd is -1. Returns the result of
 * signalfd().
 */
static int redirect(int fd, bool with_child)
{
    struct sigaction hangup;
    sigset_t set;

    (void)sigemptyset(&set);
    (void)sigaddset(&set, SIGINT);
    (void)sigaddset(&set, SIGTERM);
    /*
     * Leave SIGHUP alone if it is ignored. A blocked signal is queued even if it is ignored, so
     * blocking SIGHUP would defeat nohup.
     */
    if (sigaction(SIGHUP, NULL, &hangup) != 0 || hangup.sa_handler != SIG_IGN) {
        (void)sigaddset(&set, SIGHUP);
    }
    if (with_child) {
        (void)sigaddset(&set, SIGCHLD);
    }
    (void)sigprocmask(SIG_BLOCK, &set, NULL); /* Can fail only if the first argument is invalid. */
    return signalfd(fd, &set, SFD_CLOEXEC | SFD_NONBLOCK);
}

int ctl_signals_open(int *out_fd, struct ms_err *err)
{
    const int fd = redirect(-1, false);

    if (fd < 0) {
        return ms_err_set(err, MS_EIO, errno, "cannot create a signalfd");
    }
    /*
     * Ignore SIGXFSZ, so that exceeding the file size limit causes a write error, just as a full
     * disk does.
     */
    (void)signal(SIGXFSZ, SIG_IGN);
    (void)signal(SIGPIPE, SIG_IGN);
    *out_fd = fd;
    return MS_OK;
}

int ctl_signals_add_child(int fd, struct ms_err *err)
{
    return redirect(fd, true) >= 0 ? MS_OK
                                   : ms_err_set(err, MS_EIO, errno, "cannot update the signalfd");
}

int ctl_signals_read(int fd)
{
    struct signalfd_siginfo info;

    return read(fd, &info, sizeof(info)) == sizeof(info) ? (int)info.ssi_signo : 0;
}

bool ctl_signals_pending(int fd)
{
    struct pollfd pfd = {.fd = fd, .events = POLLIN};

    return poll(&pfd, 1, 0) > 0;
}
