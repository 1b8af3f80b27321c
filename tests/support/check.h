/*
 * Failure reporting for test support code.
 *
 * Support code is linked both into Criterion tests and into standalone programs, so failures go
 * through a replaceable handler.
 */
#ifndef METASTORE_TESTS_SUPPORT_CHECK_H
#define METASTORE_TESTS_SUPPORT_CHECK_H

#include <stdint.h>

/*
 * Sets the failure handler, which must not return. By default, a failure prints its message and
 * aborts.
 */
void check_set_handler(void (*handler)(const char *text));

/* Fails the test with a printf-style message. */
[[noreturn]] void check_fail(const char *format, ...) __attribute__((format(printf, 1, 2)));

/* Fails the test with a printf-style message unless condition is true. */
#define check_that(condition, ...) ((condition) ? (void)0 : check_fail(__VA_ARGS__))

/* Returns a random number from low to high inclusive, using the generator in tests/support/seed.h.
 */
uint64_t check_random_between(uint64_t *state, uint64_t low, uint64_t high);

#endif
