/*
 * Tests for the monitor of slowness, in virtual time. The local node is member 1, and follows 2.
 */
#include <criterion/criterion.h>
#include <stdio.h>
#include <string.h>

#include "common/node/event.h"
#include "raftd/reports/slow_monitor.h"

static struct ms_config config = {.heartbeat_interval_ms = 100, .slow_request_ms = 500};
static struct ms_raft_status raft = {.self = 1, .leader = 2, .member_count = 2};
static struct ms_member_report *const own = &raft.members[0].health.report;
static struct slow_inputs inputs = {.config = &config, .raft = &raft};
static struct ms_slow_totals totals = {.source = {"secret", "/secret/"},
                                       .replay_source = {"secret too", "/secret/noisy/"}};
static struct slow_monitor monitor;
static char causes[256]; /* Of the events so far. */

static void on_event(void *ctx, const struct ms_node_event *event)
{
    const size_t used = strlen(causes);

    (void)ctx;
    cr_assert_null(strstr(event->message, "secret"));
    (void)snprintf(causes + used, sizeof(causes) - used, "%s;", event->cause);
}

static void pass(unsigned ticks)
{
    for (unsigned i = 0; i < ticks; i++) {
        inputs.now = ms_clock_add_ms(inputs.now, config.heartbeat_interval_ms);
        slow_monitor_tick(&monitor, &inputs);
        own->slow = monitor.facts;
    }
}

static void setup(void)
{
    struct ms_err err;

    cr_assert_eq(ms_status_page_create(MS_EVERY_ROLE, NULL, &inputs.page, &err), MS_OK);
    raft.members[0] = (struct ms_status_member){.id = 1, .health.has_report = 1};
    raft.members[1] = (struct ms_status_member){.id = 2, .health.has_report = 1};
    ms_event_set_sink(on_event, NULL);
    pass(10);
}

TestSuite(slow_monitor, .init = setup);

static void work(struct slow_queue *queue, unsigned items, unsigned ticks_each)
{
    queue->is_busy = true;
    for (unsigned i = 0; i < items; i++) {
        pass(ticks_each);
        queue->done++;
    }
    queue->is_busy = false;
}

/* Ends bursts of 1000 slow writes. */
static void write_slowly(unsigned bursts, unsigned interval_s)
{
    for (unsigned i = 0; i < bursts; i++) {
        totals.sums[MS_SUM_REQUESTS] += 1000;
        totals.sums[MS_SUM_TOTAL_MS] += 800000;
        totals.sums[MS_SUM_WRITES_MS] += 800000;
        ms_status_page_set_slow_totals(&inputs.page->apids[3], &totals);
        pass(10 * interval_s);
    }
}

static void ping(unsigned count, uint64_t time_ms)
{
    struct ms_round_trip *trip = own->round_trips;

    own->round_trip_count = 1;
    for (unsigned i = 0; i < count; i++) {
        const uint64_t sample_us = time_ms * 1000 + i * 50;

        trip->time_us = trip->to == 0 ? sample_us : (7 * trip->time_us + sample_us) / 8;
        trip->to = 2;
        pass(5);
    }
}

Test(slow_monitor, outliers_and_busy_queues_do_not_count)
{
    work(&inputs.log, 1, 300);
    work(&inputs.apply, 1, 300);
    work(&inputs.log, 600, 1);
    write_slowly(10, 10);
    ping(1, 20000);
    ping(100, 1);
    cr_assert_str_eq(causes, "");
}

/* Replays history for ten seconds, in each of which some requests wait for the state machine. */
static void replay(uint64_t mib_per_s, uint64_t slow_requests)
{
    for (int i = 0; i < 10; i++) {
        totals.sums[MS_SUM_REPLAY_MIB] += mib_per_s;
        totals.sums[MS_SUM_REQUESTS] += slow_requests;
        totals.sums[MS_SUM_TOTAL_MS] += 800 * slow_requests;
        totals.sums[MS_SUM_APPLY_MS] += 800 * slow_requests;
        ms_status_page_set_slow_totals(&inputs.page->apids[3], &totals);
        pass(10);
    }
}

Test(slow_monitor, heavy_replays_are_named_only_while_requests_are_slow)
{
    replay(100, 0);
    cr_assert_str_eq(causes, "");
    replay(100, 1);
    cr_assert_str_eq(causes, "replays;");
    cr_assert_str_eq(monitor.facts.source.prefix, "/secret/noisy/");
}

Test(slow_monitor, light_replays_are_not_blamed)
{
    replay(1, 1);
    cr_assert_str_eq(causes, "apply;");
    cr_assert_str_eq(monitor.facts.source.prefix, "/secret/");
}

Test(slow_monitor, a_period_with_pauses_has_one_start_and_one_end)
{
    for (int i = 0; i < 5; i++) {
        write_slowly(6, 1);
        pass(150);
    }
    cr_assert_str_eq(causes, "writes;");
    cr_assert_str_eq(monitor.facts.source.prefix, "/secret/");
    write_slowly(4, 25);
    cr_assert_str_eq(causes, "writes;ended;");
    cr_assert_str_eq(monitor.facts.source.prefix, "");
}

Test(slow_monitor, slow_storage_counts_without_requests_unless_the_threshold_is_0)
{
    work(&inputs.log, 40, 3);
    cr_assert_eq(monitor.facts.signals.levels[MS_SIGNAL_DISK], 300);
    work(&inputs.apply, 100, 3);
    config.slow_request_ms = 0;
    work(&inputs.apply, 100, 3);
    cr_assert_str_eq(causes, "disk;apply;ended;");
}

Test(slow_monitor, a_link_is_slow_only_beyond_the_distance_between_zones)
{
    own->placement = ms_placement_of("far", 1);
    ping(100, 300);
    cr_assert_str_eq(causes, "");
    cr_assert_eq(ms_status_get(&inputs.page->raftd.travel_ms), 600);
    ping(100, 600);
    ping(100, 300);
    cr_assert_str_eq(causes, "link;ended;");
    raft.members[1].health.report.placement = own->placement;
    ping(100, 300);
    cr_assert_str_eq(causes, "link;ended;link;");
}

Test(slow_monitor, a_distant_learner_does_not_excuse_slow_requests)
{
    raft.leader = 1;
    raft.members[1].role = MS_MEMBER_LEARNER;
    raft.members[1].health.report.placement = ms_placement_of("far", 1);
    ping(10, 300);
    cr_assert_eq(ms_status_get(&inputs.page->raftd.travel_ms), 0);
}
