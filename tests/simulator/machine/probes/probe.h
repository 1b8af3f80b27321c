/*
 * Small programs that run inside the simulator and check what it does. machine_test.py runs them.
 */
#ifndef METASTORE_TESTS_SIMULATOR_MACHINE_PROBES_PROBE_H
#define METASTORE_TESTS_SIMULATOR_MACHINE_PROBES_PROBE_H

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "tests/simulator/control.h"

#define CHECK(condition) ((condition) ? (void)0 : probe_fail(__FILE__, __LINE__, #condition))
#define CHECK_ERROR(call, error) CHECK((call) == -1 && errno == (error))

/* Defines a probe. One whose name starts with "fails_" must make the simulator fail the run. */
#define PROBE(name)                                           \
    static void name(void);                                   \
    __attribute__((constructor)) static void add_##name(void) \
    {                                                         \
        probe_add(#name, name);                               \
    }                                                         \
    static void name(void)

/* Registers a probe. */
void probe_add(const char *name, void (*function)(void));

/* Reports a failed check, and aborts. */
[[noreturn]] void probe_fail(const char *file, int line, const char *condition);

/* Moves this process to a host. Its sockets stay on the hosts on which they were created. */
void enter(int host);

/* Runs a function in a child on the host. */
pid_t start(int host, void (*function)(void));

/* Waits for a child, and returns its wait status. */
int finish(pid_t pid);

/* Reads a clock. */
int64_t clock_ms(clockid_t clock);

/* Returns the time that has passed since the last call, rounded to 10 ms. */
int64_t lap_ms(void);

/* Returns true if the descriptor has an event within the timeout. */
bool is_ready(int fd, short event, int timeout_ms);

/* Moves to host 0, and turns a host off and on. */
void reboot_host(int host);

#endif
