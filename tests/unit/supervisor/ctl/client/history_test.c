/*
 * Tests how a time selects a revision.
 */
#include "supervisor/ctl/client/history.h"

#include <criterion/criterion.h>

Test(client_times, a_time_selects_one_revision_or_is_rejected)
{
    /* Revision 6 has no time, and the clock went back before revision 9. */
    struct v3_time_span spans[] = {{.first_revision = 2, .last_revision = 3, .time_s = 1},
                                   {.first_revision = 4, .last_revision = 5, .time_s = 3},
                                   {.first_revision = 7, .last_revision = 7, .time_s = 4},
                                   {.first_revision = 8, .last_revision = 8, .time_s = 6},
                                   {.first_revision = 9, .last_revision = 11, .time_s = 5}};
    struct v3_times_response page = {.spans = {spans, sizeof(spans) / sizeof(spans[0])}};
    static const int expected[] = {1, 1, 3, 3, MS_ECOMPACTED, 7, MS_ERANGE, 10};

    for (size_t time_s = 0; time_s < sizeof(expected) / sizeof(expected[0]); time_s++) {
        struct client_times times = {.page.fields = &page, .is_at_end = true};
        uint64_t revision = 0;
        const int rc = client_times_find(&times, time_s, 10, &revision, NULL);

        cr_assert_eq(rc == MS_OK ? (int)revision : rc, expected[time_s], "time %zu", time_s);
    }
}
