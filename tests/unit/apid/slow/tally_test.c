/*
 * Tests for the tally of slow requests.
 */
#include <criterion/criterion.h>
#include <stdio.h>

#include "apid/slow/tally.h"

static struct tally tally;

Test(tally, password_checks_and_distance_do_not_count)
{
    const uint64_t ms = MS_CLOCK_NS_PER_MS;

    for (enum store_stage stage = 0; stage < STORE_STAGE_COUNT; stage++) {
        const bool counts = stage != STORE_STAGE_AUTH && stage != STORE_STAGE_LEADER;
        const bool travels = stage == STORE_STAGE_REPLICATION || stage == STORE_STAGE_READ_INDEX;
        struct store_trace trace = {.stage = stage};

        trace.ns[stage] = 700 * ms;
        cr_expect_eq(tally_add(&tally, &trace, 500 * ms, 0), counts ? 700 : 0);
        cr_expect_eq(tally_add(&tally, &trace, 500 * ms, 600 * ms), counts && !travels ? 700 : 0);
    }
}

Test(tally, only_a_name_with_most_of_the_recent_time_is_reported)
{
    /* Each key is the stem and a number. */
    static const struct {
        const char *stem;
        const char *prefix;
    } cases[] = {{"/a/b/c/", "/a/b/"}, {"/a/", "/a/"}, {"a/", "a/"}, {"/b\n/", "/b"}, {"", ""}};
    struct ms_instant now = {0};
    char key[32];

    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        for (int number = 0; number < 150; number++) {
            now = ms_clock_add_ms(now, 100);
            (void)snprintf(key, sizeof(key), "%s%d", cases[i].stem, number);
            tally_attribute(&tally, "heavy", ms_bytes_of_text(key), 3000, now);
            tally_attribute(&tally, "light", ms_bytes_of_text("/other/"), 500, now);
        }
        cr_expect_str_eq(tally.totals.source.client, "heavy");
        cr_expect_str_eq(tally.totals.source.prefix, cases[i].prefix, "case %zu", i);
    }
}
