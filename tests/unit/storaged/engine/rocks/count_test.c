/*
 * Tests that counts that use the count index equal the counts of a full scan.
 */
#include "common/read/incremental_scan.h"
#include "common/read/range.h"
#include "storaged/engine/rocks/private.h"
#include "storaged/engine/source.h"
#include "tests/unit/storaged/engine_fixture.h"
#include "tests/unit/storaged/engine_kinds.h"

#define KEY_COUNT 20000
#define KEY_BYTES 4

static char dir[256];
static struct engine *engine;
static struct fixture_random numbers;
static bool exists[KEY_COUNT];

static const struct rocks_count_index *counts(void)
{
    return &((const struct rocks_engine *)engine)->counts;
}

/* The keys contain zero bytes, which the engine must escape. */
static void key_of(size_t number, uint8_t key[KEY_BYTES])
{
    key[0] = 'k';
    key[1] = 0;
    key[2] = (uint8_t)(number >> 8);
    key[3] = (uint8_t)number;
}

/* Commits one revision that puts or deletes most of the keys in [first, first + count). */
static void change_keys(size_t first, size_t count, bool tombstone)
{
    const struct engine_batch_size size = {.operations = count, .bytes = count * KEY_BYTES};
    struct ms_store_meta meta;

    engine_meta(engine, &meta);
    meta.revision++;
    meta.applied++;
    MUST(engine_begin(engine, &size, err));
    for (size_t i = first; i < first + count && i < KEY_COUNT; i++) {
        uint8_t key[KEY_BYTES];
        const struct engine_change change = {.kv = {.key = key,
                                                    .key_bytes = KEY_BYTES,
                                                    .mod_revision = meta.revision,
                                                    .create_revision = meta.revision,
                                                    .version = 1},
                                             .sub = (uint32_t)i,
                                             .tombstone = tombstone};

        if (fixture_below(&numbers, 4) > 0 && (exists[i] || !tombstone)) {
            key_of(i, key);
            MUST(engine_change(engine, &change, err));
            meta.keys += (uint64_t)!tombstone - exists[i];
            exists[i] = !tombstone;
        }
    }
    MUST(engine_commit(engine, &meta, err));
}

static void maintain(size_t steps)
{
    bool more = true;

    MUST(engine_tick(engine, err));
    for (size_t i = 0; more && i < steps; i++) {
        MUST(engine_compact_step(engine, 1, &more, err));
    }
}

static bool count_key(void *ctx, const struct ms_kv *kv)
{
    (void)kv;
    ++*(uint64_t *)ctx;
    return true;
}

/* Runs a count_only read in small steps, as storaged does. */
static uint64_t count_in_steps(const struct ms_scan *scan)
{
    static struct ms_incremental_scan steps;
    const struct ms_op op = {.kind = MS_OP_RANGE,
                             .flags = MS_OP_COUNT_ONLY,
                             .range = {scan->from, scan->from_bytes, scan->to, scan->to_bytes},
                             .get = {.revision = scan->revision}};
    const struct ms_range_options options = {0};
    struct ms_range_reader *reader = ms_range_reader_create(&op, &options);
    struct engine_source source = {.engine = engine};
    const struct ms_kv_reader inner = engine_source(&source);
    struct ms_range_summary summary;
    int rc;

    ms_incremental_scan_init(&steps);
    do {
        struct ms_kv_reader step;

        cr_assert_eq(ms_incremental_scan_begin(&steps, &inner, 300 * MS_KEY_COST_BYTES, &step),
                     MS_OK);
        rc = ms_range_reader_run(reader, &step, &summary);
    } while (rc == MS_EAGAIN);
    cr_assert_eq(rc, MS_OK);
    ms_range_reader_destroy(reader);
    return summary.count;
}

/* Counts a random range in three ways. Returns the number of keys that the index accounted for. */
static uint64_t compare_counts(void)
{
    uint8_t from[KEY_BYTES];
    uint8_t to[KEY_BYTES];
    struct ms_scan scan = {
        .from = from, .from_bytes = KEY_BYTES, .to = to, .to_bytes = KEY_BYTES, .keys_only = true};
    struct ms_store_meta meta;
    uint64_t expected = 0;
    uint64_t visited = 0;
    uint64_t skipped = 0;

    engine_meta(engine, &meta);
    key_of(fixture_below(&numbers, KEY_COUNT / 2), from);
    key_of(KEY_COUNT / 2 + fixture_below(&numbers, KEY_COUNT / 2 + 100), to);
    if (fixture_below(&numbers, 3) == 0) {
        /* End the range exactly where a bucket starts. */
        const struct rocks_count_bucket *bucket =
            counts()->buckets[rocks_count_index_find(counts(), to, KEY_BYTES)];

        memcpy(to, bucket->start, bucket->start_bytes);
    }
    scan.revision =
        fixture_below(&numbers, 3) == 0 ? 0 : meta.revision - fixture_below(&numbers, 3);
    MUST(engine_range(engine, &scan, count_key, &expected, err));
    cr_assert_eq(count_in_steps(&scan), expected);
    scan.skipped_keys = &skipped;
    MUST(engine_range(engine, &scan, count_key, &visited, err));
    cr_assert_eq(visited + skipped, expected);
    return skipped;
}

static void set_up(void)
{
    numbers = fixture_random_init("rocks_count");
    fixture_make_dir(dir);
    MUST(rocks_kind.create(dir, &engine, err));
    change_keys(0, KEY_COUNT, false);
}

static void tear_down(void)
{
    engine_close(engine);
    fixture_remove_dir(dir);
}

TestSuite(rocks_count, .init = set_up, .fini = tear_down);

Test(rocks_count, counts_are_exact_amid_changes_and_restarts)
{
    uint64_t skipped = 0;

    for (size_t round = 1; round <= 60; round++) {
        change_keys(fixture_below(&numbers, KEY_COUNT), fixture_below(&numbers, 3000),
                    fixture_below(&numbers, 3) == 0);
        maintain(4);
        skipped += compare_counts();
        if (round % 25 == 0) {
            engine_close(engine);
            MUST(rocks_kind.open(dir, &engine, err));
        }
    }
    cr_assert_gt(skipped, KEY_COUNT);
}

Test(rocks_count, a_count_scans_only_the_ends_of_its_range)
{
    uint64_t visited = 0;
    uint64_t skipped = 0;
    const struct ms_scan scan = {.keys_only = true, .skipped_keys = &skipped};
    struct ms_store_meta meta;

    maintain(SIZE_MAX);
    MUST(engine_range(engine, &scan, count_key, &visited, err));
    engine_meta(engine, &meta);
    cr_assert_eq(visited + skipped, meta.keys);
    cr_assert_leq(visited, 4 * ROCKS_COUNT_BUCKET_KEYS);
}

/* Changes the engine in the middle of a view's scan, as the main thread can. */
static bool count_amid_changes(void *ctx, const struct ms_kv *kv)
{
    if (*(uint64_t *)ctx % 2000 == 0) {
        change_keys(fixture_below(&numbers, KEY_COUNT), 1500, fixture_below(&numbers, 2) == 0);
        maintain(8);
    }
    return count_key(ctx, kv);
}

Test(rocks_count, a_view_counts_exactly_while_buckets_are_split_and_merged)
{
    for (int round = 0; round < 10; round++) {
        struct engine *view = engine_view_open(engine);
        uint64_t visited = 0;
        uint64_t skipped = 0;
        const struct ms_scan scan = {.keys_only = true, .skipped_keys = &skipped};
        struct ms_store_meta meta;

        engine_meta(engine, &meta);
        MUST(engine_range(view, &scan, count_amid_changes, &visited, err));
        cr_assert_eq(visited + skipped, meta.keys);
        engine_close(view);
    }
}

Test(rocks_count, the_index_shrinks_when_keys_are_deleted)
{
    maintain(SIZE_MAX);
    cr_assert_gt(counts()->count, 10);
    for (int i = 0; i < 4; i++) {
        change_keys(0, KEY_COUNT, true);
    }
    maintain(SIZE_MAX);
    cr_assert_eq(counts()->count, 1);
}
