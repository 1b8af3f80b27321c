/*
 * Tests of the times that the `events` command accepts.
 */
#include <criterion/criterion.h>

#include "supervisor/admin/events.h"

/* 2026-11-21T00:00:00Z */
#define MIDNIGHT_MS UINT64_C(1795219200000)
#define AT(h, m, s) (MIDNIGHT_MS + (((h) * 60 + (m)) * 60 + (s)) * UINT64_C(1000))

Test(events, valid_times)
{
    static const struct {
        const char *text;
        uint64_t ms;
    } cases[] = {
        {"90s", AT(11, 58, 30)},
        {"1h30m", AT(10, 30, 0)},
        {"99999d", 0},
        {"10:04", AT(10, 4, 0)},
        {"9:04:05", AT(9, 4, 5)},
        {"9:04-01:00", AT(10, 4, 0)},
        {"2026-11-21", MIDNIGHT_MS},
        {"2026-11-21 10:04", AT(10, 4, 0)},
        {"2026-11-21T10:04:05.123Z", AT(10, 4, 5) + 123},
        {"2026-11-21T12:04:05.123456789+02:00", AT(10, 4, 5) + 123},
    };

    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        uint64_t ms = 1;

        cr_assert_eq(admin_events_parse_time(cases[i].text, AT(12, 0, 0), &ms), MS_OK, "%s",
                     cases[i].text);
        cr_assert_eq(ms, cases[i].ms, "%s", cases[i].text);
    }
}

Test(events, invalid_times)
{
    static const char *const cases[] = {"",           "10",         "m",           "10x",
                                        "24:00",      "10:60",      "10:04 ",      "2026-02-30",
                                        "2026-00-10", "1969-01-01", "2026-11-21T", "10:04+2"};

    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        uint64_t ms;

        cr_assert_eq(admin_events_parse_time(cases[i], AT(12, 0, 0), &ms), MS_EINVAL, "%s",
                     cases[i]);
    }
}
