#include "common/os/busy_poll.h"

#include <sched.h>
#include <sys/param.h>

/*
 * Polling requires a score of at least MS_BUSY_POLL_SCORE_MIN. A request that closely follows the
 * previous one adds 1 to the score, and any other request subtracts LATE_PENALTY. At SCORE_MAX, it
 * takes three late requests to stop polling.
 */
#define SCORE_MAX    (2 * MS_BUSY_POLL_SCORE_MIN)
#define LATE_PENALTY (MS_BUSY_POLL_SCORE_MIN / 2)

/*
 * If yielding the CPU takes at least LONG_YIELD_NS, the machine is busy. Polling then pauses for
 * SUSPEND_FACTOR times the duration of that yield, so that slow yields take up only about 1% of the
 * time.
 */
#define LONG_YIELD_NS  MS_CLOCK_NS_PER_MS
#define SUSPEND_FACTOR 100u
#define SUSPEND_NS_MAX (1000 * MS_CLOCK_NS_PER_MS)

bool ms_busy_poll_update(struct ms_busy_poll *poll, struct ms_busy_poll_load load,
                         struct ms_instant now)
{
    if (load.started != poll->started) {
        if (ms_clock_elapsed_ns(poll->started_at, now) < MS_BUSY_POLL_INTERVAL_NS) {
            poll->score = MIN(poll->score + 1, SCORE_MAX);
        } else {
            poll->score -= MIN(poll->score, LATE_PENALTY);
        }
        poll->started = load.started;
        poll->started_at = now;
    }
    if (load.in_flight > 1) {
        poll->score = 0;
    }
    return poll->is_enabled && load.in_flight == 1 && poll->score >= MS_BUSY_POLL_SCORE_MIN &&
           ms_clock_elapsed_ns(poll->started_at, now) < MS_BUSY_POLL_INTERVAL_NS &&
           now.ns >= poll->suspended_until.ns;
}

void ms_busy_poll_record_yield(struct ms_busy_poll *poll, struct ms_instant begin,
                               struct ms_instant end)
{
    const uint64_t yield_ns = ms_clock_elapsed_ns(begin, end);

    if (yield_ns >= LONG_YIELD_NS) {
        const uint64_t suspend_ns = yield_ns * SUSPEND_FACTOR;

        poll->suspended_until.ns =
            end.ns + (suspend_ns < SUSPEND_NS_MAX ? suspend_ns : SUSPEND_NS_MAX);
    }
}

bool ms_busy_poll_yield(struct ms_busy_poll *poll, struct ms_busy_poll_load load,
                        struct ms_instant now)
{
    if (!ms_busy_poll_update(poll, load, now)) {
        return false;
    }
    (void)sched_yield(); /* It cannot fail on Linux. */
    ms_busy_poll_record_yield(poll, now, ms_clock_now());
    return true;
}
