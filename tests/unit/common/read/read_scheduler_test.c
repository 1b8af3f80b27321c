/*
 * Tests the scheduling order of long reads, and their restart after a history compaction. Also
 * checks how much work sorted and paginated reads take.
 */
#include "common/read/read_scheduler.h"

#include <stdio.h>

#include "tests/unit/common/read/fake_kv_reader.h"

static struct fake_kv_reader fake;
/* The schedulers of three members. Most tests use only the first. */
static struct ms_read_scheduler members[3];
static struct ms_read_scheduler *scheduler = members;
static struct ms_long_read reads[3];

Test(read_scheduler, oldest_read_gets_every_second_step)
{
    static const size_t expected[] = {0, 0, 0, 1, 0, 2};
    const struct ms_op op = {.kind = MS_OP_RANGE};

    for (size_t i = 0; i < 3; i++) {
        ms_read_scheduler_add(scheduler, &reads[i], &op);
    }
    for (size_t i = 0; i < sizeof(expected) / sizeof(expected[0]); i++) {
        cr_assert_eq(ms_read_scheduler_next(scheduler), &reads[expected[i]]);
    }
}

Test(read_scheduler, read_restarts_when_its_revision_is_compacted)
{
    static uint8_t value[1 << 20];
    const struct ms_kv_reader kv_reader = fake_kv_reader(&fake);
    const struct ms_op op = {.kind = MS_OP_RANGE, .range = fake_open_range("a")};
    struct ms_op_result result;

    fake_add(&fake, "a", value, sizeof(value), false);
    fake_add(&fake, "b", value, sizeof(value), false);
    ms_read_scheduler_add(scheduler, reads, &op);
    cr_assert_eq(ms_read_scheduler_step(scheduler, reads, &kv_reader), MS_EAGAIN);
    fake_delete(&fake, "a");
    fake.compact_revision = fake.revision;
    while (ms_read_scheduler_step(scheduler, reads, &kv_reader) == MS_EAGAIN) {
    }
    cr_assert_eq(ms_op_result_decode(reads->result.data, reads->result.used, &result), MS_OK);
    cr_assert_eq(result.revision, fake.revision);
    cr_assert_eq(result.kvs.count, 1);
    ms_read_scheduler_remove(scheduler, reads);
    cr_assert_eq(scheduler->held_bytes, 0);
}

#define KEYS 300

static char keys[KEYS][8];

static void fill(const uint8_t *value, size_t value_bytes)
{
    fake = (struct fake_kv_reader){.revision = 1};
    for (size_t i = 0; i < KEYS; i++) {
        (void)snprintf(keys[i], sizeof(keys[i]), "k%03zu", i * 37 % KEYS);
        fake_add(&fake, keys[i], value, value_bytes, false);
    }
}

Test(read_scheduler, large_sorted_read_scans_once_and_emits_in_steps)
{
    static uint8_t value[MS_RANGE_SORT_BYTES / 100];
    const struct ms_kv_reader kv_reader = fake_kv_reader(&fake);
    const struct ms_op op = {
        .kind = MS_OP_RANGE, .range = fake_open_range("k"), .get.target = MS_SORT_MOD};
    struct ms_op_result result;
    uint64_t revision = 1;
    struct ms_kv kv;
    int rc;

    fill(value, sizeof(value));
    ms_read_scheduler_add(scheduler, reads, &op);
    do {
        const size_t used = reads->result.used;

        rc = ms_read_scheduler_step(scheduler, reads, &kv_reader);
        cr_assert_lt(reads->result.used - used, 1 << 20);
    } while (rc == MS_EAGAIN);
    cr_assert_eq(fake.visits, KEYS);
    cr_assert_eq(ms_op_result_decode(reads->result.data, reads->result.used, &result), MS_OK);
    while (ms_kv_list_next(&result.kvs, &kv)) {
        cr_assert_eq(kv.mod_revision, ++revision);
    }
    cr_assert_eq(revision, fake.revision);
    ms_read_scheduler_remove(scheduler, reads);

    /*
     * If a sorted read is canceled while it is writing its result, its sort buffer must be freed.
     */
    ms_read_scheduler_add(scheduler, reads, &op);
    while (reads->result.used < sizeof(value)) {
        cr_assert_eq(ms_read_scheduler_step(scheduler, reads, &kv_reader), MS_EAGAIN);
    }
    ms_read_scheduler_remove(scheduler, reads);
    cr_assert_eq(scheduler->held_bytes, 0);
}

/* Runs a read operation at once if it is small enough, or otherwise in several steps. */
static void read_scheduled(const struct ms_op *op, struct ms_result_writer *body)
{
    const struct ms_kv_reader kv_reader = fake_kv_reader(&fake);
    enum ms_result_code code;
    size_t cost_bytes = 0;
    int rc = ms_read_scheduler_try(scheduler, &kv_reader, op, body, &code, &cost_bytes);

    if (rc == MS_EAGAIN) {
        ms_read_scheduler_add(scheduler, reads, op);
        while (rc == MS_EAGAIN) {
            rc = ms_read_scheduler_step(scheduler, reads, &kv_reader);
        }
        body->used = 0;
        cr_assert_eq(ms_result_bytes(body, reads->result.data, reads->result.used), MS_OK);
        ms_read_scheduler_remove(scheduler, reads);
    }
    cr_assert_eq(rc, MS_OK);
}

struct listing {
    struct ms_range_filter filter;
    uint64_t revision;
    /* if true, each page starts at the last key of the previous page */
    bool repeats_last_key;
    bool changes_member;          /* if true, the pages go to the three members in turn */
    bool retries;                 /* if true, every second page is requested twice */
    void (*between)(size_t page); /* callback that changes the store after each page, or NULL */
};

/*
 * Lists all keys in pages, and compares each page with the result of a read that does not use
 * cached key counts. Returns the number of keys that the listing visited.
 */
static size_t list_in_pages(const struct listing *listing)
{
    const struct ms_kv_reader kv_reader = fake_kv_reader(&fake);
    struct ms_result_writer expected = {.limit = MS_READ_BODY_MAX};
    struct ms_result_writer body = expected;
    char from[16] = "k";
    size_t visits = 0;
    bool more = true;

    for (size_t page = 0; more; page++) {
        const struct ms_op op = {
            .kind = MS_OP_RANGE,
            .range = fake_range(from, "l"),
            .get = {.limit = 10, .revision = listing->revision, .filter = listing->filter}};
        enum ms_result_code code;
        struct ms_op_result result;
        struct ms_kv kv;

        expected.used = 0;
        cr_assert_eq(ms_op_read(&kv_reader, &op, &expected, &code), MS_OK);
        fake.visits = 0;
        scheduler = &members[listing->changes_member ? page % 3 : 0];
        if (listing->retries && page % 2 == 1) {
            read_scheduled(&op, &body);
        }
        read_scheduled(&op, &body);
        visits += fake.visits;
        cr_assert_eq(body.used, expected.used);
        cr_assert_arr_eq(body.data, expected.data, body.used, "page %zu", page);
        cr_assert_eq(ms_op_result_decode(body.data, body.used, &result), MS_OK);
        more = (result.flags & MS_OP_RESULT_MORE) != 0;
        while (ms_kv_list_next(&result.kvs, &kv)) {
            (void)snprintf(from, sizeof(from), "%.*s%s", (int)kv.key_bytes, (const char *)kv.key,
                           listing->repeats_last_key ? "" : "!");
        }
        if (listing->between != NULL) {
            listing->between(page);
        }
    }
    ms_result_writer_fini(&expected);
    ms_result_writer_fini(&body);
    return visits;
}

/*
 * Creates, updates and deletes keys between the reads of two pages. The changed keys lie before,
 * inside and after the range that remains to be listed.
 */
static void write_keys(size_t page)
{
    static char added[KEYS][16];

    (void)snprintf(added[page], sizeof(added[page]), "k299/%zu", page);
    fake_put(&fake, added[page], "new");
    fake_put(&fake, added[page / 2], "updated or recreated");
    if (page % 3 == 0) {
        fake_delete(&fake, added[page]);
    }
    fake_put(&fake, "k", "before the next page");
    fake_put(&fake, "l", "after the range");
}

/*
 * Writes so much history between two pages that the cached key count cannot be updated from that
 * history. The keys must then be counted again.
 */
static void write_too_much(size_t page)
{
    static uint8_t value[4 << 20];

    fake_add(&fake, "a", value, sizeof(value), false);
    write_keys(page);
}

Test(read_scheduler, only_the_first_page_of_a_listing_counts_the_range)
{
    const struct listing listings[] = {
        {.revision = 0},
        {.repeats_last_key = true},
        {.filter = {.min_mod_revision = KEYS / 4}},
        {.revision = KEYS, .between = write_keys},
        {.between = write_keys},
    };

    for (size_t i = 0; i < sizeof(listings) / sizeof(listings[0]); i++) {
        ms_read_scheduler_clear(scheduler);
        fill((const uint8_t *)"v", 1);
        cr_assert_lt(list_in_pages(&listings[i]), 3 * KEYS, "listing %zu", i);
    }
}

Test(read_scheduler, a_page_is_counted_again_after_many_writes)
{
    fill((const uint8_t *)"v", 1);
    cr_assert_gt(list_in_pages(&(struct listing){.between = write_too_much}), 10 * KEYS);
}

Test(read_scheduler, a_listing_stays_linear_if_pages_are_retried)
{
    fill((const uint8_t *)"v", 1);
    cr_assert_lt(
        list_in_pages(&(struct listing){.revision = KEYS, .retries = true, .between = write_keys}),
        3 * KEYS);
}

Test(read_scheduler, a_listing_stays_linear_if_pages_go_to_different_members)
{
    fill((const uint8_t *)"v", 1);
    /* Each member counts the range once, and later the two pages that it has not seen. */
    cr_assert_lt(list_in_pages(&(struct listing){
                     .revision = KEYS, .changes_member = true, .between = write_keys}),
                 (3 + 3) * KEYS);
}

Test(read_scheduler, a_range_with_nearly_all_keys_is_counted_from_the_outside)
{
    const struct ms_op op = {
        .kind = MS_OP_RANGE, .flags = MS_OP_COUNT_ONLY, .range = fake_range("k003", "k298")};
    struct ms_result_writer body = {0};
    struct ms_op_result result;

    fill((const uint8_t *)"v", 1);
    fake_delete(&fake, "k001");
    fake_delete(&fake, "k100");
    read_scheduled(&op, &body);
    cr_assert_eq(ms_op_result_decode(body.data, body.used, &result), MS_OK);
    cr_assert_eq(result.keys, 294);
    cr_assert_lt(fake.visits, KEYS / 2);
    ms_result_writer_fini(&body);
}

/* Checks that a scheduled read has the plain result. Returns the number of values that it read. */
static size_t compare_with_plain_read(const struct ms_op *op)
{
    const struct ms_kv_reader kv_reader = fake_kv_reader(&fake);
    struct ms_result_writer expected = {.limit = MS_READ_BODY_MAX};
    struct ms_result_writer body = expected;
    enum ms_result_code code;

    cr_assert_eq(ms_op_read(&kv_reader, op, &expected, &code), MS_OK);
    fake.values = 0;
    read_scheduled(op, &body);
    cr_assert_eq(body.used, expected.used);
    cr_assert_arr_eq(body.data, expected.data, body.used);
    ms_result_writer_fini(&expected);
    ms_result_writer_fini(&body);
    return fake.values;
}

Test(read_scheduler, counts_are_exact_in_any_order_of_reads_and_writes)
{
    static const char *const ends[] = {"k150", "k290", "l"};
    unsigned seed = 1;

    fill((const uint8_t *)"v", 1);
    for (size_t i = 0; i < 500; i++) {
        const char *key = keys[rand_r(&seed) % KEYS];
        struct ms_op op = {.kind = MS_OP_RANGE, .range = fake_range(key, ends[i % 3])};

        op.flags = i % 7 == 0 ? MS_OP_COUNT_ONLY : 0;
        op.get.limit = 1 + (uint64_t)rand_r(&seed) % 20;
        op.get.revision = rand_r(&seed) % 2 == 0 ? 0 : fake.revision - i % 2;
        if (i % 11 == 0) {
            op.range = fake_open_range(key);
        }
        (void)compare_with_plain_read(&op);
        if (i % 20 == 0 &&
            fake_get(&fake, op.range.key, op.range.key_bytes, 0, &(struct ms_kv){0}) == MS_OK) {
            fake_delete(&fake, key);
        } else if (i % 10 == 0) {
            fake_put(&fake, key, "again");
        }
    }
}

Test(read_scheduler, keys_only_and_count_only_read_no_values)
{
    const struct ms_key_range all = fake_range("k", "l");
    const struct ms_key_range one = fake_range("k007", "");
    const struct ms_compare compare = {
        .target = MS_COMPARE_VERSION, .relation = MS_RELATION_GREATER, .range = all};
    struct ms_op ops[] = {
        {.flags = MS_OP_COUNT_ONLY, .range = all},
        {.flags = MS_OP_COUNT_ONLY, .range = one},
        {.flags = MS_OP_COUNT_ONLY, .range = fake_range("k00", "")},
        {.flags = MS_OP_KEYS_ONLY, .range = all},
        {.flags = MS_OP_KEYS_ONLY, .range = one},
        {.flags = MS_OP_KEYS_ONLY, .range = all, .get = {.order = MS_ORDER_DESCEND, .limit = 5}},
        {.flags = MS_OP_KEYS_ONLY, .range = all, .get.target = MS_SORT_CREATE},
        {.flags = MS_OP_KEYS_ONLY, .range = all, .get.filter.min_create_revision = KEYS / 2},
    };
    const size_t count = sizeof(ops) / sizeof(ops[0]);
    const struct ms_op txn = {
        .kind = MS_OP_TXN,
        .txn = {.compares = &compare, .compare_count = 1, .success = {ops, count}}};

    fill((const uint8_t *)"v", 1);
    for (size_t i = 0; i < count; i++) {
        ops[i].kind = MS_OP_RANGE;
        cr_assert_eq(compare_with_plain_read(&ops[i]), 0, "operation %zu", i);
    }
    cr_assert_eq(compare_with_plain_read(&txn), 0);
}

Test(read_scheduler, a_read_in_several_steps_reads_each_value_once)
{
    static uint8_t value[15000];
    struct ms_op op = {.kind = MS_OP_RANGE, .range = fake_range("k", "l"), .get.limit = 100};

    fill(value, sizeof(value));
    cr_assert_eq(compare_with_plain_read(&op), 100);
    op.get.page_bytes = 20 * sizeof(value);
    cr_assert_eq(compare_with_plain_read(&op), 20);
}

Test(read_scheduler, a_long_list_of_large_values_gives_up_early_if_it_can_be_sent_in_pages)
{
    static uint8_t value[15000];
    const struct ms_kv_reader kv_reader = fake_kv_reader(&fake);
    struct ms_op op = {
        .kind = MS_OP_RANGE, .range = fake_range("k", "l"), .read.bytes_max = 8 << 20};

    fill(value, sizeof(value));
    cr_assert_eq(compare_with_plain_read(&op), KEYS, "a read without a revision must not give up");
    op.get.revision = fake.revision;
    fake.values = 0;
    ms_read_scheduler_add(scheduler, reads, &op);
    cr_assert_eq(ms_read_scheduler_step(scheduler, reads, &kv_reader), MS_OK);
    cr_assert_eq(reads->code, MS_RESULT_RESULT_TOO_LARGE);
    cr_assert_lt(fake.values, KEYS / 10);
    ms_read_scheduler_remove(scheduler, reads);

    op.read.is_outline = 1;
    fake.values = 0;
    ms_read_scheduler_add(scheduler, reads, &op);
    cr_assert_eq(ms_read_scheduler_step(scheduler, reads, &kv_reader), MS_OK);
    cr_assert_eq(reads->code, MS_RESULT_OK);
    cr_assert_eq(fake.values, 0);
    ms_read_scheduler_remove(scheduler, reads);
}
