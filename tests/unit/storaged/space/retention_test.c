/*
 * Tests the rules for automatic history compaction, with a simulated clock.
 */
#include "storaged/space/retention.h"

#include <criterion/criterion.h>
#include <sys/param.h>

#include "tests/support/seed.h"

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
                                     .engine_limit_bytes = 100000 * MIB,
                                     .disk_bytes = UINT64_MAX,
                                     .is_leader = true};
}

TestSuite(retention, .init = begin);

static void overwrite(uint64_t count, uint64_t bytes)
{
    for (uint64_t i = 0; i < count; i++) {
        history_size_add(&size, ++input.revision, bytes);
        input.engine_bytes += bytes;
    }
}

static void create(uint64_t bytes)
{
    input.revision++;
    input.live_bytes += bytes;
    input.engine_bytes += bytes;
    input.peak_live_bytes = MAX(input.peak_live_bytes, input.live_bytes);
}

static void erase(uint64_t bytes)
{
    history_size_add(&size, ++input.revision, bytes);
    input.live_bytes -= bytes;
}

static void compact(uint64_t revision)
{
    history_size_drop(&size, revision);
    input.compact_revision = revision;
    input.engine_bytes = input.live_bytes + size.bytes;
}

static struct retention_decision decide_after(uint64_t elapsed_ms)
{
    struct retention_decision decision;

    input.now = ms_clock_add_ms(input.now, elapsed_ms);
    decision = retention_decide(&retention, &input);
    input.peak_live_bytes = input.live_bytes;
    return decision;
}

Test(retention, revisions_that_an_import_has_skipped_do_not_count)
{
    overwrite(99, 1);
    input.revision += 1000000;
    input.skipped_revisions = 1000000;
    (void)decide_after(0);
    cr_assert_eq(decide_after(PERIOD_MS).revision, 90);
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
    input.is_standby = true;
    (void)decide_after(0);
    create(60 * MIB);
    overwrite(35, MIB);
    cr_assert_eq(decide_after(2 * PERIOD_MS).revision, 0);
    config.quota_bytes = 100 * MIB;
    cr_assert_eq(decide_after(0).revision, input.revision - 30);
    cr_assert_eq(decide_after(0).space, RETENTION_QUOTA);
    input.is_standby = false;
    cr_assert_eq(decide_after(0).revision, 0);
    cr_assert_eq(retention_spare_bytes(&input, 0), UINT64_MAX);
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
    input.disk_bytes = 0;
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

Test(retention, a_reader_cannot_use_up_the_quota)
{
    config.history_max_bytes = INT64_MAX;
    config.quota_bytes = 100 * MIB;
    input.hold = 2;
    (void)decide_after(0);
    overwrite(68, MIB);
    (void)decide_after(PERIOD_MS);
    cr_assert_eq(decide_after(PERIOD_MS).revision, 0);
    cr_assert_eq(retention_spare_bytes(&input, 0), 0);
    overwrite(10, MIB);
    cr_assert_geq(decide_after(0).revision, 11);
    cr_assert_leq(decide_after(0).revision, 13); /* The sizes are kept in buckets. */
    cr_assert_not(decide_after(0).is_forced);
    config.history_retention_ms = 2 * PERIOD_MS;
    cr_assert_eq(decide_after(0).revision, 0, "what has not expired stays, as in etcd");
}

Test(retention, the_option_overtakes_a_reader_only_as_far_as_necessary)
{
    config.history_max_bytes = 40 * MIB;
    overwrite(40, MIB);
    cr_assert_eq(decide_after(0).revision, 0);
    overwrite(4, MIB);
    input.hold = 2;
    input.is_leader = false;
    cr_assert_eq(decide_after(0).revision, 5);
    cr_assert(decide_after(0).is_forced);
    input.is_standby = true;
    cr_assert_eq(decide_after(0).limit_bytes, 60 * MIB);
}

Test(retention, the_default_limit_spares_deleted_data_and_readers)
{
    create(3000 * MIB);
    (void)decide_after(0);
    erase(3000 * MIB);
    cr_assert_eq(decide_after(PERIOD_MS / 2).revision, 0);
    retention.count = 0;
    cr_assert_eq(decide_after(0).revision, 0, "a restart must not end the chance to undo");
    input.hold = 2;
    create(3000 * MIB);
    cr_assert_eq(decide_after(0).revision, 0);
    input.hold = UINT64_MAX;
    cr_assert_eq(decide_after(0).revision, 3);
}

Test(retention, a_full_store_is_compacted_only_if_that_frees_something)
{
    create(4 * MIB);
    input.engine_limit_bytes = 3 * MIB;
    input.is_full = true;
    overwrite(1, RETENTION_FULL_FLOOR_BYTES);
    cr_assert_eq(decide_after(0).revision, 0);
    overwrite(1, 1);
    cr_assert_eq(decide_after(0).revision, input.revision);
    input.is_leader = false;
    cr_assert_eq(decide_after(0).revision, 0);
    overwrite(1, RETENTION_FLOOR_BYTES);
    cr_assert_eq(decide_after(0).revision, input.revision);
    config.history = 0;
    cr_assert_eq(decide_after(PERIOD_MS).revision, 0);
}

/* ---- properties, for a store whose engine or quota has `capacity` bytes ---- */

static uint64_t capacity;

static uint64_t free_bytes(void)
{
    return capacity - MIN(capacity, input.engine_bytes);
}

/* Decides, checks the decision and carries it out. Returns true if it compacted. */
static bool settle(uint64_t elapsed_ms)
{
    const struct retention_decision decision = decide_after(elapsed_ms);
    const uint64_t reserve = MAX(capacity / 8, RETENTION_RESERVE_BYTES);
    const uint64_t before = size.bytes;
    struct history_size less = size;

    if (decision.revision == 0) {
        cr_assert(input.engine_bytes <= capacity || size.bytes <= RETENTION_FLOOR_BYTES,
                  "the history has filled the store");
        return false;
    }
    cr_assert(decision.is_forced);
    cr_assert_lt(free_bytes(), MIN(reserve, before), "space was not short");
    history_size_drop(&less, decision.revision - 1);
    cr_assert_gt(less.bytes, decision.limit_bytes, "a smaller compaction was enough");
    compact(decision.revision);
    cr_assert_lt(size.bytes, before, "the compaction freed nothing");
    cr_assert_leq(size.bytes, decision.limit_bytes);
    return true;
}

/* Puts as much as retention_spare_bytes() promises for a random revision, which must survive. */
static void use_spare(uint64_t *seed)
{
    const size_t buckets = test_random_below(seed, size.count + 1);
    const uint64_t held = buckets > 0 ? size.buckets[buckets - 1].revision : input.compact_revision;
    uint64_t older_bytes = 0;
    uint64_t spare;

    for (size_t i = 0; i < buckets; i++) {
        older_bytes += size.buckets[i].bytes;
    }
    spare = retention_spare_bytes(&input, older_bytes);
    if (test_random_below(seed, 2) == 0) {
        create(spare);
    } else {
        overwrite(1, spare);
    }
    (void)settle(1);
    cr_assert(spare == 0 || input.compact_revision <= held, "what was said to fit did not");
}

Test(retention, random_writes_are_compacted_only_when_and_as_far_as_space_requires)
{
    uint64_t seed = test_seed("retention");
    size_t compactions = 0;

    for (int round = 0; round < 300; round++) {
        begin();
        size = (struct history_size){0};
        retention.count = 0;
        capacity = (4 * MIB) << test_random_below(&seed, 9);
        *(round % 2 == 0 ? &input.engine_limit_bytes : &config.quota_bytes) = capacity;
        input.is_leader = round % 3 == 0;
        (void)settle(0);
        for (int step = 0; step < 200; step++) {
            const uint64_t bytes = 1 + test_random_below(&seed, capacity >> (2 + step % 7));

            switch (test_random_below(&seed, 8)) {
            case 0:
                create(MIN(bytes, capacity - input.live_bytes));
                break;
            case 1:
                erase(test_random_below(&seed, input.live_bytes + 1));
                break;
            case 2:
                use_spare(&seed);
                break;
            default:
                overwrite(1, bytes);
            }
            compactions += settle(test_random_below(&seed, 4000));
        }
    }
    cr_assert_gt(compactions, 1000);
}

Test(retention, deleting_any_part_of_a_store_that_is_not_full_compacts_nothing)
{
    uint64_t seed = test_seed("retention");

    for (int round = 0; round < 1000; round++) {
        begin();
        size = (struct history_size){0};
        retention.count = 0;
        capacity = (4 * MIB) << test_random_below(&seed, 12);
        *(round % 2 == 0 ? &input.engine_limit_bytes : &config.quota_bytes) = capacity;
        (void)settle(0);
        create(test_random_below(&seed, capacity + 1));
        for (int step = 0; step < 10; step++) {
            erase(test_random_below(&seed, input.live_bytes + 1));
            cr_assert_not(settle(test_random_below(&seed, PERIOD_MS / 10)));
        }
    }
}
