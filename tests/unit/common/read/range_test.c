/*
 * Tests that range reads follow etcd's semantics and that sorting uses bounded memory.
 */
#include "common/read/range.h"

#include <stdio.h>

#include "tests/unit/common/read/fake_kv_reader.h"

static struct fake_kv_reader fake;

/* The emitted keys, each followed by a space. */
struct emitted {
    char keys[4096];
    size_t bytes;
    size_t values_bytes;
};

static int on_emit(void *ctx, const struct ms_kv *kv)
{
    struct emitted *emitted = ctx;
    int written = snprintf(emitted->keys + emitted->bytes, sizeof(emitted->keys) - emitted->bytes,
                           "%.*s ", (int)kv->key_bytes, (const char *)kv->key);

    emitted->bytes += (size_t)written;
    emitted->values_bytes += kv->value_bytes;
    cr_assert_lt(emitted->bytes, sizeof(emitted->keys));
    return MS_OK;
}

static struct ms_range_summary expect(const struct ms_op *op, const char *keys, uint64_t count,
                                      bool more)
{
    const struct ms_kv_reader kv_reader = fake_kv_reader(&fake);
    struct ms_range_summary summary = {0};
    struct emitted emitted = {.bytes = 0};

    cr_assert_eq(ms_range_read(&kv_reader, op, on_emit, &emitted, &summary), MS_OK);
    cr_assert_str_eq(emitted.keys, keys);
    cr_assert_eq(summary.count, count, "count %llu", (unsigned long long)summary.count);
    cr_assert_eq(summary.more, more);
    return summary;
}

/*
 * Builds the data set with which etcd's responses were recorded. It has five keys, and the third
 * key is updated once.
 */
static void fill(void)
{
    fake = (struct fake_kv_reader){.revision = 6};
    fake_put(&fake, "a/1", "v5");
    fake_put(&fake, "a/2", "v4");
    fake_put(&fake, "a/3", "v3");
    fake_put(&fake, "a/4", "v2");
    fake_put(&fake, "a/5", "v1");
    fake_put(&fake, "a/3", "v3b");
}

static struct ms_op prefix(void)
{
    return (struct ms_op){.kind = MS_OP_RANGE, .range = fake_range("a/", "a0")};
}

Test(range, a_page_ends_at_its_size_or_limit_and_counts_no_further)
{
    struct ms_op op = prefix();

    fill();
    op.get.page_bytes = 1;
    (void)expect(&op, "a/1 ", 1, true);
    op.get.page_bytes = 10;
    (void)expect(&op, "a/1 a/2 ", 2, true);
    /* This page size is exactly the total size of all five keys and values. */
    op.get.page_bytes = 26;
    (void)expect(&op, "a/1 a/2 a/3 a/4 a/5 ", 5, false);
    op.get.limit = 5;
    (void)expect(&op, "a/1 a/2 a/3 a/4 a/5 ", 5, false);
    op.get.limit = 4;
    (void)expect(&op, "a/1 a/2 a/3 a/4 ", 4, true);
    op.get.filter.min_mod_revision = 11;
    (void)expect(&op, "a/3 a/5 ", 2, false);
}

Test(range, returns_the_keys_in_the_range)
{
    struct ms_op op = prefix();

    fill();
    (void)expect(&op, "a/1 a/2 a/3 a/4 a/5 ", 5, false);
    op.range = fake_range("a/2", "");
    (void)expect(&op, "a/2 ", 1, false);
    op.range = fake_range("a/", "");
    (void)expect(&op, "", 0, false);
    op.range = fake_range("a/2", "a/4");
    (void)expect(&op, "a/2 a/3 ", 2, false);
    op.range = fake_open_range("a/4");
    (void)expect(&op, "a/4 a/5 ", 2, false);
    op.range = fake_range("b", "a");
    (void)expect(&op, "", 0, false);
}

Test(range, limit_does_not_affect_count)
{
    struct ms_op op = prefix();

    fill();
    op.get.limit = 2;
    (void)expect(&op, "a/1 a/2 ", 5, true);
    op.get.limit = 5;
    (void)expect(&op, "a/1 a/2 a/3 a/4 a/5 ", 5, false);
    op.get.limit = 4;
    op.get.order = MS_ORDER_DESCEND;
    (void)expect(&op, "a/5 a/4 a/3 a/2 ", 5, true);
    op.flags = MS_OP_COUNT_ONLY;
    (void)expect(&op, "", 5, false);
    op.range = fake_range("a/1", "");
    (void)expect(&op, "", 1, false);
}

Test(range, sorting_is_applied_before_the_limit)
{
    struct ms_op op = prefix();

    fill();
    op.get.target = MS_SORT_MOD;
    op.get.order = MS_ORDER_DESCEND;
    op.get.limit = 1;
    (void)expect(&op, "a/3 ", 5, true);
    op.get.target = MS_SORT_VERSION;
    (void)expect(&op, "a/3 ", 5, true);
    op.get.target = MS_SORT_CREATE;
    (void)expect(&op, "a/5 ", 5, true);
    op.get.limit = 0;
    op.get.target = MS_SORT_MOD;
    op.get.order = MS_ORDER_NONE; /* MS_ORDER_NONE means ascending order. */
    (void)expect(&op, "a/1 a/2 a/4 a/5 a/3 ", 5, false);
    op.get.target = MS_SORT_VALUE;
    op.get.order = MS_ORDER_ASCEND;
    op.flags = MS_OP_KEYS_ONLY;
    (void)expect(&op, "a/5 a/4 a/3 a/2 a/1 ", 5, false);
    op.get.target = MS_SORT_VERSION;
    op.get.order = MS_ORDER_DESCEND;
    (void)expect(&op, "a/3 a/1 a/2 a/4 a/5 ", 5, false);
}

Test(range, keys_only_have_no_values)
{
    const struct ms_kv_reader kv_reader = fake_kv_reader(&fake);
    struct ms_range_summary summary;
    struct emitted emitted = {.bytes = 0};
    struct ms_op op = prefix();

    fill();
    op.flags = MS_OP_KEYS_ONLY;
    cr_assert_eq(ms_range_read(&kv_reader, &op, on_emit, &emitted, &summary), MS_OK);
    cr_assert_eq(emitted.values_bytes, 0);
    op.flags = 0;
    cr_assert_eq(ms_range_read(&kv_reader, &op, on_emit, &emitted, &summary), MS_OK);
    cr_assert_eq(emitted.values_bytes, 11);
}

Test(range, filters_apply_before_the_limit_and_do_not_affect_count)
{
    struct ms_op op = prefix();

    fill();
    op.get.filter.min_mod_revision = 10;
    (void)expect(&op, "a/3 a/4 a/5 ", 5, false);
    op.get.limit = 2;
    (void)expect(&op, "a/3 a/4 ", 5, true);
    op.get.filter = (struct ms_range_filter){.max_mod_revision = 8};
    (void)expect(&op, "a/1 a/2 ", 5, false);
    op.get.limit = 0;
    op.get.filter = (struct ms_range_filter){.min_create_revision = 10};
    (void)expect(&op, "a/4 a/5 ", 5, false);
    op.get.filter = (struct ms_range_filter){.max_create_revision = 8};
    (void)expect(&op, "a/1 a/2 ", 5, false);
    op.range = fake_range("a/5", "");
    (void)expect(&op, "", 1, false);
}

Test(range, past_revisions_can_be_read_unless_compacted)
{
    const struct ms_kv_reader kv_reader = fake_kv_reader(&fake);
    struct ms_range_summary summary = {.count = 99};
    struct emitted emitted = {.bytes = 0};
    struct ms_op op = prefix();

    fill();
    op.get.revision = 9;
    cr_assert_eq(expect(&op, "a/1 a/2 a/3 ", 3, false).revision, 12);
    fake.compact_revision = 9;
    (void)expect(&op, "a/1 a/2 a/3 ", 3, false);
    fake.compact_revision = 10;
    cr_assert_eq(ms_range_read(&kv_reader, &op, on_emit, &emitted, &summary), MS_ECOMPACTED);
    op.get.revision = 13;
    cr_assert_eq(ms_range_read(&kv_reader, &op, on_emit, &emitted, &summary), MS_EUNAVAILABLE);
    cr_assert_eq(summary.count, 99, "the summary must be unchanged on error");
}

Test(range, overlong_start_key_selects_later_keys)
{
    static char longest[MS_KEY_BYTES_MAX + 2];
    struct ms_op op = {.kind = MS_OP_RANGE};

    fill();
    memset(longest, 'a', sizeof(longest) - 1);
    op.range = fake_open_range(longest);
    (void)expect(&op, "", 0, false); /* all keys sort before "aaa..." */
    memcpy(longest, "a/3", 3);
    op.range = fake_open_range(longest);
    (void)expect(&op, "a/4 a/5 ", 2, false);
    op.range = fake_range(longest, "");
    (void)expect(&op, "", 0, false);
}

/* ---- bounded memory ---- */

struct order {
    uint64_t last_version;
    size_t count;
    char last_key[32];
};

static int on_ordered(void *ctx, const struct ms_kv *kv)
{
    struct order *order = ctx;

    cr_assert(kv->version < order->last_version ||
              (kv->version == order->last_version &&
               memcmp(order->last_key, kv->key, kv->key_bytes) < 0));
    order->last_version = kv->version;
    memcpy(order->last_key, kv->key, kv->key_bytes);
    order->count++;
    return MS_OK;
}

Test(range, small_value_does_not_overtake_an_evicted_large_value)
{
    static uint8_t value[MS_RANGE_SORT_BYTES / 2];
    const struct ms_kv_reader kv_reader = fake_kv_reader(&fake);
    const struct ms_op op = {
        .kind = MS_OP_RANGE, .range = fake_open_range("a"), .get.target = MS_SORT_MOD};
    struct order order = {.last_version = UINT64_MAX};
    struct ms_range_summary summary;

    fake = (struct fake_kv_reader){.revision = 1};
    fake_add(&fake, "a", value, sizeof(value), false);
    fake_add(&fake, "b", value, sizeof(value), false);
    fake_put(&fake, "c", "small");
    cr_assert_eq(ms_range_read(&kv_reader, &op, on_ordered, &order, &summary), MS_OK);
    cr_assert_eq(order.count, 3);
}

/*
 * A result several times larger than the sort buffer takes several scans, and no key is lost or
 * duplicated.
 */
Test(range, sorts_more_data_than_fits_in_memory)
{
    static uint8_t value[MS_RANGE_SORT_BYTES / 100];
    static char keys[350][16];
    const struct ms_kv_reader kv_reader = fake_kv_reader(&fake);
    struct ms_op op = {.kind = MS_OP_RANGE, .range = fake_open_range("k")};
    struct order order = {.last_version = UINT64_MAX};
    struct ms_range_summary summary;

    fake = (struct fake_kv_reader){.revision = 1};
    for (size_t i = 0; i < 350; i++) {
        (void)snprintf(keys[i], sizeof(keys[i]), "k%03zu", i * 37 % 350);
        fake_add(&fake, keys[i], value, sizeof(value), false);
        for (size_t k = 0; k < i % 5; k++) {
            fake_add(&fake, keys[i], value, sizeof(value), false);
        }
    }
    op.get.target = MS_SORT_VERSION;
    op.get.order = MS_ORDER_DESCEND;
    cr_assert_eq(ms_range_read(&kv_reader, &op, on_ordered, &order, &summary), MS_OK);
    cr_assert_eq(order.count, 350);
    cr_assert_eq(summary.count, 350);
    cr_assert(!summary.more);
    cr_assert_geq(fake.walks, 4);
    /* If the range read has a limit, scanning stops once the limit is reached. */
    order = (struct order){.last_version = UINT64_MAX};
    op.get.limit = 150;
    fake.walks = 0;
    cr_assert_eq(ms_range_read(&kv_reader, &op, on_ordered, &order, &summary), MS_OK);
    cr_assert_eq(order.count, 150);
    cr_assert(summary.more);
    cr_assert_leq(fake.walks, 3);
}

static int fail_on_third_key(void *ctx, const struct ms_kv *kv)
{
    (void)kv;
    return ++*(size_t *)ctx == 3 ? MS_EFULL : MS_OK;
}

Test(range, emit_error_stops_the_read)
{
    const struct ms_kv_reader kv_reader = fake_kv_reader(&fake);
    struct ms_range_summary summary;
    struct ms_op op = prefix();

    fill();
    for (unsigned order = 0; order < 3; order++) {
        size_t calls = 0;

        op.get.order = (enum ms_order)order;
        cr_assert_eq(ms_range_read(&kv_reader, &op, fail_on_third_key, &calls, &summary), MS_EFULL);
        cr_assert_eq(calls, 3);
    }
}
