/*
 * Threads, virtual time and random choices.
 *
 * The simulator runs one thread at a time, and switches only at system calls. The scenario
 * therefore needs a lock only for a sequence that includes such a call.
 */
#ifndef METASTORE_TESTS_SIMULATOR_SCENARIO_TASK_H
#define METASTORE_TESTS_SIMULATOR_SCENARIO_TASK_H

#include <pthread.h>
#include <stdint.h>

#include "tests/support/check.h"
#include "tests/support/seed.h"

enum {
    TASK_POLL_MS = 200
};

#define COUNT_OF(array) (sizeof(array) / sizeof((array)[0]))

/* Evaluates to one of the numbers, at random. */
#define ONE_OF_NUMBERS(random, ...) \
    ((const unsigned[]){            \
        __VA_ARGS__})[test_random_below(random, COUNT_OF(((unsigned[]){__VA_ARGS__})))]

/* Waits until the condition holds. Fails the run with a printf-style message after limit_ms. */
#define TASK_AWAIT(condition, limit_ms, ...)                               \
    for (const uint64_t end_ms = task_now_ms() + (limit_ms); !(condition); \
         task_sleep_ms(TASK_POLL_MS))                                      \
    check_that(task_now_ms() < end_ms, __VA_ARGS__)

/* Tells all clients to stop, once each kind has succeeded at least once. */
extern bool task_clients_stop;

/* Starts a thread. */
pthread_t task_start(void *(*run)(void *), void *ctx);

/* Returns the monotonic time. */
uint64_t task_now_ms(void);

/* Sleeps in virtual time. */
void task_sleep_ms(uint64_t duration_ms);

/* Waits for a condition variable. Returns false once task_now_ms() has reached end_ms. */
bool task_wait_until(pthread_cond_t *condition, pthread_mutex_t *lock, uint64_t end_ms);

/* Adds a line to the time line. */
__attribute__((format(printf, 1, 2))) void task_note(const char *format, ...);

/* Returns true with a probability of one in `n`. */
bool task_one_in(uint64_t *random, unsigned n);

#endif
