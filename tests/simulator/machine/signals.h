/*
 * Handlers of the calls that send signals or wait for them.
 */
#ifndef METASTORE_TESTS_SIMULATOR_MACHINE_SIGNALS_H
#define METASTORE_TESTS_SIMULATOR_MACHINE_SIGNALS_H

#include "tests/simulator/machine/thread.h"

/* Serves kill() for a process or a process group. */
long signals_kill(struct thread *thread);

/* Serves tgkill(). */
long signals_kill_thread(struct thread *thread);

/* Serves pidfd_send_signal(). */
long signals_kill_pidfd(struct thread *thread);

/* Serves pause() and rt_sigsuspend(). */
long signals_suspend(struct thread *thread);

/* Serves rt_sigtimedwait(). */
long signals_wait(struct thread *thread);

#endif
