#include "raftd/reports/slow_monitor.h"

#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "common/node/event.h"
#include "common/status/member_names.h"
#include "common/status/slowness.h"

/*
 * A signal becomes lasting when it has occurred in LASTING_S of the last WINDOW_S seconds, and
 * stays so until it is down to OUTLIER_S. The gap prevents flapping. A delay that no client may
 * have noticed needs LASTING_DELAY_S.
 */
#define WINDOW_S        20
#define LASTING_S       5
#define LASTING_DELAY_S 8
#define OUTLIER_S       1

/*
 * A signal has a level if it has occurred in this many seconds of the history. A cause is thus
 * known before the slow requests become lasting, and until they no longer are.
 */
#define EVIDENCE_S 3

/* A write meets a delay repeatedly, so it counts from this share of --slow-request-threshold. */
#define DELAY_PERCENT 40

/* The number of concurrent slow writes that make a flood. */
#define FLOOD_WRITES 32

/* Replays are heavy from this many MiB per second, read or sent. */
#define REPLAY_MIB_PER_S 16

/* No distance on Earth explains a longer round trip. */
#define DISTANCE_US_MAX 500000

/* ---- observing ---- */

static void observe(struct slow_monitor *monitor, enum ms_slow_signal signal, uint64_t level)
{
    monitor->history[0][signal] = MAX(monitor->history[0][signal], level);
}

static bool is_delay(const struct ms_config *config, uint64_t time_ms)
{
    return time_ms * 100 >= config->slow_request_ms * DELAY_PERCENT;
}

/*
 * Returns the time that storaged took for the item that it has just completed, or 0 unless that was
 * long. This leaves out the wait in the queue, which shows load and not a slow device. Ticks are
 * counted, so that a pause of raftd is not held against storaged.
 */
static uint64_t time_queue(struct slow_timer *timer, struct slow_queue queue,
                           const struct ms_config *config)
{
    const uint64_t tick_ms = config->heartbeat_interval_ms;
    const uint64_t took_ms = queue.done != timer->done ? timer->busy_ms : 0;

    timer->busy_ms = queue.is_busy ? timer->busy_ms - took_ms + tick_ms : 0;
    timer->done = queue.done;
    /* Even the fastest item can be in progress at one tick. */
    return took_ms > tick_ms && is_delay(config, took_ms) ? took_ms : 0;
}

/* Adds what is new in the apids' sums to `sums`. Returns the most affected apid. */
static const struct ms_slow_totals *read_apids(struct slow_monitor *monitor,
                                               const struct ms_status_page *page,
                                               uint64_t sums[static MS_SUM_COUNT])
{
    uint64_t *weights = monitor->apid_weights;
    size_t heaviest = 0;

    for (size_t i = 0; i < MS_API_WORKERS_MAX; i++) {
        const struct ms_slow_totals before = monitor->apids[i];
        const uint64_t *after = monitor->apids[i].sums;

        ms_status_page_get_slow_totals(&page->apids[i], &monitor->apids[i]);
        for (size_t sum = 0; sum < MS_SUM_COUNT; sum++) {
            /* A sum falls if its apid has restarted. */
            const uint64_t added = after[sum] - MIN(before.sums[sum], after[sum]);

            sums[sum] += added;
            weights[i] += sum == MS_SUM_TOTAL_MS || sum == MS_SUM_REPLAY_MIB ? added : 0;
        }
        weights[i] = weights[i] * 7 / 8;
        heaviest = weights[i] > weights[heaviest] ? i : heaviest;
    }
    return &monitor->apids[heaviest];
}

static void observe_requests(struct slow_monitor *monitor, const uint64_t sums[static MS_SUM_COUNT],
                             uint64_t elapsed_ms)
{
    const uint64_t total_ms = sums[MS_SUM_TOTAL_MS];
    const uint64_t mean_ms = total_ms / MAX(sums[MS_SUM_REQUESTS], 1);
    const uint64_t writes = sums[MS_SUM_WRITES_MS] / elapsed_ms; /* Little's law */

    observe(monitor, MS_SIGNAL_REQUESTS, mean_ms);
    observe(monitor, MS_SIGNAL_EXECUTION, sums[MS_SUM_EXECUTION_MS] > total_ms / 2 ? mean_ms : 0);
    observe(monitor, MS_SIGNAL_APPLY_WAIT, sums[MS_SUM_APPLY_MS] > total_ms / 2 ? mean_ms : 0);
    observe(monitor, MS_SIGNAL_WRITES, writes >= FLOOD_WRITES ? writes : 0);
    monitor->replay_seconds |= sums[MS_SUM_REPLAY_MIB] * 1000 / elapsed_ms >= REPLAY_MIB_PER_S;
}

static void observe_leader_link(struct slow_monitor *monitor, const struct slow_inputs *inputs,
                                uint64_t trip_us, uint64_t distance_us)
{
    /* The time is smoothed, so it is still high while it falls after a single late response. */
    const bool is_confirmed =
        trip_us != monitor->leader_trip_us && trip_us > monitor->leader_trip_us / 16 * 15;

    if (monitor->facts.signals.leader != inputs->raft->leader) {
        monitor->facts.signals.leader = inputs->raft->leader;
        for (size_t age_s = 0; age_s < SLOW_HISTORY_S; age_s++) {
            monitor->history[age_s][MS_SIGNAL_LINK] = 0;
            monitor->history[age_s][MS_SIGNAL_SATURATION] = 0;
        }
    }
    monitor->leader_trip_us = trip_us;
    if (is_confirmed && is_delay(inputs->config, (trip_us - distance_us) / 1000)) {
        observe(monitor, MS_SIGNAL_LINK, trip_us / 1000);
    }
    observe(monitor, MS_SIGNAL_SATURATION,
            ms_status_get(&inputs->page->raftd.is_leader_link_saturated));
}

static uint64_t round_trip_us(const struct ms_member_report *report, node_id to)
{
    for (uint32_t i = 0; i < report->round_trip_count; i++) {
        if (report->round_trips[i].to == to) {
            return report->round_trips[i].time_us;
        }
    }
    return 0;
}

/* The shortest round trip to a member in another zone is its distance, which is not slowness. */
static void observe_links(struct slow_monitor *monitor, const struct slow_inputs *inputs,
                          const struct ms_member_report *own)
{
    uint64_t farthest_us = 0;

    for (uint32_t i = 0; i < inputs->raft->member_count; i++) {
        const struct ms_status_member *member = &inputs->raft->members[i];
        /* Each of the two members times the connection that it has dialed. */
        const uint64_t trip_us = MAX(round_trip_us(own, member->id),
                                     round_trip_us(&member->health.report, inputs->raft->self));
        struct ms_round_trip *shortest = &monitor->shortest[i];
        uint64_t distance_us = 0;

        if (shortest->to != member->id) {
            *shortest = (struct ms_round_trip){.to = member->id, .time_us = DISTANCE_US_MAX};
        }
        if (trip_us != 0 &&
            strcmp(member->health.report.placement.zone, own->placement.zone) != 0) {
            shortest->time_us = MIN(shortest->time_us, trip_us);
            distance_us = shortest->time_us;
        }
        if (member->id == inputs->raft->leader) {
            observe_leader_link(monitor, inputs, trip_us, distance_us);
        }
        if (member->role != MS_MEMBER_LEARNER) {
            farthest_us = MAX(farthest_us, distance_us);
        }
    }
    /* A request travels to the leader, and from there to a quorum. */
    ms_status_set(&inputs->page->raftd.travel_ms, 2 * farthest_us / 1000);
}

/* ---- concluding ---- */

static void update_signal(struct slow_monitor *monitor, enum ms_slow_signal signal)
{
    struct ms_slow_signals *signals = &monitor->facts.signals;
    const uint64_t bit = UINT64_C(1) << signal;
    uint64_t recent_s = 0;
    uint64_t all_s = 0;
    uint64_t sum = 0;

    for (size_t age_s = 0; age_s < SLOW_HISTORY_S; age_s++) {
        const uint64_t level = monitor->history[age_s][signal];

        recent_s += level > 0 && age_s < WINDOW_S;
        all_s += level > 0;
        sum += level;
    }
    if (recent_s >= (signal < MS_SIGNAL_DISK ? LASTING_S : LASTING_DELAY_S)) {
        signals->lasting |= bit;
    } else if (recent_s <= OUTLIER_S) {
        signals->lasting &= ~bit;
    }
    signals->levels[signal] =
        all_s >= EVIDENCE_S || (signals->lasting & bit) != 0 ? sum / MAX(all_s, 1) : 0;
}

/* Sets the source, and MS_SLOW_REPLAYS_BIT. A flood of requests keeps its own source. */
static void update_source(struct slow_monitor *monitor, const struct ms_slow_totals *apid)
{
    struct ms_slow_facts *facts = &monitor->facts;
    const uint64_t *levels = facts->signals.levels;

    facts->signals.lasting &= ~MS_SLOW_REPLAYS_BIT;
    facts->source = levels[MS_SIGNAL_REQUESTS] > 0 ? apid->source : (struct ms_slow_source){0};
    if (__builtin_popcountll(monitor->replay_seconds) >= EVIDENCE_S &&
        levels[MS_SIGNAL_REQUESTS] + levels[MS_SIGNAL_APPLY] > 0 &&
        levels[MS_SIGNAL_WRITES] + levels[MS_SIGNAL_EXECUTION] == 0) {
        facts->signals.lasting |= MS_SLOW_REPLAYS_BIT;
        facts->source = apid->replay_source;
    }
    static_assert(SLOW_HISTORY_S < 64);
    monitor->replay_seconds = monitor->replay_seconds << 1 & ((UINT64_C(1) << SLOW_HISTORY_S) - 1);
}

/* Records the start of a slow period, each further cause that is found in it, and its end. */
static void record_period(struct slow_monitor *monitor, const struct slow_inputs *inputs)
{
    struct ms_slowness slow = ms_slowness_diagnose(inputs->raft, inputs->raft->self);
    struct ms_node_event event = {.kind = MS_EVENT_SLOW, .member = slow.member, .cause = "ended"};
    char text[MS_SLOWNESS_TEXT_BYTES];

    if (monitor->causes == 0) {
        monitor->slow_since = inputs->now;
    }
    if (slow.cause == MS_SLOW_NONE && monitor->causes != 0) {
        monitor->causes = 0;
        event.duration_ms = ms_clock_elapsed_ms(monitor->slow_since, inputs->now);
        ms_clock_format_duration(event.duration_ms, text);
        ms_event_record(&event, "member %s is no longer slow, after %s", MS_MEMBER(slow.member),
                        text);
    } else if (slow.cause != MS_SLOW_NONE && (monitor->causes & 1u << slow.cause) == 0) {
        /* Losing track of the cause is not worth an event. */
        monitor->causes |= 1u << slow.cause | 1u << MS_SLOW_UNKNOWN;
        slow.source = NULL; /* Every user may read events. */
        event.severity = MS_EVENT_WARNING;
        (void)snprintf(event.cause, sizeof(event.cause), "%s", ms_slowness_cause_name(slow.cause));
        ms_event_record(&event, "%s", ms_slowness_describe(&slow, text));
    }
}

static void end_second(struct slow_monitor *monitor, const struct slow_inputs *inputs,
                       uint64_t elapsed_ms)
{
    const struct ms_raft_status *raft = inputs->raft;
    uint64_t sums[MS_SUM_COUNT] = {0};
    const struct ms_slow_totals *apid = read_apids(monitor, inputs->page, sums);

    /* The first sums predate this process, and the lack of a leader is reported as an outage. */
    if (monitor->second_began.ns != 0 && raft->leader != 0) {
        observe_requests(monitor, sums, elapsed_ms);
    }
    for (uint32_t i = 0; i < raft->member_count; i++) {
        if (raft->members[i].id == raft->self) {
            observe_links(monitor, inputs, &raft->members[i].health.report);
        }
    }
    if (inputs->config->slow_request_ms == 0) {
        memset(monitor->history, 0, sizeof(monitor->history));
    }
    for (enum ms_slow_signal signal = 0; signal < MS_SIGNAL_COUNT; signal++) {
        update_signal(monitor, signal);
    }
    update_source(monitor, apid);
    memmove(monitor->history + 1, monitor->history,
            sizeof(monitor->history) - sizeof(monitor->history[0]));
    memset(monitor->history[0], 0, sizeof(monitor->history[0]));
    monitor->second_began = inputs->now;
}

void slow_monitor_tick(struct slow_monitor *monitor, const struct slow_inputs *inputs)
{
    const uint64_t elapsed_ms = ms_clock_elapsed_ms(monitor->second_began, inputs->now);

    observe(monitor, MS_SIGNAL_DISK, time_queue(&monitor->log, inputs->log, inputs->config));
    observe(monitor, MS_SIGNAL_APPLY, time_queue(&monitor->apply, inputs->apply, inputs->config));
    if (elapsed_ms >= 1000) {
        record_period(monitor, inputs);
        end_second(monitor, inputs, elapsed_ms);
    }
}
