/*
 * Handlers of the calls whose purpose is to wait.
 */
#ifndef METASTORE_TESTS_SIMULATOR_MACHINE_WAITS_H
#define METASTORE_TESTS_SIMULATOR_MACHINE_WAITS_H

#include "tests/simulator/machine/thread.h"

/*
 * For a blocking transfer on the call's descriptor. Returns 0 if it is ready for the poll() event.
 * Otherwise returns what the handler should: CALL_WAIT, -EAGAIN after the socket's timeout, or the
 * result of an interrupted call.
 */
long waits_until_ready(struct thread *thread, short event);

/* Serves epoll_wait() and epoll_pwait(). */
long waits_epoll(struct thread *thread);

/* Serves epoll_create() and epoll_create1(). */
long waits_create_epoll(struct thread *creator);

/* Serves poll() and ppoll(). */
long waits_poll(struct thread *thread);

/* Serves select() and pselect6(). */
long waits_select(struct thread *thread);

/* Serves the wait and wake operations of futex(). */
long waits_futex(struct thread *thread);

/* Serves nanosleep() and clock_nanosleep(). */
long waits_sleep(struct thread *thread);

/* Serves sched_yield() as a short sleep, so that a spinning thread lets the time pass. */
long waits_yield(struct thread *thread);

/* Serves wait4() and waitid(). They do not report stopped children. */
long waits_child(struct thread *thread);

/* Serves flock(). */
long waits_flock(struct thread *thread);

/* Serves fcntl(), which can wait for a lock. */
long waits_fcntl(struct thread *thread);

#endif
