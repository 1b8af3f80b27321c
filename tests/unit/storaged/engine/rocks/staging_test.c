/*
 * Tests that the RocksDB engine writes a large batch in parts, and that the batch is still atomic.
 */
#include "storaged/engine/rocks/private.h"
#include "tests/unit/storaged/engine_fixture.h"
#include "tests/unit/storaged/engine_kinds.h"

#define KEY_COUNT 1000
#define KEY_BYTES 500

static char dir[256];
static struct engine *engine;

static const uint8_t *key_of(size_t number)
{
    static char key[KEY_BYTES];

    (void)snprintf(key, sizeof(key), "%06zu", number);
    return (const uint8_t *)key;
}

/* Begins a large batch that creates or deletes the first `count` keys. Returns its metadata. */
static struct ms_store_meta change_keys(size_t count, bool tombstone)
{
    const struct engine_batch_size size = {
        .operations = KEY_COUNT, .bytes = (size_t)KEY_COUNT * KEY_BYTES, .touches_keys_once = true};
    const struct rocks_engine *rocks = (const struct rocks_engine *)engine;
    struct ms_store_meta meta;

    engine_meta(engine, &meta);
    meta.revision++;
    meta.applied++;
    MUST(engine_begin(engine, &size, err));
    for (size_t i = 0; i < count; i++) {
        const struct engine_change change = {.kv = {.key = key_of(i),
                                                    .key_bytes = KEY_BYTES,
                                                    .mod_revision = meta.revision,
                                                    .create_revision = meta.revision,
                                                    .version = 1},
                                             .sub = (uint32_t)i,
                                             .tombstone = tombstone};

        MUST(engine_change(engine, &change, err));
    }
    cr_assert_lt(rocks_batch_bytes(rocks->batch) + rocks->batch_index.bytes, size.bytes / 4);
    return meta;
}

static void commit_keys(size_t count, bool tombstone)
{
    const struct ms_store_meta meta = change_keys(count, tombstone);

    MUST(engine_commit(engine, &meta, err));
}

/* Counts the keys with point reads, which also fill the key cache. */
static size_t count_keys(void)
{
    size_t count = 0;

    for (size_t i = 0; i < KEY_COUNT; i++) {
        struct ms_kv kv;
        const int rc = engine_get(engine, key_of(i), KEY_BYTES, 0, &kv, NULL);

        cr_assert(rc == MS_OK || rc == MS_ENOENT);
        count += rc == MS_OK;
    }
    return count;
}

static void set_up(void)
{
    fixture_make_dir(dir);
    MUST(rocks_kind.create(dir, &engine, err));
    commit_keys(KEY_COUNT, false);
}

static void tear_down(void)
{
    engine_close(engine);
    fixture_remove_dir(dir);
}

TestSuite(rocks_staging, .init = set_up, .fini = tear_down);

Test(rocks_staging, changes_become_visible_only_with_the_commit)
{
    const struct ms_store_meta meta = change_keys(KEY_COUNT, true);

    cr_assert_eq(count_keys(), KEY_COUNT);
    MUST(engine_commit(engine, &meta, err));
    cr_assert_eq(count_keys(), 0);
}

/*
 * A large batch is written in parts. If the batch is never committed, its parts must be discarded
 * even if they reached the disk. In production, the parts reach the disk if a background flush runs
 * before a crash. The test closes the engine to get the same effect.
 */
Test(rocks_staging, uncommitted_parts_are_discarded)
{
    (void)change_keys(KEY_COUNT, true);
    engine_close(engine);
    MUST(rocks_kind.open(dir, &engine, err));
    cr_assert_eq(count_keys(), KEY_COUNT);
    commit_keys(1, true);
    cr_assert_eq(count_keys(), KEY_COUNT - 1);
}

Test(rocks_staging, committed_parts_are_published_at_startup)
{
    struct rocks_engine *rocks = (struct rocks_engine *)engine;
    struct rocks_engine_options inspect = rocks_test_options(dir);

    rocks->meta.meta = change_keys(KEY_COUNT, true);
    rocks->meta.is_publishing = true;
    MUST(rocks_engine_write_batch(rocks, err));
    engine_close(engine);
    inspect.read_only = true;
    cr_assert_eq(rocks_engine_open(&inspect, &engine, NULL), MS_EUNAVAILABLE);
    MUST(rocks_kind.open(dir, &engine, err));
    cr_assert_eq(count_keys(), 0);
    engine_close(engine);
    MUST(rocks_engine_open(&inspect, &engine, err));
}
