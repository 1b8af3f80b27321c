/*
 * Collects the facts about this member's delays (common/status/slow_facts.h), and records its slow
 * periods as events. It runs only on ticks, and samples what raftd and the apids already know.
 *
 * A signal counts by the number of seconds in which it occurred. One stall is therefore one
 * occurrence, however long it lasts and however many requests it delays.
 */
#ifndef METASTORE_RAFTD_REPORTS_SLOW_MONITOR_H
#define METASTORE_RAFTD_REPORTS_SLOW_MONITOR_H

#include "common/base/clock.h"
#include "common/status/status_page.h"

#define SLOW_HISTORY_S 30

/* A queue of work for storaged. */
struct slow_queue {
    bool is_busy;
    uint64_t done; /* Changes whenever storaged completes something. */
};

/* All pointers are borrowed. */
struct slow_inputs {
    const struct ms_config *config;
    struct ms_status_page *page;
    const struct ms_raft_status *raft; /* Including the members. */
    struct ms_instant now;
    struct slow_queue log;
    struct slow_queue apply;
};

/* Times the item at the head of a queue. */
struct slow_timer {
    uint64_t done;
    uint64_t busy_ms;
};

/* Initially zero. */
struct slow_monitor {
    struct ms_slow_facts facts; /* The result. */
    uint32_t causes; /* One bit for each cause of the current slow period, or 0 outside one. */
    struct ms_instant slow_since;

    struct ms_instant second_began;
    uint64_t history[SLOW_HISTORY_S]
                    [MS_SIGNAL_COUNT]; /* The levels in each second, newest first. */
    uint64_t replay_seconds; /* One bit for each second with heavy replays, the newest lowest. */
    struct slow_timer log;
    struct slow_timer apply;
    struct ms_slow_totals apids[MS_API_WORKERS_MAX];      /* As of the last second. */
    uint64_t apid_weights[MS_API_WORKERS_MAX];            /* Their recent time in slow requests. */
    struct ms_round_trip shortest[MS_STATUS_MEMBERS_MAX]; /* In the order of the members. */
    uint64_t leader_trip_us;                              /* As of the last second. */
};

/* Updates `facts` and `causes`. Call this function on every tick. */
void slow_monitor_tick(struct slow_monitor *monitor, const struct slow_inputs *inputs);

#endif
