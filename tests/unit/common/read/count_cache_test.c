/*
 * Tests the lookup and replacement rules of the cache that stores the number of keys in a range.
 */
#include "common/read/count_cache.h"

#include "common/base/err.h"
#include "tests/unit/common/read/fake_kv_reader.h"

static struct ms_count_cache cache;
static uint8_t found_key[16];
static struct ms_range_count found = {.key = found_key};

static void add(const char *key, const char *end, uint64_t revision, uint64_t keys)
{
    const struct ms_key_range range = fake_range(key, end);

    ms_count_cache_add(&cache, &range, revision, keys);
}

/* Returns the cached number of keys at or before a revision, or 0 if there is none. */
static uint64_t find(const char *key, const char *end, uint64_t revision)
{
    const struct ms_key_range range = fake_range(key, end);

    return ms_count_cache_find_up_to(&cache, &range, revision, &found) ? found.keys : 0;
}

/* Returns the cached number of keys at exactly one revision, or 0 if there is none. */
static uint64_t find_at(const char *key, const char *end, uint64_t revision)
{
    const struct ms_key_range range = fake_range(key, end);

    return ms_count_cache_find_at(&cache, &range, revision, &found) ? found.keys : 0;
}

Test(count_cache, returns_the_newest_count_that_is_not_in_the_future)
{
    add("b", "bc", 9, 2);
    add("b", "bc", 5, 1);
    cr_assert_eq(find("b", "bc", 4), 0);
    cr_assert_eq(find("b", "bc", 8), 1);
    cr_assert_eq(find("b", "bc", 9), 2);
    cr_assert_eq(find("a", "bc", 9), 0);
    cr_assert_eq(find("b", "bd", 9), 0);
    ms_count_cache_remove(&cache, 1);
    cr_assert_eq(find("b", "bc", 9), 1);
    ms_count_cache_clear(&cache);
    cr_assert_eq(find("b", "bc", 9), 0);
}

Test(count_cache, returns_the_nearest_count_at_a_revision)
{
    add("c", "z", 5, 30);
    add("f", "z", 5, 20);
    add("g", "z", 6, 10);
    cr_assert_eq(find_at("a", "z", 5), 30);
    cr_assert_eq(find_at("e", "z", 5), 30);
    cr_assert_eq(find_at("f", "z", 5), 20);
    cr_assert_eq(find_at("h", "z", 5), 20);
    cr_assert_eq(find_at("h", "z", 7), 0);
    cr_assert_eq(find_at("h", "y", 5), 0);
}

Test(count_cache, a_full_cache_replaces_its_oldest_entry)
{
    for (uint64_t i = 1; i <= MS_COUNT_CACHE_ENTRIES + 1; i++) {
        add("a", "b", i, i);
    }
    cr_assert_eq(find("a", "b", 1), 0);
    cr_assert_eq(find("a", "b", 2), 2);
    cr_assert_eq(find("a", "b", UINT64_MAX), MS_COUNT_CACHE_ENTRIES + 1);
}

static int compacted_meta(void *ctx, struct ms_store_meta *out)
{
    (void)ctx;
    *out = (struct ms_store_meta){.revision = 9, .compact_revision = 9};
    return MS_OK;
}

static int compacted_history(void *ctx, const struct ms_history_pos *from, ms_change_visit *visit,
                             void *visit_ctx)
{
    (void)ctx;
    (void)from;
    (void)visit;
    (void)visit_ctx;
    return MS_ECOMPACTED;
}

Test(count_cache, a_count_cannot_be_updated_from_compacted_history)
{
    const struct ms_kv_reader reader = {.meta = compacted_meta, .history = compacted_history};
    const struct ms_key_range range = fake_range("a", "b");
    const struct ms_range_count count = {.revision = 5, .keys = 7};
    uint64_t keys = 0;

    cr_assert_eq(ms_range_count_at(&reader, &range, &count, 6, &keys), MS_ENOENT);
    cr_assert_eq(ms_range_count_at(&reader, &range, &count, 5, &keys), MS_OK);
    cr_assert_eq(keys, 7);
}

static int counted_history(void *ctx, const struct ms_history_pos *from, ms_change_visit *visit,
                           void *visit_ctx)
{
    (void)from;
    (void)visit;
    (void)visit_ctx;
    ++*(int *)ctx;
    return MS_OK;
}

Test(count_cache, a_reader_with_a_count_index_replays_only_a_short_history)
{
    int replays = 0;
    struct ms_kv_reader reader = {
        .meta = compacted_meta, .history = counted_history, .ctx = &replays};
    const struct ms_key_range range = fake_range("a", "b");
    const struct ms_range_count count = {.revision = 10};
    uint64_t keys;

    cr_assert_eq(ms_range_count_at(&reader, &range, &count, 1000, &keys), MS_OK);
    reader.has_count_index = true;
    cr_assert_eq(ms_range_count_at(&reader, &range, &count, 20, &keys), MS_OK);
    cr_assert_eq(ms_range_count_at(&reader, &range, &count, 1000, &keys), MS_ENOENT);
    cr_assert_eq(replays, 2);
}
