/*
 * Passes a simulated process to gdb.
 */
#ifndef METASTORE_TESTS_SIMULATOR_MACHINE_DEBUGGER_H
#define METASTORE_TESTS_SIMULATOR_MACHINE_DEBUGGER_H

/*
 * Runs gdb on the oldest process of the host that has this name or pid, and returns gdb's wait
 * status. The simulation cannot continue afterwards.
 */
int debugger_run(int host, const char *name);

#endif
