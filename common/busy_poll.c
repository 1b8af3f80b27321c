#include "common/busy_poll.h"

#include <sched.h>

/*
 * A long yield suspends polling for this multiple of its duration. On a busy machine, polling
 * therefore wastes about 1% of a client's time.
 */
#define SUSPEND_FACTOR 100u
#define SUSPEND_NS_MAX (1000 * MS_CLOCK_NS_PER_MS)

bool ms_busy_poll_update(struct ms_busy_poll *poll, struct ms_busy_poll_load load,
                         struct ms_instant now)
{
    if (load.in_flight > 1 || ms_clock_elapsed_ns(poll->started_at, now) >= MS_BUSY_POLL_SHORT_NS) {
        poll->streak = 0;
    } else if (load.started != poll->started && poll->streak < MS_BUSY_POLL_STREAK) {
        poll->streak++;
    }
    if (load.started != poll->started) {
        poll->started = load.started;
        poll->started_at = now;
    }
    return poll->is_enabled && load.in_flight == 1 && poll->streak == MS_BUSY_POLL_STREAK &&
           now.ns >= poll->suspended_until.ns;
}

void ms_busy_poll_record_yield(struct ms_busy_poll *poll, struct ms_instant begin,
                               struct ms_instant end)
{
    const uint64_t yield_ns = ms_clock_elapsed_ns(begin, end);

    if (yield_ns >= MS_BUSY_POLL_SHORT_NS) {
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
