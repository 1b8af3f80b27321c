/*
 * Tests that the RocksDB engine separates large values from their keys, and converts the values
 * that were written before cluster version 3.
 */
#include <poll.h>
#include <sys/param.h>

#include "common/base/clock.h"
#include "storaged/engine/rocks/private.h"
#include "storaged/librocksdb/library.h"
#include "tests/unit/storaged/store_of_engine.h"

static struct store store;

static struct rocks_engine *rocks(void)
{
    return (struct rocks_engine *)store.engine;
}

/* Numbers of physically stored rows. */
struct rows {
    size_t large_inline;
    size_t references;
    size_t values;
};

static struct rows count_rows(void)
{
    const struct rocks_iter_options versions = {.cf = ROCKS_LAYOUT_VERSIONS};
    const struct rocks_iter_options values = {.cf = ROCKS_LAYOUT_VALUES};
    struct rocks_iter *iter = rocks_iter_create(rocks()->db, &versions);
    struct rows rows = {0};

    for (bool valid = rocks_iter_seek(iter, (const uint8_t *)"", 0); valid;
         valid = rocks_iter_next(iter)) {
        struct rocks_version version;

        MUST(rocks_engine_version(rocks(), iter, &version, err));
        if (rocks_layout_is_separated(&version.kv)) {
            rows.references++;
        } else if (version.kv.value_bytes >= ROCKS_LAYOUT_LARGE_BYTES) {
            rows.large_inline++;
        }
    }
    rocks_iter_destroy(iter);
    iter = rocks_iter_create(rocks()->db, &values);
    for (bool valid = rocks_iter_seek(iter, (const uint8_t *)"", 0); valid;
         valid = rocks_iter_next(iter)) {
        rows.values++;
    }
    rocks_iter_destroy(iter);
    cr_assert_eq(rows.values, rows.references, "%zu values for %zu references", rows.values,
                 rows.references);
    return rows;
}

/* Overwrites `count` random keys with large values, and then applies some random entries. */
static void write_keys(size_t count)
{
    static uint8_t value[16384];

    for (size_t i = 0; i < count; i++) {
        const size_t n = fixture_below(&store.random, KEYS);
        /* model_value() returns a large value for this seed. */
        const uint64_t seed = 1 + (uint64_t)61 * 7 * fixture_below(&store.random, 1000);
        struct ms_command put = {.kind = MS_COMMAND_PUT, .value = value};
        struct fixture_key key;

        fixture_key_of(n, &key);
        put.key = key.data;
        put.key_bytes = key.bytes;
        put.value_bytes = model_value(seed, value);
        cr_assert_geq(put.value_bytes, ROCKS_LAYOUT_LARGE_BYTES);
        model_put(&store.model, n, seed);
        (void)fixture_apply(store.engine, store.apply, &put);
    }
    apply_random_batch(&store, MIN(count, 64));
}

static void check_keys(void)
{
    for (size_t n = 0; n < KEYS; n++) {
        model_check_key(&store.model, store.engine, n,
                        n % 2 == 0 ? store.model.revision : random_revision(&store));
    }
    (void)history_length(store.engine);
}

static void run_all_steps(void)
{
    for (bool more = true; more;) {
        MUST(engine_compact_step(store.engine, 50, &more, err));
    }
}

/* Ticks until the conversion, including its last RocksDB compaction, has finished. */
static void finish_conversion(void)
{
    const struct ms_instant began = ms_clock_now();

    while (rocks()->conversion.stage != ROCKS_CONVERSION_DONE) {
        cr_assert_lt(ms_clock_elapsed_ms(began, ms_clock_now()), 60000);
        MUST(engine_tick(store.engine, err));
        run_all_steps();
        (void)usleep(1000);
    }
}

static void set_up(void)
{
    store_init(&store, &rocks_kind, "rocks_values");
}

static void tear_down(void)
{
    store_fini(&store);
}

TestSuite(rocks_values, .init = set_up, .fini = tear_down);

/* Release 0.2.0 must be able to use the database until the cluster version is raised. */
Test(rocks_values, older_cluster_versions_keep_the_old_format)
{
    const struct rocks_iter_options history = {.cf = ROCKS_LAYOUT_HISTORY};
    struct rocks_iter *iter;

    write_keys(300);
    compact_at(&store, store.model.revision - 100);
    MUST(engine_tick(store.engine, err));
    run_all_steps();
    cr_assert_eq(count_rows().values, 0);
    iter = rocks_iter_create(rocks()->db, &history);
    for (bool valid = rocks_iter_seek(iter, (const uint8_t *)"", 0); valid;
         valid = rocks_iter_next(iter)) {
        size_t bytes = 0;

        cr_assert_lt(rocks_iter_value(iter, &bytes)[0], 4);
    }
    rocks_iter_destroy(iter);
}

Test(rocks_values, history_compaction_removes_separated_values)
{
    fixture_store_version_3(store.engine);
    write_keys(600);
    cr_assert_geq(count_rows().values, 600);
    cr_assert_eq(count_rows().large_inline, 0);
    check_keys();
    compact_at(&store, store.model.revision);
    run_all_steps();
    cr_assert_leq(count_rows().values, KEYS);
    store_reopen(&store);
    check_keys();
}

Test(rocks_values, conversion_resumes_amid_writes_compactions_and_restarts)
{
    size_t steps = 0;

    write_keys(400);
    fixture_store_version_3(store.engine);
    while (count_rows().large_inline > 0) {
        bool more;

        cr_assert_lt(++steps, 10000);
        MUST(engine_tick(store.engine, err));
        MUST(engine_compact_step(store.engine, 40, &more, err));
        write_keys(3);
        if (steps % 7 == 0) {
            compact_at(&store, store.model.compact_revision + 60);
        }
        if (steps % 9 == 0) {
            store_reopen(&store);
            check_keys();
        }
    }
    cr_assert_gt(steps, 9, "the conversion must take several steps");
    finish_conversion();
    store_reopen(&store);
    cr_assert_eq(rocks()->conversion.stage, ROCKS_CONVERSION_DONE);
    check_keys();
    compact_at(&store, store.model.revision);
    run_all_steps();
    cr_assert_leq(count_rows().values, KEYS);
}

Test(rocks_values, conversion_waits_for_snapshots_and_for_disk_space)
{
    struct engine_snapshot *snapshot;
    struct engine_stats stats;

    write_keys(20);
    fixture_store_version_3(store.engine);
    MUST(engine_snapshot_begin(store.engine, &snapshot, err));
    MUST(engine_tick(store.engine, err));
    run_all_steps();
    engine_snapshot_end(store.engine, snapshot);
    rocks()->disk.reserve_bytes = UINT64_MAX / 2;
    MUST(engine_tick(store.engine, err));
    run_all_steps();
    cr_assert_eq(count_rows().values, 0);
    rocks()->disk.reserve_bytes = 0;
    MUST(engine_tick(store.engine, err));
    engine_stats(store.engine, &stats);
    cr_assert(stats.has_maintenance);
    finish_conversion();
    cr_assert_eq(count_rows().large_inline, 0);
    engine_stats(store.engine, &stats);
    cr_assert_not(stats.has_maintenance);
}

Test(rocks_values, an_installed_snapshot_needs_no_conversion)
{
    static struct engine_snapshot_info info;
    struct engine_snapshot *snapshot;
    struct engine_sink sink;
    struct engine *copy;
    char dir[300];

    write_keys(300);
    fixture_store_version_3(store.engine);
    write_keys(300);
    (void)snprintf(dir, sizeof(dir), "%s/copy", store.dir);
    MUST(rocks_kind.create(dir, &copy, err));
    MUST(engine_snapshot_begin(store.engine, &snapshot, err));
    engine_snapshot_info(store.engine, snapshot, &info);
    MUST(engine_install_begin(copy, &sink, err));
    MUST(engine_snapshot_export(store.engine, snapshot, &sink, err));
    MUST(engine_install_finish(copy, &info, err));
    engine_snapshot_end(store.engine, snapshot);
    store_close(&store);
    engine_close(copy);
    MUST(rocks_kind.open(dir, &store.engine, err));
    MUST(apply_create(store.engine, &store.apply, err));
    cr_assert_eq(rocks()->conversion.stage, ROCKS_CONVERSION_DONE);
    cr_assert_eq(count_rows().large_inline, 0);
    check_keys();
    compact_at(&store, store.model.revision);
    run_all_steps();
    cr_assert_leq(count_rows().values, KEYS);
}

static bool add_lengths(void *ctx, const struct ms_kv *kv)
{
    *(size_t *)ctx += 1 + kv->value_bytes;
    return true;
}

/* With the values deleted, a scan can succeed only if it does not read them. */
Test(rocks_values, only_reads_of_values_notice_that_they_are_missing)
{
    const struct ms_scan scans[] = {{.revision = 0}, {.without_values = true}, {.keys_only = true}};
    const uint8_t low[1] = {0};
    const uint8_t high[1] = {UINT8_MAX};
    struct engine_snapshot *snapshot;
    struct tally tally = {0};
    const struct engine_sink sink = {
        .record = tally_record, .key = tally_key, .change = tally_change, .ctx = &tally};
    struct ms_store_meta meta;
    struct rocks_iter *values;
    size_t sums[4] = {0};

    fixture_store_version_3(store.engine);
    write_keys(300);
    MUST(engine_range(store.engine, &scans[0], add_lengths, &sums[0], err));
    values = rocks_iter_create(
        rocks()->db, &(struct rocks_iter_options){.cf = ROCKS_LAYOUT_VALUES, .end = {high, 1}});
    for (bool valid = rocks_iter_seek(values, low, 1); valid; valid = rocks_iter_next(values)) {
        size_t key_bytes;
        const uint8_t *key = rocks_iter_key(values, &key_bytes);

        rocks_batch_remove(rocks()->batch, ROCKS_LAYOUT_VALUES, key, key_bytes);
    }
    rocks_iter_destroy(values);
    MUST(rocks_engine_write_batch(rocks(), err));
    MUST(engine_range(store.engine, &scans[1], add_lengths, &sums[1], err));
    cr_assert_eq(sums[1], sums[0]);
    MUST(engine_range(store.engine, &scans[2], add_lengths, &sums[2], err));
    engine_meta(store.engine, &meta);
    cr_assert_eq(sums[2], meta.keys);
    cr_assert_eq(engine_range(store.engine, &scans[0], add_lengths, &sums[3], NULL), MS_ECORRUPT);
    MUST(engine_snapshot_begin(store.engine, &snapshot, err));
    cr_assert_eq(engine_snapshot_export(store.engine, snapshot, &sink, NULL), MS_ECORRUPT);
    engine_snapshot_end(store.engine, snapshot);
}

/* Returns the number of column families for which a RocksDB property is not 0. */
static size_t count_column_families(const char *property)
{
    struct rocks *db = rocks()->db;
    size_t count = 0;

    for (size_t cf = 0; cf < ROCKS_LAYOUT_CF_COUNT; cf++) {
        uint64_t value;

        cr_assert_eq(db->lib.property_int_cf(db->db, db->cfs[cf], property, &value), 0);
        count += value != 0;
    }
    return count;
}

/* RocksDB 7.8 leaves an empty column family out of a flush, even if a concurrent write fills it. */
Test(rocks_values, a_background_flush_includes_every_column_family)
{
    const struct ms_command put = {
        .kind = MS_COMMAND_PUT, .key = (const uint8_t *)"k", .key_bytes = 1};
    const char *const unflushed = "rocksdb.num-entries-active-mem-table";
    struct pollfd done = {.fd = rocks()->flusher.done_fd, .events = POLLIN};

    (void)fixture_apply(store.engine, store.apply, &put);
    cr_assert_lt(count_column_families(unflushed), ROCKS_LAYOUT_CF_COUNT);
    MUST(engine_flush(store.engine, err));
    cr_assert_eq(poll(&done, 1, 60000), 1);
    cr_assert_eq(count_column_families("rocksdb.total-sst-files-size"), ROCKS_LAYOUT_CF_COUNT);
    cr_assert_eq(count_column_families(unflushed), 0);

    /* Simulate a flush that has been requested but has not selected the column families yet. */
    (void)atomic_fetch_add(&rocks()->flushes_requested, 1);
    (void)fixture_apply(store.engine, store.apply, &put);
    cr_assert_eq(count_column_families(unflushed), ROCKS_LAYOUT_CF_COUNT);
}

static typeof(&rocksdb_compact_range_cf_opt) compact_range; /* RocksDB's own function. */
static size_t complete_flushes;

/* Replaces RocksDB's function, to count the flushes that find data in every column family. */
static void count_and_compact(rocksdb_t *db, rocksdb_column_family_handle_t *cf,
                              rocksdb_compactoptions_t *options, const char *first,
                              size_t first_bytes, const char *last, size_t last_bytes)
{
    complete_flushes +=
        count_column_families("rocksdb.num-entries-active-mem-table") == ROCKS_LAYOUT_CF_COUNT;
    compact_range(db, cf, options, first, first_bytes, last, last_bytes);
}

/* A manual compaction flushes once for each column family that it compacts. */
Test(rocks_values, each_flush_of_a_manual_compaction_includes_every_column_family)
{
    struct rocks *db = rocks()->db;
    struct pollfd done = {.events = POLLIN};

    compact_range = db->lib.compact_range_cf_opt;
    db->lib.compact_range_cf_opt = count_and_compact;
    cr_assert(rocks_engine_start_compaction(rocks(), NULL));
    done.fd = db->compactor.done_fd;
    cr_assert_eq(poll(&done, 1, 60000), 1);
    cr_assert_not(rocks_manual_compaction_running(db));
    cr_assert_eq(complete_flushes, ROCKS_LAYOUT_CF_COUNT);
}
