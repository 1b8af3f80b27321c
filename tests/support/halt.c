/*
 * Implements the ptrace tracer. The tracer is a separate process, because it calls waitpid() for
 * any child and would otherwise reap the test's children.
 */
#include "tests/support/halt.h"

#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/ptrace.h>
#include <sys/wait.h>
#include <unistd.h>

#include "tests/support/check.h"
#include "tests/support/node.h"

#define THREADS_MAX 64
#define OPTIONS \
    (PTRACE_O_TRACESYSGOOD | PTRACE_O_TRACECLONE | PTRACE_O_TRACEFORK | PTRACE_O_TRACEVFORK)
#define AT_SYSTEM_CALL (SIGTRAP | 0x80)

static bool seize_threads(pid_t pid)
{
    char names[THREADS_MAX][256];
    char path[FILES_PATH_BYTES];
    bool any = false;

    files_path(path, sizeof(path), "/proc/%d/task", pid);
    for (size_t i = files_list(path, "", names, THREADS_MAX); i-- > 0;) {
        const pid_t thread = (pid_t)strtol(names[i], NULL, 10);

        if (ptrace(PTRACE_SEIZE, thread, NULL, (long)OPTIONS) == 0 &&
            ptrace(PTRACE_INTERRUPT, thread, NULL, NULL) == 0) {
            any = true;
        }
    }
    return any;
}

/*
 * Steps the traced threads from one system call to the next until is_reached returns true. Returns
 * false if all threads exit first.
 */
static bool step_until(halt_is_reached *is_reached, const void *ctx)
{
    pid_t thread;
    int status;

    while ((thread = waitpid(-1, &status, __WALL)) > 0) {
        if (is_reached(ctx)) {
            return true;
        }
        if (WIFSTOPPED(status)) {
            const bool is_signal = status >> 16 == 0 && WSTOPSIG(status) != AT_SYSTEM_CALL;

            (void)ptrace(PTRACE_SYSCALL, thread, NULL, is_signal ? (long)WSTOPSIG(status) : 0L);
        }
    }
    return false;
}

static bool wait_for_tracer(const struct halt *halt)
{
    struct pollfd wait = {.fd = halt->fd, .events = POLLIN};
    char byte;

    return poll(&wait, 1, NODE_DEADLINE_MS) == 1 && read(halt->fd, &byte, 1) == 1;
}

bool halt_init(struct halt *halt, pid_t pid, halt_is_reached *is_reached, const void *ctx)
{
    int ends[2];

    check_that(pipe2(ends, O_CLOEXEC) == 0, "cannot create a pipe for the tracer");
    *halt = (struct halt){.tracer = fork(), .fd = ends[0]};
    check_that(halt->tracer >= 0, "cannot fork the tracer");
    if (halt->tracer == 0) {
        (void)prctl(PR_SET_PDEATHSIG, SIGKILL);
        if (seize_threads(pid) && write(ends[1], "", 1) == 1 && step_until(is_reached, ctx) &&
            write(ends[1], "", 1) == 1) {
            while (waitpid(-1, NULL, __WALL) > 0) {
                /*
                 * Keep calling waitpid(). When a traced process exits, its parent is not notified
                 * until the tracer has reaped it.
                 */
            }
        }
        _exit(0);
    }
    (void)close(ends[1]);
    if (!wait_for_tracer(halt)) {
        halt_fini(halt);
        return false;
    }
    return true;
}

void halt_wait(const struct halt *halt)
{
    check_that(wait_for_tracer(halt), "the process did not reach the stopping point");
}

void halt_fini(const struct halt *halt)
{
    (void)kill(halt->tracer, SIGKILL);
    (void)waitpid(halt->tracer, NULL, 0);
    (void)close(halt->fd);
}
