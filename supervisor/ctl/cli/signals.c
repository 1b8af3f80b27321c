/*
 * signals: see signals.h.
 */
#include "supervisor/ctl/cli/signals.h"

#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <sys/signalfd.h>
#include <unistd.h>

/* Blocks them and has fd (-1: a new one) tell of them. Returns as signalfd does. */
static int redirect(int fd, bool with_child)
{
    struct sigaction hangup;
    sigset_t set;

    (void)sigemptyset(&set);
    (void)sigaddset(&set, SIGINT);
    (void)sigaddset(&set, SIGTERM);
    /* A blocked signal arrives even if it is ignored, which would undo nohup. */
    if (sigaction(SIGHUP, NULL, &hangup) != 0 || hangup.sa_handler != SIG_IGN) {
        (void)sigaddset(&set, SIGHUP);
    }
    if (with_child) {
        (void)sigaddset(&set, SIGCHLD);
    }
    (void)sigprocmask(SIG_BLOCK, &set, NULL); /* fails only for another first argument */
    return signalfd(fd, &set, SFD_CLOEXEC | SFD_NONBLOCK);
}

int ctl_signals_open(int *out_fd, struct ms_err *err)
{
    const int fd = redirect(-1, false);

    if (fd < 0) {
        return ms_err_set(err, MS_EIO, errno, "cannot create a signalfd");
    }
    (void)signal(SIGXFSZ, SIG_IGN); /* a limit on file sizes is a status like a full disk */
    (void)signal(SIGPIPE, SIG_IGN);
    *out_fd = fd;
    return MS_OK;
}

int ctl_signals_add_child(int fd, struct ms_err *err)
{
    return redirect(fd, true) >= 0 ? MS_OK : ms_err_set(err, MS_EIO, errno, "cannot update the signalfd");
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
