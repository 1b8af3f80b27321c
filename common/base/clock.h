/*
 * Clock access. All code reads the time through this module.
 */
#ifndef METASTORE_COMMON_BASE_CLOCK_H
#define METASTORE_COMMON_BASE_CLOCK_H

#include <stdint.h>

#include "common/base/types.h"

#define MS_CLOCK_NS_PER_MS UINT64_C(1000000)

/*
 * Returns the current CLOCK_BOOTTIME. Values are comparable between processes on one machine within
 * one boot. This clock keeps running while the machine is suspended, so a suspended leader's lease
 * still expires on time.
 */
struct ms_instant ms_clock_now(void);

/* Returns CLOCK_MONOTONIC in microseconds. This is the clock that systemd uses. */
uint64_t ms_clock_monotonic_us(void);

/*
 * Returns CLOCK_REALTIME in milliseconds since the Unix epoch. This clock can jump, so do not use
 * it to measure durations.
 */
uint64_t ms_clock_wall_ms(void);

/* Returns the nanoseconds from earlier to later, or 0 if the difference is negative. */
uint64_t ms_clock_elapsed_ns(struct ms_instant earlier, struct ms_instant later);

/* Returns the whole milliseconds from earlier to later, or 0 if the difference is negative. */
uint64_t ms_clock_elapsed_ms(struct ms_instant earlier, struct ms_instant later);

/* Returns how long to sleep until `due`: milliseconds that are rounded up, or 0 if it has come. */
int ms_clock_wait_ms(struct ms_instant now, struct ms_instant due);

/* Returns the shorter of two waits in milliseconds. A negative wait has no limit. */
static inline int ms_clock_min_wait_ms(int a_ms, int b_ms)
{
    return b_ms < 0 || (a_ms >= 0 && a_ms < b_ms) ? a_ms : b_ms;
}

/* Returns the instant delay_ms after `at`. The result saturates on overflow. */
struct ms_instant ms_clock_add_ms(struct ms_instant at, uint64_t delay_ms);

/*
 * A token bucket that holds `burst` tokens and regains one every interval_ms. Takes a token and
 * returns true, or returns false if there is none. *full_at is the bucket's state, initially 0.
 */
bool ms_clock_take_token(struct ms_instant *full_at, struct ms_instant now, uint64_t interval_ms,
                         uint64_t burst);

#define MS_CLOCK_DURATION_BYTES 32

/* Formats a duration compactly, such as "950ms", "12.3s" or "2h05m". */
void ms_clock_format_duration(uint64_t ms, char dst[static MS_CLOCK_DURATION_BYTES]);

#define MS_CLOCK_TIME_BYTES 32

/* Formats a Unix time in UTC as in RFC 3339, such as "2026-11-21T10:04:00Z". Returns dst. */
const char *ms_clock_format_time(uint64_t time_s, char dst[static MS_CLOCK_TIME_BYTES]);

#endif
