/*
 * Tests the outage detector with a simulated clock.
 */
#include "apid/store/outage.h"

#include <criterion/criterion.h>

static struct outage_detector detector = {.election_timeout_ms = 1000, .request_timeout_ms = 5000};
static struct store_health health = {
    .has_raft = true, .is_open = true, .raft = {.self = 1, .leader = 2, .member_count = 3}};

static struct ms_instant at_ms(uint64_t ms)
{
    return ms_clock_add_ms((struct ms_instant){.ns = 1}, ms);
}

/* Another voter has applied all committed entries. */
static enum ms_outage detect(uint64_t ms, raft_index cluster_commit, raft_index applied)
{
    health.raft.cluster_commit = cluster_commit;
    health.raft.others_applied = cluster_commit;
    health.applied = applied;
    return outage_detect(&detector, &health, at_ms(ms));
}

Test(outage, a_busy_member_that_follows_closely_is_not_lagging)
{
    for (uint64_t i = 0; i < 1000; i++) {
        cr_assert_eq(detect(100 * i, 1000 * i + 30000, 1000 * i), MS_OUTAGE_NONE);
    }
}

Test(outage, a_member_that_stops_applying_lags_until_it_has_caught_up)
{
    cr_assert_eq(detect(0, 10, 10), MS_OUTAGE_NONE);
    cr_assert_eq(detect(60000, 11, 10), MS_OUTAGE_NONE);
    cr_assert_eq(detect(65000, 20, 10), MS_OUTAGE_NONE);
    cr_assert_eq(detect(65100, 20, 10), MS_OUTAGE_LAGGING);
    cr_assert_eq(detect(66000, 20, 11), MS_OUTAGE_LAGGING);
    cr_assert_eq(detect(66100, 20, 19), MS_OUTAGE_LAGGING);
    cr_assert_eq(detect(66200, 21, 20), MS_OUTAGE_NONE);
}

Test(outage, a_member_that_applies_too_slowly_stays_lagging)
{
    for (uint64_t i = 0; i < 1000; i++) {
        const enum ms_outage outage = detect(100 * i, 10 * i, i);

        cr_assert(i < 200 || outage == MS_OUTAGE_LAGGING);
    }
}

Test(outage, a_backlog_that_all_voters_share_is_not_lag)
{
    health.raft.cluster_commit = 100000;
    for (uint64_t i = 0; i < 1000; i++) {
        health.applied = i;
        health.raft.others_applied = i + 10;
        cr_assert_eq(outage_detect(&detector, &health, at_ms(100 * i)), MS_OUTAGE_NONE);
    }
}

Test(outage, a_missing_storaged_counts_as_lag)
{
    health.storaged_silent_ms = 1;
    cr_assert_eq(detect(0, 10, 10), MS_OUTAGE_NONE);
    cr_assert_eq(detect(5100, 10, 10), MS_OUTAGE_LAGGING);
}

Test(outage, the_only_member_never_lags)
{
    health.raft.member_count = 1;
    cr_assert_eq(detect(0, 11, 10), MS_OUTAGE_NONE);
    cr_assert_eq(detect(60000, 11, 10), MS_OUTAGE_NONE);
}

Test(outage, a_partition_is_not_lag)
{
    cr_assert_eq(detect(0, 11, 10), MS_OUTAGE_NONE);
    health.raft.leader = 0;
    health.raft.leaderless_since_ns = at_ms(1000).ns;
    cr_assert_eq(detect(4000, 11, 10), MS_OUTAGE_NONE);
    cr_assert_eq(detect(4100, 11, 10), MS_OUTAGE_NO_LEADER);
    cr_assert_eq(detect(60000, 11, 10), MS_OUTAGE_NO_LEADER);
    health.raft.leader = 3;
    cr_assert_eq(detect(60100, 11, 10), MS_OUTAGE_NONE);
}

Test(outage, the_leader_on_the_status_page_does_not_count_once_raftd_is_gone)
{
    health.raftd_down_ms = 3000;
    cr_assert_eq(detect(0, 10, 10), MS_OUTAGE_NONE);
    health.raftd_down_ms = 3100;
    cr_assert_eq(detect(100, 10, 10), MS_OUTAGE_NO_LEADER);
}

Test(outage, staleness_grows_while_entries_are_unapplied_or_there_is_no_leader)
{
    (void)detect(0, 10, 10);
    (void)detect(100, 20, 10);
    (void)detect(4000, 30, 19);
    cr_assert_eq(outage_staleness_ms(&detector, at_ms(4000)), 4000);
    (void)detect(4100, 30, 30);
    (void)detect(4200, 30, 30);
    cr_assert_eq(outage_staleness_ms(&detector, at_ms(4200)), 100);

    health.raft.leader = 0;
    (void)detect(4300, 30, 30);
    (void)detect(9200, 30, 30);
    cr_assert_eq(outage_staleness_ms(&detector, at_ms(9200)), 5000);

    /* The return of the leader alone does not make the data current. */
    health.raft.leader = 2;
    (void)detect(9300, 90, 30);
    (void)detect(9400, 90, 40);
    cr_assert_eq(outage_staleness_ms(&detector, at_ms(9400)), 5200);
}
