#include "common/base/clock.h"

#include <assert.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <time.h>

#define NS_PER_S  UINT64_C(1000000000)
#define NS_PER_MS UINT64_C(1000000)
#define NS_PER_US UINT64_C(1000)
#define US_PER_S  UINT64_C(1000000)
#define MS_PER_S  UINT64_C(1000)

/*
 * clock_gettime() cannot fail here, because the clock ids exist on Linux and the address is valid.
 */
static struct timespec read_clock(clockid_t id)
{
    struct timespec now;
    int rc = clock_gettime(id, &now);

    assert(rc == 0);
    (void)rc;
    return now;
}

struct ms_instant ms_clock_now(void)
{
    struct timespec now = read_clock(CLOCK_BOOTTIME);

    return (struct ms_instant){(uint64_t)now.tv_sec * NS_PER_S + (uint64_t)now.tv_nsec};
}

uint64_t ms_clock_monotonic_us(void)
{
    struct timespec now = read_clock(CLOCK_MONOTONIC);

    return (uint64_t)now.tv_sec * US_PER_S + (uint64_t)now.tv_nsec / NS_PER_US;
}

uint64_t ms_clock_wall_ms(void)
{
    struct timespec now = read_clock(CLOCK_REALTIME);

    return (uint64_t)now.tv_sec * MS_PER_S + (uint64_t)now.tv_nsec / NS_PER_MS;
}

uint64_t ms_clock_elapsed_ns(struct ms_instant earlier, struct ms_instant later)
{
    return later.ns > earlier.ns ? later.ns - earlier.ns : 0;
}

int ms_clock_wait_ms(struct ms_instant now, struct ms_instant due)
{
    const uint64_t wait_ns = ms_clock_elapsed_ns(now, due);
    const uint64_t wait_ms = wait_ns / NS_PER_MS + (wait_ns % NS_PER_MS != 0);

    return wait_ms < INT_MAX ? (int)wait_ms : INT_MAX;
}

uint64_t ms_clock_elapsed_ms(struct ms_instant earlier, struct ms_instant later)
{
    return ms_clock_elapsed_ns(earlier, later) / NS_PER_MS;
}

struct ms_instant ms_clock_add_ms(struct ms_instant at, uint64_t delay_ms)
{
    uint64_t max_delay_ns = UINT64_MAX - at.ns;

    /* Saturate on overflow, so that a huge delay does not wrap around into the past. */
    if (delay_ms > max_delay_ns / NS_PER_MS) {
        return (struct ms_instant){UINT64_MAX};
    }
    return (struct ms_instant){at.ns + delay_ms * NS_PER_MS};
}

void ms_clock_format_duration(uint64_t ms, char dst[static MS_CLOCK_DURATION_BYTES])
{
    const size_t dst_bytes = MS_CLOCK_DURATION_BYTES;
    const uint64_t seconds = ms / 1000;

    if (ms < 1000) {
        (void)snprintf(dst, dst_bytes, "%" PRIu64 "ms", ms);
    } else if (seconds < 60) {
        (void)snprintf(dst, dst_bytes, "%" PRIu64 ".%" PRIu64 "s", seconds, ms % 1000 / 100);
    } else if (seconds < 3600) {
        (void)snprintf(dst, dst_bytes, "%" PRIu64 "m%02" PRIu64 "s", seconds / 60, seconds % 60);
    } else if (seconds < 86400) {
        (void)snprintf(dst, dst_bytes, "%" PRIu64 "h%02" PRIu64 "m", seconds / 3600,
                       seconds % 3600 / 60);
    } else {
        (void)snprintf(dst, dst_bytes, "%" PRIu64 "d%02" PRIu64 "h", seconds / 86400,
                       seconds % 86400 / 3600);
    }
}

bool ms_clock_take_token(struct ms_instant *full_at, struct ms_instant now, uint64_t interval_ms,
                         uint64_t burst)
{
    if (ms_clock_elapsed_ms(now, *full_at) > (burst - 1) * interval_ms) {
        return false;
    }
    *full_at = ms_clock_add_ms(now.ns > full_at->ns ? now : *full_at, interval_ms);
    return true;
}

const char *ms_clock_format_time(uint64_t time_s, char dst[static MS_CLOCK_TIME_BYTES])
{
    const time_t seconds = (time_t)time_s;
    struct tm utc;

    if (gmtime_r(&seconds, &utc) == NULL ||
        strftime(dst, MS_CLOCK_TIME_BYTES, "%FT%TZ", &utc) == 0) {
        dst[0] = '\0';
    }
    return dst;
}
