/*
 * Decides when an event loop polls for its next event instead of sleeping.
 *
 * A write passes through several processes. If no other request is running, each of these processes
 * must be woken on an idle core, which can take longer than the work itself. Polling avoids that
 * delay, but uses CPU time. A loop therefore polls only if all of the following hold:
 *
 * - Exactly one request is in flight. Concurrent requests keep the cores busy without polling. -
 * The recent requests followed each other closely. This identifies a client whose speed is limited
 * by the latency of the node, and excludes slow disks and distant peers. - No other thread has
 * needed the core for long. The loop yields the core between two polls, and suspends polling if it
 * does not get the core back soon.
 */
#ifndef METASTORE_COMMON_BUSY_POLL_H
#define METASTORE_COMMON_BUSY_POLL_H

#include <stdbool.h>
#include <stdint.h>

#include "common/clock.h"

/*
 * A request follows the previous one closely if it starts within this time. A loop also polls for
 * at most this time per request.
 */
#define MS_BUSY_POLL_INTERVAL_NS (2 * MS_CLOCK_NS_PER_MS)
/* Polling starts after this many requests that followed the previous one closely. */
#define MS_BUSY_POLL_SCORE_MIN 16u

/* The requests that an event loop handles. */
struct ms_busy_poll_load {
    uint64_t started;   /* a number that changes whenever a request starts */
    uint64_t in_flight; /* number of requests in progress */
};

/* The state of one event loop. A zeroed struct never polls. */
struct ms_busy_poll {
    bool is_enabled;
    uint32_t score; /* rises if a request closely follows the previous one, and falls otherwise */
    uint64_t started;
    struct ms_instant started_at;
    struct ms_instant suspended_until;
};

/*
 * Records the load at `now`, and returns true if the loop should poll. Call this function each time
 * that the loop has no more work.
 */
bool ms_busy_poll_update(struct ms_busy_poll *poll, struct ms_busy_poll_load load,
                         struct ms_instant now);

/*
 * Records that the loop yielded its core from `begin` until `end`. A long yield means that other
 * threads need the core, so polling is suspended. On a contended core, a thread that sleeps gets to
 * run again sooner than one that yields.
 */
void ms_busy_poll_record_yield(struct ms_busy_poll *poll, struct ms_instant begin,
                               struct ms_instant end);

/*
 * Calls ms_busy_poll_update(). If the loop should poll, lets other threads run on this core and
 * then returns true. The caller must then check for events without blocking.
 */
bool ms_busy_poll_yield(struct ms_busy_poll *poll, struct ms_busy_poll_load load,
                        struct ms_instant now);

#endif
