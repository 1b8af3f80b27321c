/*
 * Tests the keepalive rules of HTTP/2 connections.
 */
#include "apid/http/keepalive.h"

#include <criterion/criterion.h>

#include "common/base/clock.h"

static const struct keepalive_options options = {
    .min_time_ms = 5000, .interval_ms = 60000, .timeout_ms = 20000};

static struct ms_instant at(uint64_t ms)
{
    return ms_clock_add_ms((struct ms_instant){.ns = 1}, ms);
}

Test(keepalive, a_client_stays_connected_while_it_responds)
{
    struct keepalive state = {.has_received = true};

    cr_assert_eq(keepalive_check(&state, &options, at(0)), KEEPALIVE_WAIT);
    cr_assert_eq(keepalive_check(&state, &options, at(59999)), KEEPALIVE_WAIT);
    cr_assert_eq(keepalive_check(&state, &options, at(60000)), KEEPALIVE_PING);
    state.has_received = true;
    cr_assert_eq(keepalive_check(&state, &options, at(90000)), KEEPALIVE_WAIT);
    /* A late check must not shorten the time that the client has for its response. */
    cr_assert_eq(keepalive_check(&state, &options, at(500000)), KEEPALIVE_PING);
    cr_assert_eq(keepalive_check(&state, &options, at(519999)), KEEPALIVE_WAIT);
    cr_assert_eq(keepalive_check(&state, &options, at(520000)), KEEPALIVE_CLOSE);
}

Test(keepalive, zero_disables_the_rules)
{
    static const struct keepalive_options disabled[] = {{.interval_ms = 1}, {.timeout_ms = 1}};

    for (size_t i = 0; i < sizeof(disabled) / sizeof(disabled[0]); i++) {
        struct keepalive state = {.has_received = true};

        for (uint64_t ms = 0; ms < 10; ms++) {
            cr_assert_eq(keepalive_check(&state, &disabled[i], at(ms)), KEEPALIVE_WAIT);
            cr_assert(keepalive_allows_ping(&state, &disabled[i], true, at(ms)));
        }
    }
}

/* Returns how many of ten pings at a fixed interval are allowed. */
static unsigned count_allowed(uint64_t interval_ms, bool is_needless)
{
    struct keepalive state = {.has_received = true};
    unsigned count = 0;

    while (count < 10 &&
           keepalive_allows_ping(&state, &options, is_needless, at(count * interval_ms))) {
        count++;
    }
    return count;
}

Test(keepalive, the_third_early_ping_is_rejected)
{
    cr_assert_eq(count_allowed(5000, false), 10);
    cr_assert_eq(count_allowed(4999, false), 3);
    cr_assert_eq(count_allowed(7199999, true), 3);
    cr_assert_eq(count_allowed(7200000, true), 10);
}
