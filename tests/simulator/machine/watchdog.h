/*
 * Watches the simulation from outside. A thread that spins without a system call, or that blocks in
 * the kernel, would otherwise stop it forever.
 */
#ifndef METASTORE_TESTS_SIMULATOR_MACHINE_WATCHDOG_H
#define METASTORE_TESTS_SIMULATOR_MACHINE_WATCHDOG_H

#include <sys/types.h>

/*
 * Waits for the child that runs the simulation, and returns its wait status. Kills it if a thread
 * blocks, or uses limit_s seconds of processor time without a call.
 */
int watchdog_wait(pid_t simulation, double limit_s);

#endif
