/*
 * Clocks, alarms and timer descriptors.
 */
#ifndef METASTORE_TESTS_SIMULATOR_MACHINE_TIMERS_H
#define METASTORE_TESTS_SIMULATOR_MACHINE_TIMERS_H

#include "tests/simulator/machine/thread.h"

/* Fires the timers that are due. Lowers *next_ns to the next one. */
void timers_run(int64_t *next_ns);

/* Sets the drift of a host's clocks, steps its wall clock, and moves all deadlines accordingly. */
void timers_adjust_clock(int host, int64_t drift_ppm, int64_t step_ns);

/* Serves clock_gettime() and clock_getres(). */
long timers_read_clock(struct thread *thread);

/* Serves gettimeofday() and time(). */
long timers_read_date(struct thread *thread);

/* Serves alarm(), and setitimer() with ITIMER_REAL. */
long timers_set_alarm(struct thread *thread);

/* Serves timerfd_create(). */
long timers_create_fd(struct thread *thread);

/* Serves timerfd_settime(), on the descriptor that timerfd_create() returned. */
long timers_set_fd(struct thread *thread);

#endif
