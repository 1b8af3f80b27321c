/*
 * Decides when an event loop polls for its next event instead of sleeping.
 *
 * A write passes through several processes. If no other request is running, each of these processes
 * must be woken on an idle core, which can take longer than the work itself. Polling avoids that
 * delay, but uses CPU time. A loop therefore polls only if all of the following hold:
 *
 *   - Exactly one request is in flight. Concurrent requests keep the cores busy without polling.
 *   - The recent requests followed each other closely. This identifies a client whose speed is
 *     limited by the latency of the node, and excludes slow disks and distant peers.
 *   - No other thread is competing for the core. The loop yields the core between two polls. If it
 *     does not get the core back quickly, it stops polling for a while.
 */
#ifndef METASTORE_COMMON_OS_BUSY_POLL_H
#define METASTORE_COMMON_OS_BUSY_POLL_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/clock.h"

/*
 * Polling stops this long after a request has started. Also, a request counts as closely following
 * the previous one if the two start less than this far apart.
 */
#define MS_BUSY_POLL_INTERVAL_NS (2 * MS_CLOCK_NS_PER_MS)
/*
 * Score at which polling starts. Each request that starts within MS_BUSY_POLL_INTERVAL_NS of the
 * previous request adds 1 to the score.
 */
#define MS_BUSY_POLL_SCORE_MIN 16u

/* Counters that describe an event loop's current request load. */
struct ms_busy_poll_load {
    uint64_t started;   /* a number that changes whenever a request starts */
    uint64_t in_flight; /* number of requests in progress */
};

/* The state of one event loop. A zeroed struct never polls. */
struct ms_busy_poll {
    bool is_enabled;
    /* measures how steadily requests arrive in quick succession; polling needs a high score */
    uint32_t score;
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
 * Records that the loop yielded its CPU core from `begin` until `end`. If the yield took long,
 * other threads are competing for the core, and the loop stops polling for a while. It sleeps
 * instead, because on a busy core a sleeping thread is scheduled again sooner than a yielding one.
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
