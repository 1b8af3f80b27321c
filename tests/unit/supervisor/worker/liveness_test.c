/*
 * Tests for tracking how long a worker has left a ping without a response.
 */
#include <criterion/criterion.h>

#include "supervisor/worker/liveness.h"

static struct ms_instant at_ms(uint64_t ms)
{
    return (struct ms_instant){.ns = ms * UINT64_C(1000000)};
}

Test(liveness, unresponsive_time_is_age_of_outstanding_ping)
{
    struct liveness l;

    liveness_reset(&l);
    cr_assert_eq(liveness_unresponsive_ms(&l, at_ms(5000)), 0, "no ping was sent yet");
    cr_assert(liveness_ping_due(&l));
    cr_assert_eq(liveness_sent(&l, at_ms(5000)), 1);
    cr_assert_not(liveness_ping_due(&l), "one ping at a time");
    cr_assert_eq(liveness_unresponsive_ms(&l, at_ms(7500)), 2500);
    liveness_on_pong(&l, 1);
    cr_assert_eq(liveness_unresponsive_ms(&l, at_ms(9000)), 0);
    cr_assert(liveness_ping_due(&l));
}

Test(liveness, pong_for_another_ping_is_ignored)
{
    struct liveness l;

    liveness_reset(&l);
    (void)liveness_sent(&l, at_ms(1));
    liveness_on_pong(&l, 1);
    (void)liveness_sent(&l, at_ms(10));
    liveness_on_pong(&l, 1);
    liveness_on_pong(&l, 3);
    liveness_on_pong(&l, UINT64_MAX);
    cr_assert_eq(liveness_unresponsive_ms(&l, at_ms(110)), 100);
    liveness_on_pong(&l, 2);
    cr_assert_eq(liveness_unresponsive_ms(&l, at_ms(110)), 0);
}

/*
 * A worker that has not responded to a ping must not be considered hung if the supervisor itself
 * was suspended in the meantime.
 */
Test(liveness, restart_resets_ping_age)
{
    struct liveness l;

    liveness_reset(&l);
    liveness_restart(&l, at_ms(0));
    cr_assert(liveness_ping_due(&l));
    (void)liveness_sent(&l, at_ms(0));
    liveness_restart(&l, at_ms(60000));
    cr_assert_eq(liveness_unresponsive_ms(&l, at_ms(60010)), 10);
}

Test(liveness, busy_extension_is_limited)
{
    struct liveness l;

    liveness_reset(&l);
    (void)liveness_sent(&l, at_ms(0));
    liveness_extend(&l, at_ms(LIVENESS_BUSY_MAX_MS));
    liveness_extend(&l, at_ms(LIVENESS_BUSY_MAX_MS + 10));
    cr_assert_eq(liveness_unresponsive_ms(&l, at_ms(LIVENESS_BUSY_MAX_MS + 10)), 10);
    liveness_on_pong(&l, 1);
    (void)liveness_sent(&l, at_ms(LIVENESS_BUSY_MAX_MS + 20));
    liveness_extend(&l, at_ms(LIVENESS_BUSY_MAX_MS + 30));
    cr_assert_eq(liveness_unresponsive_ms(&l, at_ms(LIVENESS_BUSY_MAX_MS + 30)), 0,
                 "the extension limit applies per ping");
}
