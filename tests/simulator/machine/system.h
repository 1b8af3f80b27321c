/*
 * What a process can learn about its machine and about itself.
 */
#ifndef METASTORE_TESTS_SIMULATOR_MACHINE_SYSTEM_H
#define METASTORE_TESTS_SIMULATOR_MACHINE_SYSTEM_H

#include "tests/simulator/machine/thread.h"

/* Writes up to `bytes` random bytes to the thread's memory, and returns their number. */
long system_fill_random(const struct thread *thread, long address, size_t bytes);

/* Produces a file of /proc or /sys. Returns false if the simulated machine has no such file. */
bool system_file_text(const struct thread *thread, const char *path, char dst[PATH_BYTES]);

/* Serves getrandom(). */
long system_random(struct thread *thread);

/* Serves uname(), sysinfo(), getcpu(), sched_getaffinity() and getrusage(). */
long system_describe(struct thread *thread);

/* Serves prctl(). */
long system_prctl(struct thread *thread);

/* Serves execve() and execveat() in a process with one thread. */
long system_execute(struct thread *thread);

/* Serves exit(). The first thread of a process must be the last to exit. */
long system_exit_thread(struct thread *thread);

#endif
