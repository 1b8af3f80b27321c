/*
 * Runs one thread at a time, chosen at random. When none can run, the time jumps to the next event.
 */
#ifndef METASTORE_TESTS_SIMULATOR_MACHINE_SCHEDULER_H
#define METASTORE_TESTS_SIMULATOR_MACHINE_SCHEDULER_H

#include "tests/simulator/machine/process.h"

/*
 * Runs until `program` has died, and returns true, or until the true time end_ns. Writes each
 * trapped call to `trace`, unless that is NULL.
 */
bool scheduler_run(const struct process *program, int64_t end_ns, FILE *trace);

#endif
