/*
 * Real time proves nothing on a busy machine, so the watchdog looks at the running thread's
 * processor time and state. A thread that waits for a core or for a page is not asleep.
 */
#include "tests/simulator/machine/watchdog.h"

#include <poll.h>
#include <signal.h>
#include <sys/syscall.h>
#include <sys/wait.h>

#include "tests/simulator/machine/world.h"

enum {
    SAMPLE_MS = 200,
    ASLEEP_SAMPLES_MAX = 50
};

struct sample {
    pid_t tid; /* 0 if no simulated thread is running. */
    int64_t now_ns;
    char state;
    double cpu_s;
};

static struct sample take_sample(void)
{
    struct sample sample = {
        .tid = __atomic_load_n(&shared->running_tid, __ATOMIC_RELAXED),
        .now_ns = __atomic_load_n(&shared->now_ns, __ATOMIC_RELAXED),
    };
    char text[1024];
    const char *fields;
    long user;
    long system;

    if (!read_text(PATH("/proc/%d/stat", sample.tid), text, sizeof(text)) ||
        (fields = strrchr(text, ')')) == NULL ||
        sscanf(fields, ") %c %*s %*s %*s %*s %*s %*s %*s %*s %*s %*s %ld %ld", &sample.state, &user,
               &system) != 3) {
        return (struct sample){0};
    }
    sample.cpu_s = (double)(user + system) / (double)sysconf(_SC_CLK_TCK);
    return sample;
}

int watchdog_wait(pid_t simulation, double limit_s)
{
    struct pollfd ended = {.fd = (int)syscall(SYS_pidfd_open, simulation, 0), .events = POLLIN};
    struct sample first = {0};
    int asleep_samples = 0;
    int status;

    REQUIRE(ended.fd >= 0);
    while (poll(&ended, 1, SAMPLE_MS) == 0) {
        const struct sample sample = take_sample();

        if (__atomic_load_n(&shared->is_debugged, __ATOMIC_RELAXED)) {
            REQUIRE(signal(SIGINT, SIG_IGN) != SIG_ERR); /* Ctrl-C is meant for gdb. */
            break;
        }
        if (sample.tid == 0 || sample.tid != first.tid || sample.now_ns != first.now_ns) {
            first = sample;
            asleep_samples = 0;
        }
        asleep_samples += sample.state == 'S';
        if (asleep_samples == ASLEEP_SAMPLES_MAX || sample.cpu_s - first.cpu_s > limit_s) {
            (void)printf("FAIL: simulator: thread %d %s\n", sample.tid,
                         sample.state == 'S' ? "is blocked in the kernel"
                                             : "spins without a system call");
            REQUIRE(kill(simulation, SIGKILL) == 0);
            break;
        }
    }
    REQUIRE(waitpid(simulation, &status, 0) == simulation && close(ended.fd) == 0);
    return status;
}
