/*
 * Tests of the parser for points in time.
 */
#include "common/base/time_text.h"

#include <criterion/criterion.h>
#include <string.h>
#include <time.h>

#include "tests/support/seed.h"

/* 2026-11-21T00:00:00Z */
#define MIDNIGHT_MS UINT64_C(1795219200000)
#define AT(h, m, s) (MIDNIGHT_MS + (((h) * 60 + (m)) * 60 + (s)) * UINT64_C(1000))
#define COUNT(a)    (sizeof(a) / sizeof((a)[0]))
#define BERLIN      "CET-1CEST,M3.5.0,M10.5.0/3"

static void enter_zone(const char *zone)
{
    cr_assert_eq(setenv("TZ", zone, 1), 0);
    tzset();
}

static uint64_t parse(const char *text, uint64_t now_ms)
{
    struct ms_err err;
    uint64_t ms;

    cr_assert_eq(ms_time_text_parse("--since", text, now_ms, &ms, &err), MS_OK, "%s", err.text);
    return ms;
}

static void assert_rejected(const char *text, const char *cause)
{
    struct ms_err err;
    uint64_t ms;

    cr_assert_eq(ms_time_text_parse("--since", text, AT(12, 0, 0), &ms, &err), MS_EUSAGE, "%s",
                 text);
    cr_assert_not_null(strstr(err.text, cause), "%s", err.text);
}

Test(time_text, valid_times)
{
    static const struct {
        const char *text;
        uint64_t ms;
    } cases[] = {
        {"90s", AT(11, 58, 30)},
        {"1h30m", AT(10, 30, 0)},
        {"99999d", 0},
        {"@1795219200", MIDNIGHT_MS},
        {" 10:04\r\n", AT(10, 4, 0)},
        {"9:04:05", AT(9, 4, 5)},
        {"9:04-01:00", AT(10, 4, 0)},
        {"2026-11-21", MIDNIGHT_MS},
        {"2026-11-21 10:04", AT(10, 4, 0)},
        {"2026-11-21 10:04 utc", AT(10, 4, 0)},
        {"2026-11-21 07:04:05.5-03", AT(10, 4, 5) + 500},
        {"2026-11-21T10:04:05,123Z", AT(10, 4, 5) + 123},
        {"2026-11-21T12:04:05.123456789+02:00", AT(10, 4, 5) + 123},
        {"20261121T100405Z", AT(10, 4, 5)},
    };

    enter_zone("UTC0");
    for (size_t i = 0; i < COUNT(cases); i++) {
        cr_assert_eq(parse(cases[i].text, AT(12, 0, 0)), cases[i].ms, "%s", cases[i].text);
    }
}

Test(time_text, invalid_times)
{
    static const char *const cases[] = {"",
                                        "10",
                                        "m",
                                        "10x",
                                        "24:00",
                                        "10:60",
                                        "10:045",
                                        "2026-02-30",
                                        "2026-00-10",
                                        "1969-01-01",
                                        "26-11-21",
                                        "2026-11-21T",
                                        "2026-11-2110:04",
                                        "10:04+2",
                                        "10:04+013",
                                        "10:04+01:",
                                        "10:04 GMT+1",
                                        "11/21/2026 10:04Z",
                                        "1795219200000",
                                        "20260230T100405Z",
                                        "Sat Nov 21",
                                        "Sat Nov 21 10:04:05 UTC",
                                        "Fri Nov 21 10:04:05 UTC 2026",
                                        "13:04 PM UTC"};

    enter_zone("UTC0");
    for (size_t i = 0; i < COUNT(cases); i++) {
        assert_rejected(cases[i], "must be an age");
    }
}

Test(time_text, a_text_with_several_meanings_is_rejected)
{
    enter_zone(BERLIN);
    assert_rejected("10:04", "local time or UTC");
    assert_rejected("2026-11-21", "local time or UTC");
    assert_rejected("Sat Nov 21 10:04:05 2026", "local time or UTC");
    assert_rejected("Sat Nov 21 10:04:05 IST 2026", "not in");
    assert_rejected("12:01Z", "add the date");
    cr_assert_eq(parse("2026-10-25 02:30 CET", 0) - parse("2026-10-25 02:30 CEST", 0), 3600000);
}

Test(time_text, what_other_programs_print_is_read_back)
{
    static const char *const zones[] = {
        "UTC0",   BERLIN,          "EST5EDT,M3.2.0,M11.1.0",  "IST-5:30",
        "<-03>3", "<+1245>-12:45", "GMT0BST,M3.5.0/1,M10.5.0"};
    static const char *const formats[] = {"%a %b %e %T %Z %Y",
                                          "%a %b %e %I:%M:%S %p %Z %Y",
                                          "%a %d %b %Y %I:%M:%S %p %Z",
                                          "%a %e %b %T %Z %Y",
                                          "%a, %d %b %Y %T %z",
                                          "%FT%T%z",
                                          "%F %T %z",
                                          "%F %T %Z",
                                          "%s",
                                          "%T%z",
                                          "%T %Z"};
    uint64_t random = test_seed("time_text");

    for (size_t i = 0; i < 20000; i++) {
        const time_t time_s = (time_t)(1000000000 + test_random_below(&random, 3000000000));
        const uint64_t now_ms = ((uint64_t)time_s + test_random_below(&random, 12 * 3600)) * 1000;
        char text[MS_TIME_TEXT_BYTES_MAX];
        struct tm local;

        enter_zone(zones[i % COUNT(zones)]);
#pragma GCC diagnostic ignored "-Wformat-nonliteral"
        (void)strftime(text, sizeof(text), formats[i % COUNT(formats)],
                       localtime_r(&time_s, &local));
        cr_assert_eq(parse(text, now_ms), (uint64_t)time_s * 1000, "%s", text);
    }
}
