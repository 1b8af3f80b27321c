#include "supervisor/ctl/cli/target_time.h"

#include <stdio.h>
#include <string.h>
#include <time.h>

#include "common/base/clock.h"
#include "supervisor/admin/events.h"

#define HOUR_S INT64_C(3600)
#define DAY_S  (24 * HOUR_S)

static bool is_local_time_utc(time_t time_s)
{
    struct tm local;

    tzset();
    return localtime_r(&time_s, &local) != NULL && local.tm_gmtoff == 0;
}

bool target_time_is_age(const char *text)
{
    return strpbrk(text, ":-") == NULL;
}

int target_time_parse(const char *text, uint64_t *out_s, struct ms_err *err)
{
    const char *colon = strchr(text, ':');
    const uint64_t now_ms = ms_clock_wall_ms();
    const time_t now_s = (time_t)(now_ms / 1000);
    char shown[MS_CLOCK_TIME_BYTES];
    uint64_t time_ms = 0;
    time_t time_s;

    if (admin_events_parse_time(text, now_ms, &time_ms) != MS_OK || time_ms < 1000) {
        return ms_err_set(
            err, MS_EUSAGE, 0,
            "--to-time must be a time such as 10:04Z, 10m or 2026-11-21T10:04:30+01:00");
    }
    time_s = (time_t)(time_ms / 1000);
    /* When summer time ends, a local time also occurs an hour earlier. */
    if (!target_time_is_age(text) && (colon == NULL || strpbrk(colon, "Zz+-") == NULL) &&
        !(is_local_time_utc(now_s) && is_local_time_utc(time_s) &&
          is_local_time_utc(time_s - HOUR_S))) {
        return ms_err_set(
            err, MS_EUSAGE, 0,
            "--to-time %s could be local time or UTC; end the time of day with Z for UTC, or with its offset, as in 10:04+01:00",
            text);
    }
    if (colon != NULL && (size_t)(colon - text) <= strlen("HH")) {
        time_s = now_s - (now_s - time_s + 2 * DAY_S) % DAY_S;
        /* A time that is slightly in the future is a mistake, and must not undo a whole day. */
        if (now_s - time_s > DAY_S / 2) {
            return ms_err_set(
                err, MS_EUSAGE, 0,
                "--to-time %s is not within the last 12 hours; check its zone, and add the date (it is now %s)",
                text, ms_clock_format_time((uint64_t)now_s, shown));
        }
    }
    *out_s = (uint64_t)time_s;
    (void)fprintf(stderr, "target time: %s\n", ms_clock_format_time(*out_s, shown));
    return MS_OK;
}
