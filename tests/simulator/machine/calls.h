/*
 * The table of system calls. A call that it does not list fails the run.
 */
#ifndef METASTORE_TESTS_SIMULATOR_MACHINE_CALLS_H
#define METASTORE_TESTS_SIMULATOR_MACHINE_CALLS_H

#include <linux/filter.h>

#include "tests/simulator/machine/thread.h"

/* Returns the seccomp filter that traps each call that the simulator must see. */
const struct sock_fprog *calls_filter(void);

/* Returns the name of a call. */
const char *calls_name(long number);

/* Runs the handler of the thread's call. thread.h describes the return value. */
long calls_serve(struct thread *thread);

#endif
