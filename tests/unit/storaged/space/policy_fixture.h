/*
 * Helpers for the table-driven tests of the disk policies.
 */
#ifndef METASTORE_TESTS_UNIT_STORAGED_SPACE_POLICY_FIXTURE_H
#define METASTORE_TESTS_UNIT_STORAGED_SPACE_POLICY_FIXTURE_H

#include <criterion/criterion.h>

#include "storaged/space/policy.h"

#define MIB(count) ((uint64_t)(count) << 20)

#define COUNT(array) (sizeof(array) / sizeof((array)[0]))

/* Returns `input` with defaults for the configuration and for the limits that are 0. */
static inline const struct space_input *with_defaults(struct space_input input)
{
    static const struct ms_config config = {.snapshot_count = 100, .history = 1};
    static struct space_input result;

    result = input;
    result.config = input.config != NULL ? input.config : &config;
    result.log.bytes_max = input.log.bytes_max != 0 ? input.log.bytes_max : SPACE_LOG_BYTES;
    result.engine.limit_bytes =
        input.engine.limit_bytes != 0 ? input.engine.limit_bytes : MIB(8000);
    return &result;
}

/* Checks all limits of the case `name`. */
static inline void expect_limits(const char *name, struct space_limits actual,
                                 struct space_limits expected)
{
    cr_expect_eq(actual.history_bytes, expected.history_bytes, "%s", name);
    cr_expect_eq(actual.dead_bytes, expected.dead_bytes, "%s", name);
    cr_expect_eq(actual.catch_up_bytes, expected.catch_up_bytes, "%s", name);
    cr_expect_eq(actual.compacts_fully, expected.compacts_fully, "%s", name);
}

#endif
