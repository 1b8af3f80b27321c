/*
 * Tests that reads stop paying for compacted keys, by counting the tombstones that they step over.
 */
#include "storaged/engine/rocks/private.h"
#include "tests/support/timeouts.h"
#include "tests/unit/storaged/engine_fixture.h"
#include "tests/unit/storaged/engine_kinds.h"

#define ROWS 3000

static char dir[256];
static struct engine *engine;
static struct ms_store_meta meta;

static void set_up(void)
{
    struct rocks_engine_options options;

    fixture_make_dir(dir);
    rocks_engine_defaults(dir, &options);
    options.reserve_bytes = 0;
    MUST(rocks_engine_create(&options, &engine, err));
    engine_meta(engine, &meta);
}

static void tear_down(void)
{
    engine_close(engine);
    fixture_remove_dir(dir);
}

TestSuite(rocks_tombstones, .init = set_up, .fini = tear_down);

static void begin_revision(void)
{
    MUST(engine_begin(engine, &(struct engine_batch_size){.operations = 2}, err));
    meta.revision++;
    meta.applied++;
}

/* Writes and deletes `rows` keys and records, of which key_count are distinct, and compacts them.
 */
static void churn(unsigned rows, unsigned key_count)
{
    bool more = true;

    for (unsigned i = 0; i < 2 * rows; i++) {
        uint8_t name[16];
        const size_t bytes = (size_t)snprintf((char *)name, sizeof(name), "q%u", i / 2 % key_count);
        struct engine_change change = {.kv = {.key = name, .key_bytes = bytes, .value = name},
                                       .tombstone = i % 2 == 1};

        begin_revision();
        change.kv.mod_revision = meta.revision;
        change.kv.create_revision = change.tombstone ? 0 : meta.revision;
        change.kv.version = !change.tombstone;
        meta.keys = !change.tombstone;
        MUST(engine_change(engine, &change, err));
        MUST(change.tombstone ? engine_record_remove(engine, name, bytes, err)
                              : engine_record_put(engine, name, bytes, name, bytes, err));
        MUST(engine_commit(engine, &meta, err));
    }
    begin_revision();
    meta.compact_revision = meta.revision;
    MUST(engine_commit(engine, &meta, err));
    while (more) {
        MUST(engine_compact_step(engine, 4096, &more, err));
    }
}

static bool on_key(void *ctx, const struct ms_kv *kv)
{
    (void)ctx;
    cr_assert_fail("key %.*s was deleted", (int)kv->key_bytes, (const char *)kv->key);
    return false;
}

static int on_record(void *ctx, const uint8_t *name, size_t name_bytes, const uint8_t *value,
                     size_t value_bytes, struct ms_err *err)
{
    (void)ctx;
    (void)value;
    (void)value_bytes;
    return ms_err_set(err, MS_EEXIST, 0, "%.*s was deleted", (int)name_bytes, (const char *)name);
}

static void read_keys(void)
{
    const struct ms_scan range = {
        .from = (const uint8_t *)"q", .from_bytes = 1, .to = (const uint8_t *)"r", .to_bytes = 1};

    MUST(engine_range(engine, &range, on_key, NULL, err));
}

static void read_records(void)
{
    MUST(engine_records_with_prefix(engine, (const uint8_t *)"q", 1, on_record, NULL, err));
}

static void read_one_key(void)
{
    struct ms_kv kv;

    rocks_key_cache_clear(&((struct rocks_engine *)engine)->key_cache);
    cr_assert_eq(engine_get(engine, (const uint8_t *)"q0", 2, 0, &kv, NULL), MS_ENOENT);
}

static uint64_t steps_of(void (*run)(void))
{
    const struct rocks *db = ((struct rocks_engine *)engine)->db;
    const uint64_t before = rocks_tombstone_steps(db);

    run();
    return rocks_tombstone_steps(db) - before;
}

static void tick(struct ms_instant started)
{
    cr_assert_lt(ms_clock_elapsed_ms(started, ms_clock_now()), TEST_TIMEOUT_MS);
    (void)usleep(2000);
    MUST(engine_tick(engine, err));
}

static void read_beside_writes(void (*run)(void))
{
    const struct ms_instant started = ms_clock_now();

    cr_assert_geq(steps_of(run), ROWS);
    while (steps_of(run) > 0) {
        begin_revision();
        MUST(engine_commit(engine, &meta, err));
        tick(started);
    }
}

Test(rocks_tombstones, a_busy_store_purges_the_keys_that_are_read)
{
    churn(ROWS, ROWS);
    read_beside_writes(read_keys);
}

Test(rocks_tombstones, a_busy_store_purges_the_records_that_are_read)
{
    churn(ROWS, ROWS);
    read_beside_writes(read_records);
}

Test(rocks_tombstones, a_busy_store_purges_the_versions_of_an_absent_key)
{
    churn(ROWS, 1);
    read_beside_writes(read_one_key);
}

Test(rocks_tombstones, a_large_compaction_is_purged_without_a_tick_or_a_read)
{
    const struct rocks_engine *rocks = (struct rocks_engine *)engine;
    struct ms_instant started;

    churn(ROCKS_TOMBSTONE_STEPS, ROWS);
    cr_assert(rocks->compacting);
    started = ms_clock_now();
    while (rocks->compacting) {
        tick(started);
    }
    cr_assert_eq(steps_of(read_keys), 0);
}

Test(rocks_tombstones, a_quiet_store_purges_before_anything_is_read)
{
    const struct rocks_engine *rocks = (struct rocks_engine *)engine;
    struct ms_instant started;

    churn(ROWS, ROWS);
    started = ms_clock_now();
    while (rocks->tombstones.deleted[ROCKS_LAYOUT_RECORDS] > 0 || rocks->compacting) {
        tick(started);
    }
    cr_assert_eq(steps_of(read_keys), 0);
    cr_assert_eq(steps_of(read_records), 0);
}

Test(rocks_tombstones, purges_wait_for_a_reason_and_leave_pauses)
{
    static struct rocks_tombstones policy = {.mutex = PTHREAD_MUTEX_INITIALIZER};
    const struct rocks_range range = {.first = ms_bytes_of_text("a"),
                                      .last = ms_bytes_of_text("b")};
    struct rocks_tombstone_facts facts = {.now.ns = 1, .meta.keys = 1000000, .may_compact = true};
    struct rocks_range out;

    /* Tombstones cost little beside more rows, and a large store is not rewritten for a few. */
    rocks_tombstones_note(&policy, &range, 1000000, 1000000);
    policy.deleted[ROCKS_LAYOUT_VERSIONS] = 100000;
    facts.now = ms_clock_add_ms(facts.now, 60000);
    cr_assert(!rocks_tombstones_decide(&policy, &facts, &out));

    rocks_tombstones_note(&policy, &range, 1, ROCKS_TOMBSTONE_STEPS);
    facts.may_compact = false;
    cr_assert(!rocks_tombstones_decide(&policy, &facts, &out));
    facts.may_compact = true;
    cr_assert(rocks_tombstones_decide(&policy, &facts, &out));
    cr_assert(ms_bytes_equal(out.first, range.first) && ms_bytes_equal(out.last, range.last));

    facts.now = ms_clock_add_ms(facts.now, 1000);
    cr_assert(!rocks_tombstones_decide(&policy, &facts, &out));
    rocks_tombstones_note(&policy, &range, 1, ROCKS_TOMBSTONE_STEPS);
    facts.now = ms_clock_add_ms(facts.now, 7000);
    cr_assert(!rocks_tombstones_decide(&policy, &facts, &out));
    facts.now = ms_clock_add_ms(facts.now, 1000);
    cr_assert(rocks_tombstones_decide(&policy, &facts, &out));
}

/* Returns the number of purges in an hour of updates, with a compaction every ten seconds. */
static unsigned purges_under_load(uint64_t keys, uint64_t kept_seconds, uint64_t keys_per_revision)
{
    const uint64_t revisions_per_second = 1000;
    struct rocks_tombstones policy = {.mutex = PTHREAD_MUTEX_INITIALIZER};
    struct rocks_tombstone_facts facts = {
        .now.ns = 1,
        .meta = {.keys = keys, .revision = kept_seconds * revisions_per_second},
        .is_vacuumed = true,
        .may_compact = true};
    struct rocks_range out;
    unsigned purges = 0;

    for (unsigned second = 1; second <= 3600; second++) {
        facts.now = ms_clock_add_ms(facts.now, 1000);
        facts.commits++;
        facts.meta.revision += revisions_per_second;
        if (second % 10 == 0) {
            facts.meta.compact_revision += 10 * revisions_per_second;
            policy.deleted[ROCKS_LAYOUT_VERSIONS] += 10 * revisions_per_second * keys_per_revision;
        }
        purges += rocks_tombstones_decide(&policy, &facts, &out);
    }
    return purges;
}

Test(rocks_tombstones, steady_load_rewrites_no_more_than_it_deletes)
{
    cr_assert_eq(purges_under_load(1000000, 300, 1), 3);
    cr_assert_eq(purges_under_load(1000, 300, 1), 12);
    cr_assert_eq(purges_under_load(1000, 300, 100), 12);
}
