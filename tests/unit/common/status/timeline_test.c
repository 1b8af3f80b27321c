/*
 * Tests how the timeline samples the metrics, and which samples it keeps.
 */
#include "common/status/timeline.h"

#include <criterion/criterion.h>

#include "common/status/metrics_layout.h"

#define SELF       99
#define AT(period) (UINT64_C(1800000000000) + MS_TIMELINE_PERIOD_MS * (period))

static struct ms_metrics_page *page;
static struct ms_metrics *raftd;
static struct v3_sample sample;

static void set_up(void)
{
    cr_assert_eq(ms_metrics_page_create(NULL, &page, NULL), MS_OK);
    raftd = ms_metrics_slot(page, MS_ROLE_RAFTD, 0);
}

TestSuite(timeline, .init = set_up);

static bool tick(uint64_t wall_ms, uint64_t uptime_ms)
{
    return ms_timeline_sample(raftd, SELF, wall_ms, (struct ms_instant){MS(uptime_ms)}, &sample);
}

static void serve(uint32_t worker, enum ms_route route, int status, uint64_t duration_ms)
{
    struct ms_metrics *apid = ms_metrics_slot(page, MS_ROLE_APID, worker);

    ms_metrics_count_request(apid, route, status);
    ms_metrics_observe_request(apid, route, status, MS(duration_ms));
}

static void store(node_id member, uint64_t time_ms, uint64_t wall_ms)
{
    ms_timeline_store(raftd, SELF, wall_ms,
                      &(struct v3_sample){.member = member, .time_ms = time_ms});
}

static size_t count_of(node_id member, uint64_t wall_ms)
{
    size_t count = 0;

    for (size_t cursor = 0; ms_timeline_next(raftd, wall_ms, &cursor, &sample);) {
        count += sample.member == member;
    }
    return count;
}

Test(timeline, a_sample_has_the_increase_of_all_workers)
{
    cr_assert_not(tick(AT(0), 0));
    for (uint32_t worker = 0; worker < MS_API_WORKERS_MAX; worker++) {
        serve(worker, MS_ROUTE_PUT, 204, 1);
    }
    serve(1, MS_ROUTE_TXN, 503, 1000);
    serve(2, MS_ROUTE_GET, 404, 1);
    serve(3, MS_ROUTE_LIST, 403, 60000);
    serve(4, MS_ROUTE_HEALTH, 503, 1);
    cr_assert_not(tick(AT(1) - 1, 9999));
    cr_assert(tick(AT(1) + 50, 10050));
    cr_assert(sample.time_ms == AT(1) && sample.duration_ms == 10050);
    cr_assert(sample.writes == MS_API_WORKERS_MAX && sample.reads == 1);
    cr_assert(sample.failed == 1 && sample.rejected == 1);
    cr_assert_eq(sample.write_p50_us, 960);
    cr_assert_eq(sample.write_p99_us, 1273);
    cr_assert_eq(sample.slowest_us, 1280);
    cr_assert(tick(AT(2), 20000));
    cr_assert_eq(sample.writes + sample.failed + sample.write_p99_us, 0);
}

Test(timeline, a_step_of_the_clock_does_not_change_the_rates)
{
    (void)tick(AT(500), 0);
    cr_assert(tick(AT(1000), 100) && sample.duration_ms == 100);
    cr_assert(tick(AT(0), 300) && sample.duration_ms == 200);
    cr_assert_eq(count_of(SELF, AT(0)), 1);
}

Test(timeline, a_small_step_back_overwrites_no_sample)
{
    (void)tick(AT(0), 0);
    cr_assert(tick(AT(1), 10000));
    cr_assert_not(tick(AT(1) - 900, 10100));
    cr_assert_not(tick(AT(1), 11000));
    cr_assert(tick(AT(2), 21000) && sample.duration_ms == 11000);
}

Test(timeline, one_hour_of_a_limited_number_of_members_is_kept_once)
{
    for (uint64_t period = 0; period <= 800; period++) {
        for (node_id i = 0; i < 60; i++) {
            store(i % 30 + 1, AT(period), AT(period));
        }
        store(SELF, AT(period), AT(period));
    }
    store(1, AT(800 - MS_TIMELINE_PERIODS), AT(800));
    store(1, AT(801 + MS_TIMELINE_FUTURE), AT(800));
    store(1, AT(800) + 1, AT(800));
    for (node_id member = 1; member <= SELF; member++) {
        cr_assert_eq(count_of(member, AT(800)),
                     member < MS_TIMELINE_MEMBERS || member == SELF ? MS_TIMELINE_PAST : 0);
    }
    cr_assert_eq(count_of(SELF, AT(800 + MS_TIMELINE_PAST)), 0);
}

Test(timeline, torn_records_are_not_used)
{
    struct timeline *timeline = &page->roles[MS_ROLE_RAFTD].part.timeline;

    (void)tick(AT(0), 0);
    cr_assert(tick(AT(1), 10000));
    timeline->cells[0][timeline->totals.period % MS_TIMELINE_PERIODS].sample.reads++;
    timeline->totals.counts[TOTAL_FAILED]++;
    cr_assert_not(tick(AT(2), 20000));
    cr_assert(tick(AT(3), 30000) && sample.failed == 0);
    cr_assert_eq(count_of(SELF, AT(3)), 1);
}
