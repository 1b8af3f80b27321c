/*
 * Tests the rules for automatic history compaction, with a simulated clock.
 */
#include "storaged/space/retention.h"

#include <criterion/criterion.h>

#define PERIOD_MS 900000
#define MIB       (UINT64_C(1) << 20)

static struct ms_config config;
static struct history_size size;
static struct retention retention;
static struct retention_input input;

static void begin(void)
{
    config = (struct ms_config){.history = 10, .history_retention_ms = PERIOD_MS};
    input = (struct retention_input){.config = &config,
                                     .size = &size,
                                     .now = {.ns = 1},
                                     .revision = 1,
                                     .hold = UINT64_MAX,
                                     .bytes_max = 40 * MIB,
                                     .is_leader = true};
}

TestSuite(retention, .init = begin);

static void overwrite(uint64_t count, uint64_t bytes)
{
    for (uint64_t i = 0; i < count; i++) {
        history_size_add(&size, ++input.revision, bytes);
    }
}

static struct retention_decision decide_after(uint64_t elapsed_ms)
{
    input.now = ms_clock_add_ms(input.now, elapsed_ms);
    return retention_decide(&retention, &input);
}

Test(retention, history_stays_for_the_period_and_the_count)
{
    overwrite(99, 1);
    cr_assert_eq(decide_after(0).revision, 0);
    cr_assert_eq(decide_after(PERIOD_MS - 1).revision, 0);
    cr_assert_eq(decide_after(1).revision, 90);
    overwrite(100, 1);
    cr_assert_eq(decide_after(1).revision, 100);
    cr_assert_not(decide_after(0).is_forced);
    input.is_leader = false;
    cr_assert_eq(decide_after(0).revision, 0);
}

Test(retention, a_standby_keeps_expired_history_until_it_is_promoted)
{
    overwrite(30, 1);
    input.is_standby = true;
    cr_assert_eq(decide_after(0).revision, 0);
    cr_assert_eq(decide_after(2 * PERIOD_MS).revision, 0);
    input.is_standby = false;
    cr_assert_eq(decide_after(0).revision, input.revision - config.history);
}

Test(retention, a_standby_makes_space_even_if_compaction_is_off)
{
    config.history = 0;
    overwrite(30, MIB);
    input.is_standby = true;
    cr_assert_eq(decide_after(0).revision, 0);
    cr_assert_eq(decide_after(2 * PERIOD_MS).revision, 0);
    input.bytes_max = retention_standby_bytes_max(100 * MIB, 60 * MIB);
    cr_assert_eq(decide_after(0).revision, input.revision - 15);
    input.is_full = true;
    cr_assert_eq(decide_after(0).revision, input.revision);
    input.is_standby = false;
    cr_assert_eq(decide_after(0).revision, 0);
    cr_assert_eq(retention_standby_bytes_max(MIB, 2 * MIB), HISTORY_SIZE_BUCKET_BYTES);
    cr_assert_eq(retention_standby_bytes_max(0, MIB), UINT64_MAX);
}

Test(retention, steady_writes_keep_little_more_than_the_period)
{
    const uint64_t period_s = PERIOD_MS / 1000;

    for (uint64_t second = 0; second < 4 * period_s; second++) {
        uint64_t revision;

        overwrite(1, 1);
        revision = decide_after(1000).revision;
        if (revision != 0) {
            cr_assert_geq(input.revision - revision, period_s);
            input.compact_revision = revision;
        }
        cr_assert_leq(input.revision - input.compact_revision, period_s + period_s / 50);
    }
}

Test(retention, with_a_count_of_one_only_the_period_matters)
{
    config.history = 1;
    input.compact_revision = 2;
    overwrite(2, 1);
    cr_assert_eq(decide_after(0).revision, 0);
    cr_assert_eq(decide_after(PERIOD_MS).revision, 3);
    input.compact_revision = 3;
    cr_assert_eq(decide_after(PERIOD_MS).revision, 0);
}

Test(retention, with_the_largest_count_only_a_lack_of_space_compacts)
{
    config.history = INT64_MAX;
    overwrite(40, MIB);
    (void)decide_after(0);
    cr_assert_eq(decide_after(100 * PERIOD_MS).revision, 0);
    input.is_full = true;
    cr_assert_eq(decide_after(0).revision, 41);
}

Test(retention, a_longer_period_applies_at_once)
{
    overwrite(99, 1);
    (void)decide_after(0);
    cr_assert_eq(decide_after(PERIOD_MS).revision, 90);
    config.history_retention_ms = 2 * PERIOD_MS;
    cr_assert_eq(decide_after(0).revision, 0);
}

Test(retention, a_reader_holds_expired_history)
{
    overwrite(99, 1);
    (void)decide_after(0);
    input.hold = 50;
    cr_assert_eq(decide_after(PERIOD_MS).revision, 50);
}

Test(retention, the_size_limit_overtakes_a_reader_only_as_far_as_necessary)
{
    overwrite(40, MIB);
    cr_assert_eq(decide_after(0).revision, 0);
    overwrite(4, MIB);
    cr_assert_eq(decide_after(0).revision, 15, "three quarters of the limit must remain");
    cr_assert(decide_after(0).is_forced);
    input.hold = 8;
    cr_assert_eq(decide_after(0).revision, 8);
    input.hold = 2;
    input.is_leader = false;
    cr_assert_eq(decide_after(0).revision, 5);
}

Test(retention, a_full_node_compacts_everything_unless_compaction_is_disabled)
{
    overwrite(9, 1);
    input.is_full = true;
    input.hold = 2;
    cr_assert_eq(decide_after(0).revision, 10);
    input.is_leader = false;
    cr_assert_eq(decide_after(0).revision, 0, "a follower would gain nothing");
    overwrite(1, RETENTION_FOLLOWER_BYTES_MIN);
    cr_assert_eq(decide_after(0).revision, 11);
    config.history = 0;
    cr_assert_eq(decide_after(PERIOD_MS).revision, 0);
}
