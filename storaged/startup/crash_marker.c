/*
 * Signal handlers that write the crash marker.
 *
 * Signal handlers have no context argument, so they use static variables that are set before the
 * handlers are installed.
 */
#include "storaged/startup/crash_marker.h"

#include <errno.h>
#include <signal.h>
#include <stdint.h>
#include <string.h>
#include <unistd.h>

#define SIGNAL_COUNT    5
#define ALT_STACK_BYTES 65536

static const int signals[SIGNAL_COUNT] = {SIGSEGV, SIGBUS, SIGABRT, SIGILL, SIGFPE};

static volatile sig_atomic_t marker = -1;
static struct sigaction previous_actions[SIGNAL_COUNT];
static uint8_t alt_stack[ALT_STACK_BYTES];

static void on_fatal_signal(int number)
{
    ssize_t written = write(marker, "x", 1);

    /* ignore a failed write, because a signal handler has no way to recover from it */
    (void)written;
    for (size_t i = 0; i < SIGNAL_COUNT; i++) {
        if (signals[i] == number) {
            (void)sigaction(number, &previous_actions[i], NULL);
        }
    }
    /*
     * The raised signal stays blocked until this handler returns. The signal then triggers the
     * action that was set before this handler was installed.
     */
    (void)raise(number);
}

int crash_marker_install(int marker_fd, struct ms_err *err)
{
    const stack_t stack = {.ss_sp = alt_stack, .ss_size = sizeof(alt_stack)};
    struct sigaction action;

    if (sigaltstack(&stack, NULL) != 0) {
        return ms_err_set(err, MS_EIO, errno, "cannot set the alternate signal stack");
    }
    marker = marker_fd;
    memset(&action, 0, sizeof(action));
    action.sa_handler = on_fatal_signal;
    action.sa_flags = SA_ONSTACK;
    (void)sigemptyset(&action.sa_mask);
    for (size_t i = 0; i < SIGNAL_COUNT; i++) {
        struct sigaction previous;

        if (sigaction(signals[i], &action, &previous) != 0) {
            return ms_err_set(err, MS_EIO, errno, "cannot install the handler for signal %d",
                              signals[i]);
        }
        /*
         * Save the previous signal action, unless it is this module's own handler. In that case, an
         * earlier call has already saved the original action.
         */
        if (previous.sa_handler != on_fatal_signal) {
            previous_actions[i] = previous;
        }
    }
    return MS_OK;
}

int crash_marker_set(struct ms_err *err)
{
    return write(marker, "x", 1) == 1
               ? MS_OK
               : ms_err_set(err, MS_EIO, errno, "cannot write the crash marker");
}
