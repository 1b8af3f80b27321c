/*
 * Tests the backoff between failed snapshot transfers.
 */
#include "raftd/snapshot/backoff.h"

#include <criterion/criterion.h>

static const struct ms_instant start = {.ns = 1000000000};

static struct ms_instant after(uint64_t ms)
{
    return ms_clock_add_ms(start, ms);
}

static uint64_t fail_at(struct snapshot_backoff *backoff, node_id peer, uint64_t ms)
{
    return snapshot_backoff_failed(backoff, peer, 0, after(ms)).pause_ms;
}

Test(snapshot_backoff, delay_starts_at_zero_and_doubles)
{
    static const uint64_t pauses[] = {0, 200, 400, 800, 1600, 3200, 5000, 5000};
    struct snapshot_backoff backoff = {0};

    for (size_t i = 0; i < sizeof(pauses) / sizeof(pauses[0]); i++) {
        cr_assert_eq(fail_at(&backoff, 3, 10000 * i), pauses[i], "failure %zu", i + 1);
    }
    for (size_t i = 0; i < 100000; i++) {
        cr_assert_eq(fail_at(&backoff, 3, 0), SNAPSHOT_BACKOFF_MS_MAX);
    }
}

Test(snapshot_backoff, delayed_failure_is_returned_once_when_due)
{
    struct snapshot_backoff backoff = {0};

    (void)fail_at(&backoff, 2, 0);
    cr_assert_eq(snapshot_backoff_due(&backoff, after(10000)), 0,
                 "the first failure is not delayed");
    (void)fail_at(&backoff, 2, 0);
    (void)fail_at(&backoff, 3, 0);
    (void)fail_at(&backoff, 3, 100);
    cr_assert_eq(snapshot_backoff_due(&backoff, after(199)), 0);
    cr_assert_eq(snapshot_backoff_due(&backoff, after(200)), 2);
    cr_assert_eq(snapshot_backoff_due(&backoff, after(200)), 0);
    cr_assert_eq(snapshot_backoff_due(&backoff, after(300)), 3);
    cr_assert_eq(snapshot_backoff_due(&backoff, after(9000)), 0);
}

Test(snapshot_backoff, new_transfer_cancels_delayed_failure)
{
    struct snapshot_backoff backoff = {0};

    (void)fail_at(&backoff, 2, 0);
    (void)fail_at(&backoff, 2, 0);
    snapshot_backoff_started(&backoff, 2);
    cr_assert_eq(snapshot_backoff_due(&backoff, after(9000)), 0);
    cr_assert_eq(fail_at(&backoff, 2, 300), 400, "the failure count must be kept");
    snapshot_backoff_succeeded(&backoff, 2);
    cr_assert_eq(fail_at(&backoff, 2, 300), 0);
}

/*
 * A snapshot transfer that keeps making progress is retried without delay, even if its connection
 * is unreliable.
 */
Test(snapshot_backoff, progress_resets_backoff)
{
    struct snapshot_backoff backoff = {0};

    for (uint64_t from = 0; from < 10; from++) {
        cr_assert_eq(snapshot_backoff_failed(&backoff, 2, from, start).pause_ms, 0);
    }
    cr_assert_eq(snapshot_backoff_failed(&backoff, 2, 9, start).pause_ms, 200);
    cr_assert_eq(snapshot_backoff_failed(&backoff, 2, 9, start).pause_ms, 400);
}

Test(snapshot_backoff, logging_is_rate_limited_per_member)
{
    struct snapshot_backoff backoff = {0};
    unsigned logged = 0;

    for (uint64_t ms = 0; ms < 60000; ms += 100) {
        logged += snapshot_backoff_failed(&backoff, 2, 0, after(ms)).log ? 1 : 0;
    }
    cr_assert_eq(logged, 6);
    cr_assert(snapshot_backoff_failed(&backoff, 3, 0, after(60000)).log,
              "each member has its own rate limit");
}

/*
 * The backoff table can fill up, because members come and go over time. The slot with the oldest
 * failure must then be reused.
 */
Test(snapshot_backoff, slot_with_oldest_failure_is_reused)
{
    struct snapshot_backoff backoff = {0};

    for (node_id peer = 1; peer <= RAFT_MEMBERS_MAX + 1; peer++) {
        (void)fail_at(&backoff, peer, peer);
    }
    cr_assert_eq(fail_at(&backoff, 2, 1000), 200, "still known");
    cr_assert_eq(fail_at(&backoff, 1, 1000), 0, "forgotten");
}
