/*
 * The life of the simulated processes: how they start, run, receive signals and die.
 */
#ifndef METASTORE_TESTS_SIMULATOR_MACHINE_PROCESS_H
#define METASTORE_TESTS_SIMULATOR_MACHINE_PROCESS_H

#include <linux/filter.h>

#include "tests/simulator/machine/thread.h"

#define SHIM_FILE PRIVATE_DIR "/shim.so"

/* Iterates over the live threads, oldest first. The body may kill any of them. */
#define FOR_EACH_THREAD(name)                                                   \
    for (struct thread *name = thread_first(); name != NULL; name = name->next) \
        if (!name->is_dead)

/* Returns the oldest thread, which may be dead, or NULL. */
struct thread *thread_first(void);

/* Returns the live process with this pid, or NULL. */
struct process *process_find(pid_t pid);

/* Starts the first process, on host 0. It and its descendants run under the seccomp filter. */
struct process *process_start(char *const argv[], const struct sock_fprog *filter);

/* Runs a thread until it makes a trapped call, waits for the child of vfork(), or dies. */
void process_run_thread(struct thread *thread);

/* Sends a signal from the simulator. After SIGKILL, the process is gone when this returns. */
void process_signal(struct process *process, int signo);

/* Wakes the threads of a process, so that they look for a new signal. */
void process_notify(const struct process *process);

/* Kills all processes of a host. */
void process_kill_host(int host);

/* Wakes the threads that wait on a futex that is not private, so that they check its value. */
void process_wake_shared_futexes(void);

/* Adds output of the process to the log. */
void process_print(struct process *process, const char *text, size_t bytes);

/* Frees the threads and processes that have died. */
void process_free_dead(void);

#endif
