/*
 * Tests the formulas that the disk policies of both engines use.
 */
#include "tests/unit/storaged/space/policy_fixture.h"

Test(policy, the_history_limit_follows_the_options_and_the_engine)
{
    static const struct {
        uint64_t history, option_bytes, engine_bytes, expected;
    } cases[] = {
        {0, MIB(5), MIB(400), UINT64_MAX},
        {1, MIB(500), MIB(400), MIB(500)},
        {1, 0, MIB(400), MIB(100)},
        {1, 0, MIB(2), SPACE_HISTORY_BYTES_MIN},
        {1, 0, MIB(100000), SPACE_HISTORY_BYTES},
    };

    for (size_t i = 0; i < COUNT(cases); i++) {
        const struct ms_config config = {.history = cases[i].history,
                                         .history_max_bytes = cases[i].option_bytes};
        const struct space_input input = {.config = &config,
                                          .engine.limit_bytes = cases[i].engine_bytes};

        cr_expect_eq(space_history_bytes_max(&input), cases[i].expected, "case %zu", i);
    }
}

Test(policy, a_standby_may_keep_more_history_than_its_source)
{
    const struct ms_config config = {.history = 1, .history_max_bytes = MIB(100)};
    const struct space_input input = {.config = &config, .is_standby = true};

    cr_expect_eq(space_history_bytes_max(&input), MIB(150));
}

Test(policy, the_history_shrinks_when_space_is_low)
{
    /* The engine is nearly full above 700 MiB, and has 50 of at most 200 MiB of history. */
    static const struct {
        const char *name;
        uint64_t used, disk, dead, compact_revision, expected;
    } cases[] = {
        {"enough space", MIB(700), UINT64_MAX, 0, 0, MIB(200)},
        {"small disk", MIB(700), MIB(30), 0, 0, MIB(30)},
        {"nearly full", MIB(710), UINT64_MAX, 0, 0, MIB(40)},
        {"partly dead", MIB(710), UINT64_MAX, MIB(4), 0, MIB(44)},
        {"all dead", MIB(710), UINT64_MAX, MIB(10), 0, MIB(200)},
        {"still removing history", MIB(710), UINT64_MAX, 0, 1, MIB(200)},
        {"full", MIB(800), UINT64_MAX, 0, 0, SPACE_HISTORY_BYTES_MIN},
    };

    for (size_t i = 0; i < COUNT(cases); i++) {
        const struct space_input *input = with_defaults(
            (struct space_input){.engine = {.used_bytes = cases[i].used, .limit_bytes = MIB(800)},
                                 .history_bytes = MIB(50),
                                 .compact_revision = cases[i].compact_revision});

        cr_expect_eq(space_history_bytes_available(input, cases[i].disk, cases[i].dead),
                     cases[i].expected, "%s", cases[i].name);
    }
}
