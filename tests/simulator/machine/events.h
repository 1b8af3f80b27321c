/*
 * One epoll instance reports every descriptor that the simulator waits for, so that the cost of a
 * scheduling decision does not grow with the number of threads.
 */
#ifndef METASTORE_TESTS_SIMULATOR_MACHINE_EVENTS_H
#define METASTORE_TESTS_SIMULATOR_MACHINE_EVENTS_H

#include <stdint.h>
#include <sys/epoll.h>

/* Receives the events of descriptors. It must stay in place until they have been removed. */
struct event_handler {
    void (*handle)(void *ctx, uint32_t events);
    void *ctx;
    int order; /* Handlers run in this order, because that of the kernel is not repeatable. */
};

/* Creates the epoll instance. */
void events_init(void);

/* Works like epoll_ctl(), and ignores a descriptor that cannot be waited for. */
void events_control(int operation, int fd, uint32_t events, struct event_handler *handler);

/* Calls the handlers of the ready descriptors, without waiting. */
void events_dispatch(void);

/* Returns the number of calls of events_dispatch(). */
uint64_t events_round(void);

/* Notes that the simulator may have made a descriptor ready. */
void events_expect(void);

/* Returns true if events_expect() was called since the last dispatch began. */
bool events_are_expected(void);

#endif
