/*
 * Tests that the key cache returns only the newest version of a key and respects its size limit.
 */
#include "storaged/engine/rocks/key_cache.h"

#include "tests/unit/storaged/engine_fixture.h"

#define BYTES ((size_t)1 << 16)

static struct engine_change change_of(const struct fixture_key *key, const uint8_t *value,
                                      size_t value_bytes, uint64_t revision)
{
    return (struct engine_change){.kv = {.key = key->data,
                                         .key_bytes = key->bytes,
                                         .value = value,
                                         .value_bytes = value_bytes,
                                         .mod_revision = revision}};
}

Test(rocks_key_cache, last_version_that_was_put_is_found)
{
    struct rocks_key_cache cache;
    struct engine_change found;
    struct engine_change change;
    struct fixture_key key;
    struct fixture_key other;
    uint8_t value[300];

    memset(value, 'v', sizeof(value));
    fixture_key_of(1, &key);
    fixture_key_of(2, &other);
    MUST(rocks_key_cache_init(&cache, BYTES));
    cr_assert_not(rocks_key_cache_find(&cache, key.data, key.bytes, &found));
    for (size_t bytes = 0; bytes <= sizeof(value); bytes += 60) {
        /* Use both growing and shrinking values. */
        change = change_of(&key, value, sizeof(value) - bytes, 10 + bytes);
        rocks_key_cache_put(&cache, &change, false);
        change = change_of(&key, value, bytes, 1000 + bytes);
        rocks_key_cache_put(&cache, &change, false);
        cr_assert(rocks_key_cache_find(&cache, key.data, key.bytes, &found));
        cr_assert_eq(found.kv.mod_revision, 1000 + bytes);
        cr_assert_eq(found.kv.value_bytes, bytes);
        cr_assert_eq(memcmp(found.kv.value, value, bytes), 0);
        cr_assert_eq(found.kv.key_bytes, key.bytes);
        cr_assert_eq(memcmp(found.kv.key, key.data, key.bytes), 0);
    }
    cr_assert_not(rocks_key_cache_find(&cache, other.data, other.bytes, &found));
    change = change_of(&key, NULL, 0, 5000);
    change.tombstone = true;
    rocks_key_cache_put(&cache, &change, false);
    cr_assert(rocks_key_cache_find(&cache, key.data, key.bytes, &found));
    cr_assert(found.tombstone);
    rocks_key_cache_fini(&cache);
}

/*
 * If a key's new version is too large to cache, the older version of that key must be evicted from
 * the cache.
 */
Test(rocks_key_cache, large_values_are_not_cached)
{
    static uint8_t value[ROCKS_KEY_CACHE_VALUE_BYTES_MAX + 1];
    struct rocks_key_cache cache;
    struct engine_change found;
    struct engine_change change;
    struct fixture_key key;

    fixture_key_of(1, &key);
    MUST(rocks_key_cache_init(&cache, BYTES));
    change = change_of(&key, value, sizeof(value) - 1, 2);
    rocks_key_cache_put(&cache, &change, false);
    cr_assert(rocks_key_cache_find(&cache, key.data, key.bytes, &found));
    change = change_of(&key, value, sizeof(value), 3);
    rocks_key_cache_put(&cache, &change, false);
    cr_assert_not(rocks_key_cache_find(&cache, key.data, key.bytes, &found));
    cr_assert_eq(cache.map.bytes, 0);
    rocks_key_cache_fini(&cache);
}

Test(rocks_key_cache, stays_within_its_size_limit)
{
    struct fixture_random random = fixture_random_init("stays_within_its_size_limit");
    struct rocks_key_cache cache;
    struct engine_change found;
    struct engine_change change;
    uint64_t revisions[4000] = {0};
    size_t cached = 0;
    uint8_t value[500];

    memset(value, 'v', sizeof(value));
    MUST(rocks_key_cache_init(&cache, BYTES));
    for (uint64_t revision = 1; revision < 40000; revision++) {
        size_t number = fixture_below(&random, 4000);
        struct fixture_key key;

        fixture_key_of(number, &key);
        change = change_of(&key, value, fixture_below(&random, sizeof(value)), revision);
        rocks_key_cache_put(&cache, &change, false);
        revisions[number] = revision;
        cr_assert_leq(cache.map.bytes, BYTES);
    }
    for (size_t number = 0; number < 4000; number++) {
        struct fixture_key key;

        fixture_key_of(number, &key);
        if (rocks_key_cache_find(&cache, key.data, key.bytes, &found)) {
            cr_assert_eq(found.kv.mod_revision, revisions[number],
                         "the cache returned a stale version");
            cached++;
        }
    }
    cr_assert_gt(cached, 10);
    cr_assert_eq(cache.hits, cached);
    cr_assert_eq(cache.misses, 4000 - cached);
    rocks_key_cache_resize(&cache, BYTES / 8);
    cr_assert_leq(cache.map.bytes, BYTES / 8);
    rocks_key_cache_resize(&cache, 0);
    cr_assert_eq(cache.map.bytes, 0);
    rocks_key_cache_fini(&cache);
}

Test(rocks_key_cache, a_committed_batch_replaces_or_evicts_cached_versions)
{
    static uint8_t value[ROCKS_KEY_CACHE_VALUE_BYTES_MAX + 1];
    struct rocks_key_cache cache;
    struct rocks_change_map batch;
    struct engine_change change;
    struct fixture_key keys[2];

    MUST(rocks_key_cache_init(&cache, BYTES));
    MUST(rocks_change_map_init(&batch));
    for (size_t i = 0; i < 2; i++) {
        fixture_key_of(i + 1, &keys[i]);
        change = change_of(&keys[i], value, 1, 2);
        rocks_key_cache_put(&cache, &change, false);
        change = change_of(&keys[i], value, i * sizeof(value), 3);
        rocks_change_map_add(&batch, rocks_change_item_create(&change));
    }
    rocks_key_cache_take_all(&cache, &batch);
    cr_assert_eq(batch.bytes, 0);
    cr_assert(rocks_key_cache_find(&cache, keys[0].data, keys[0].bytes, &change));
    cr_assert_eq(change.kv.mod_revision, 3);
    cr_assert_not(rocks_key_cache_find(&cache, keys[1].data, keys[1].bytes, &change));
    rocks_change_map_fini(&batch);
    rocks_key_cache_fini(&cache);
}

Test(rocks_key_cache, a_separated_value_leaves_a_reference)
{
    static uint8_t value[ROCKS_KEY_CACHE_VALUE_BYTES_MAX + 1];
    struct rocks_key_cache cache;
    struct engine_change change;
    struct fixture_key key;

    MUST(rocks_key_cache_init(&cache, BYTES));
    for (uint32_t i = 0; i < 50; i++) {
        fixture_key_of(4 * i, &key);
        change = change_of(&key, value, i == 49 ? sizeof(value) : 2000, 2 + i);
        rocks_key_cache_put(&cache, &change, true);
        cr_assert_leq(cache.map.bytes, BYTES);
    }
    for (uint32_t i = 0; i < 50; i++) {
        fixture_key_of(4 * i, &key);
        cr_assert(rocks_key_cache_find(&cache, key.data, key.bytes, &change));
        cr_assert_eq(change.kv.mod_revision, 2 + i);
        cr_assert_geq(change.kv.value_bytes, 2000);
        cr_assert(change.kv.value == NULL || (i > 0 && i < 49));
        cr_assert(change.kv.value != NULL || i != 48);
    }
    rocks_key_cache_fini(&cache);
}

Test(rocks_key_cache, a_replaced_version_is_found_by_its_revision)
{
    struct rocks_key_cache cache;
    struct rocks_change_map batch;
    struct fixture_key key;
    struct ms_kv found;

    fixture_key_of(1, &key);
    MUST(rocks_key_cache_init(&cache, BYTES));
    MUST(rocks_change_map_init(&batch));
    for (uint64_t revision = 2; revision <= 4; revision++) {
        const struct engine_change change =
            change_of(&key, (const uint8_t *)"value", revision, revision);

        rocks_change_map_add(&batch, rocks_change_item_create(&change));
        rocks_key_cache_take_all(&cache, &batch);
    }
    for (uint64_t revision = 2; revision <= 4; revision++) {
        const struct ms_kv wanted = change_of(&key, NULL, 0, revision).kv;

        cr_assert_eq(rocks_key_cache_find_replaced(&cache, &wanted, &found), revision == 3);
    }
    cr_assert_eq(found.value_bytes, 3);
    cr_assert_arr_eq(found.value, "val", 3);
    rocks_change_map_fini(&batch);
    rocks_key_cache_fini(&cache);
}
