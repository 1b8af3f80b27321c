/*
 * Runs programs on the simulated hosts. A command is split at its spaces. A last word of the form
 * >PATH redirects the standard output.
 */
#ifndef METASTORE_TESTS_SIMULATOR_SCENARIO_PROCESS_H
#define METASTORE_TESTS_SIMULATOR_SCENARIO_PROCESS_H

#include <sys/types.h>

enum {
    PROCESS_COMMAND_BYTES = 2048
};

/* Starts a command on a host that is neither off nor paused. Returns once the process is there. */
__attribute__((format(printf, 2, 3))) pid_t process_start(int host, const char *format, ...);

/* Waits for a process to end. Returns its exit status, or 128 plus the number of its signal. */
int process_wait(pid_t pid);

/* Runs metastorectl on host 0, and returns true if it succeeds. A usage error fails the run. */
__attribute__((format(printf, 1, 2))) bool process_ctl(const char *format, ...);

#endif
