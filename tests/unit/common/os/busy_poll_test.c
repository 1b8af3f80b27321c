/*
 * Tests when an event loop polls instead of sleeping, with a simulated clock.
 */
#include "common/os/busy_poll.h"

#include <criterion/criterion.h>

#define US UINT64_C(1000)

static struct ms_busy_poll state = {.is_enabled = true};
static struct ms_busy_poll_load load;
static struct ms_instant now = {.ns = 1000000 * US};

/* Lets time pass, and returns true if the loop then polls. */
static bool polls_after(uint64_t elapsed_ns, uint64_t in_flight)
{
    now.ns += elapsed_ns;
    load.in_flight = in_flight;
    return ms_busy_poll_update(&state, load, now);
}

/* Starts `count` requests at the given interval, and returns for how many the loop polled. */
static unsigned run_requests(unsigned count, uint64_t interval_ns, uint64_t in_flight)
{
    unsigned polled = 0;

    for (unsigned i = 0; i < count; i++) {
        load.started++;
        polled += polls_after(interval_ns, in_flight);
    }
    return polled;
}

Test(busy_poll, polls_for_a_client_that_sends_one_request_after_another)
{
    cr_assert_eq(run_requests(100, 300 * US, 1), 100 - MS_BUSY_POLL_SCORE_MIN);
}

Test(busy_poll, does_not_poll_if_disabled)
{
    state.is_enabled = false;
    cr_assert_eq(run_requests(100, 300 * US, 1), 0);
}

Test(busy_poll, does_not_poll_for_infrequent_or_concurrent_requests)
{
    cr_assert_eq(run_requests(100, MS_BUSY_POLL_INTERVAL_NS, 1), 0);
    for (int i = 0; i < 10; i++) {
        cr_assert_eq(run_requests(1, 10 * US, 2), 0);
        cr_assert_eq(run_requests(MS_BUSY_POLL_SCORE_MIN - 1, 10 * US, 1), 0);
    }
}

Test(busy_poll, does_not_poll_without_a_request)
{
    cr_assert_gt(run_requests(100, 300 * US, 1), 0);
    cr_assert_not(polls_after(US, 0));
    cr_assert_eq(run_requests(1, 300 * US, 1), 1);
}

Test(busy_poll, stops_when_a_request_takes_long)
{
    cr_assert_gt(run_requests(100, 300 * US, 1), 0);
    cr_assert(polls_after(MS_BUSY_POLL_INTERVAL_NS - 1, 1));
    cr_assert_not(polls_after(1, 1));
}

Test(busy_poll, stops_after_several_late_requests)
{
    cr_assert_gt(run_requests(100, 300 * US, 1), 0);
    cr_assert_eq(run_requests(100, MS_BUSY_POLL_INTERVAL_NS, 1), 2);
}

Test(busy_poll, a_long_yield_suspends_polling_for_a_limited_time)
{
    cr_assert_gt(run_requests(100, 500 * US, 1), 0);
    ms_busy_poll_record_yield(&state, (struct ms_instant){.ns = now.ns - 50 * US}, now);
    cr_assert_eq(run_requests(1, 500 * US, 1), 1);

    ms_busy_poll_record_yield(&state, (struct ms_instant){.ns = now.ns - 3000 * US}, now);
    cr_assert_eq(run_requests(599, 500 * US, 1), 0);
    cr_assert_eq(run_requests(1, 500 * US, 1), 1);

    ms_busy_poll_record_yield(&state, (struct ms_instant){.ns = 0}, now);
    cr_assert_eq(run_requests(2000, 500 * US, 1), 1);
}
