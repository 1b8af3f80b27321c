/*
 * Clients that contend for one lock, and sometimes abandon it. It must never have two holders, and
 * each holder must get a higher fencing token than the one before.
 */
#ifndef METASTORE_TESTS_SIMULATOR_SCENARIO_LOCKS_H
#define METASTORE_TESTS_SIMULATOR_SCENARIO_LOCKS_H

#include <stdint.h>

/* Starts the contenders. */
void locks_start(uint64_t random);

/* Checks that the lock can still be acquired, and waits for the contenders to stop. */
void locks_finish(void);

#endif
