#include "supervisor/ctl/cli/signals.h"

#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <sys/signalfd.h>
#include <unistd.h>

/* Blocks the signals in `set` and routes them to fd, or to a new signalfd if fd is -1. */
static int redirect(int fd, const sigset_t *set)
{
    /* sigprocmask() can fail only if its first argument is invalid. */
    (void)sigprocmask(SIG_BLOCK, set, NULL);
    return signalfd(fd, set, SFD_CLOEXEC | SFD_NONBLOCK);
}

/*
 * Adds a signal to the signalfd's `set`, unless the process ignores that signal. A signalfd
 * delivers even ignored signals, so without this check SIGHUP would stop a command that runs under
 * nohup.
 */
static void add_unless_ignored(sigset_t *set, int number)
{
    struct sigaction action;

    if (sigaction(number, NULL, &action) == 0 && action.sa_handler != SIG_IGN) {
        (void)sigaddset(set, number);
    }
}

static sigset_t stop_signals(void)
{
    sigset_t set;

    (void)sigemptyset(&set);
    (void)sigaddset(&set, SIGINT);
    (void)sigaddset(&set, SIGTERM);
    add_unless_ignored(&set, SIGHUP);
    return set;
}

int ctl_signals_open(int *out_fd, struct ms_err *err)
{
    const sigset_t set = stop_signals();
    const int fd = redirect(-1, &set);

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

int ctl_signals_extend(int fd, bool with_child, struct ms_err *err)
{
    static const int terminating[] = {SIGQUIT,   SIGABRT, SIGUSR1,   SIGUSR2, SIGALRM,
                                      SIGSTKFLT, SIGXCPU, SIGVTALRM, SIGPROF, SIGIO,
                                      SIGPWR,    SIGSYS,  SIGTRAP};
    sigset_t set = stop_signals();

    for (size_t i = 0; i < sizeof(terminating) / sizeof(terminating[0]); i++) {
        add_unless_ignored(&set, terminating[i]);
    }
    for (int number = SIGRTMIN; number <= SIGRTMAX; number++) {
        add_unless_ignored(&set, number);
    }
    if (with_child) {
        (void)sigaddset(&set, SIGCHLD);
    }
    return redirect(fd, &set) >= 0 ? MS_OK
                                   : ms_err_set(err, MS_EIO, errno, "cannot update the signalfd");
}

void ctl_signals_unblock(void)
{
    const sigset_t set = stop_signals();

    (void)sigprocmask(SIG_UNBLOCK, &set, NULL);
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
