/*
 * Waiting for a change in a node that the test can observe only by polling.
 */
#ifndef METASTORE_TESTS_SYSTEM_WAIT_H
#define METASTORE_TESTS_SYSTEM_WAIT_H

#include <criterion/criterion.h>
#include <unistd.h>

#include "common/base/clock.h"
#include "tests/support/node.h"

/* Evaluates `condition` until it is true. Fails the test after NODE_DEADLINE_MS. */
#define WAIT_FOR(condition)                                                                      \
    for (const struct ms_instant began_ = ms_clock_now(); !(condition); (void)usleep(1000)) {    \
        cr_assert_lt(ms_clock_elapsed_ms(began_, ms_clock_now()), NODE_DEADLINE_MS, "never: %s", \
                     #condition);                                                                \
    }

#endif
