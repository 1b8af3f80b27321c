/*
 * Tests the lookup and replacement rules of the cache that stores the number of keys in a range.
 */
#include "common/kv/count_cache.h"

#include "common/err.h"
#include "tests/unit/common/kv/fake_kv_reader.h"

static struct ms_count_cache cache;

static struct ms_range_id id_of(const char *key, const char *end)
{
    const struct ms_key_range range = fake_range(key, end);

    return ms_range_id_of(&range);
}

/* Returns the cached number of keys, or 0 if there is none. */
static uint64_t find(struct ms_range_id id, uint64_t revision)
{
    struct ms_range_count count;

    return ms_count_cache_find(&cache, &id, revision, &count) ? count.keys : 0;
}

Test(count_cache, returns_the_newest_count_that_is_not_in_the_future)
{
    const struct ms_range_count newer = {id_of("a", "bc"), 9, 2};

    ms_count_cache_add(&cache, &newer);
    ms_count_cache_add(&cache, &(struct ms_range_count){newer.id, 5, 1});
    cr_assert_eq(find(newer.id, 4), 0);
    cr_assert_eq(find(newer.id, 8), 1);
    cr_assert_eq(find(newer.id, 9), 2);
    cr_assert_eq(find(id_of("ab", "c"), 9), 0);
    cr_assert_eq(find(id_of("a", "bd"), 9), 0);
    ms_count_cache_remove(&cache, &newer);
    cr_assert_eq(find(newer.id, 9), 1);
}

Test(count_cache, a_full_cache_replaces_its_oldest_entry)
{
    const struct ms_range_id id = id_of("a", "b");

    for (uint64_t i = 1; i <= MS_COUNT_CACHE_ENTRIES + 1; i++) {
        ms_count_cache_add(&cache, &(struct ms_range_count){id, i, i});
    }
    cr_assert_eq(find(id, 1), 0);
    cr_assert_eq(find(id, 2), 2);
    cr_assert_eq(find(id, UINT64_MAX), MS_COUNT_CACHE_ENTRIES + 1);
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
    const struct ms_range_count count = {ms_range_id_of(&range), 5, 7};
    uint64_t keys = 0;

    cr_assert_eq(ms_range_count_at(&reader, &range, &count, 6, &keys), MS_ENOENT);
    cr_assert_eq(ms_range_count_at(&reader, &range, &count, 5, &keys), MS_OK);
    cr_assert_eq(keys, 7);
}
