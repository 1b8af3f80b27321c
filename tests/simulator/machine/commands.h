/*
 * The commands of tests/simulator/control.h.
 */
#ifndef METASTORE_TESTS_SIMULATOR_MACHINE_COMMANDS_H
#define METASTORE_TESTS_SIMULATOR_MACHINE_COMMANDS_H

#include "tests/simulator/machine/thread.h"

/* Serves sim_control(). */
long commands_serve(struct thread *thread);

/* Wakes the threads that await this event. */
void commands_report_directory_sync(int host);

#endif
