/*
 * Runs the probe that the argument names. Without an argument, lists the probes.
 */
#include <sys/wait.h>

#include "tests/simulator/machine/probes/probe.h"

enum {
    PROBES_MAX = 64
};

static struct {
    const char *name;
    void (*function)(void);
} probes[PROBES_MAX];
static int probe_count;

void probe_add(const char *name, void (*function)(void))
{
    CHECK(probe_count < PROBES_MAX);
    probes[probe_count].name = name;
    probes[probe_count++].function = function;
}

void probe_fail(const char *file, int line, const char *condition)
{
    (void)fprintf(stderr, "%s:%d: %s is false (%s)\n", file, line, condition, strerror(errno));
    abort();
}

void enter(int host)
{
    sim_control(SIM_ENTER_HOST, host, 0, 0);
}

pid_t start(int host, void (*function)(void))
{
    const pid_t pid = fork();

    CHECK(pid >= 0);
    if (pid == 0) {
        enter(host);
        function();
        _exit(0);
    }
    return pid;
}

int finish(pid_t pid)
{
    int status;

    CHECK(waitpid(pid, &status, 0) == pid);
    return status;
}

int64_t clock_ms(clockid_t clock)
{
    struct timespec now;

    CHECK(clock_gettime(clock, &now) == 0);
    return now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

int64_t lap_ms(void)
{
    static int64_t last_ms;
    const int64_t passed_ms = clock_ms(CLOCK_REALTIME) - last_ms;

    last_ms += passed_ms;
    return (passed_ms + 5) / 10 * 10;
}

bool is_ready(int fd, short event, int timeout_ms)
{
    return poll(&(struct pollfd){fd, event, 0}, 1, timeout_ms) == 1;
}

void reboot_host(int host)
{
    enter(0);
    sim_control(SIM_POWER_OFF, host, 0, 0);
    sim_control(SIM_POWER_ON, host, 0, 0);
}

int main(int argc, char **argv)
{
    for (int i = 0; i < probe_count; i++) {
        if (argc == 1) {
            (void)puts(probes[i].name);
        } else if (strcmp(argv[1], probes[i].name) == 0) {
            lap_ms();
            probes[i].function();
            return 0;
        }
    }
    return argc != 1;
}
