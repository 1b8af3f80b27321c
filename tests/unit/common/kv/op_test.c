/*
 * Tests the encoding and validation of operations.
 */
#include "common/kv/op.h"

#include <criterion/criterion.h>
#include <stdlib.h>
#include <string.h>

#define KEYS(first, last)             \
    {.key = (const uint8_t *)(first), \
     .key_bytes = sizeof(first) - 1,  \
     .end = (const uint8_t *)(last),  \
     .end_bytes = sizeof(last) - 1}
#define PUT(name, text)       \
    {.kind = MS_OP_PUT,       \
     .range = KEYS(name, ""), \
     .put = {.value = (const uint8_t *)(text), .value_bytes = sizeof(text) - 1}}
#define DELETE(first, last) {.kind = MS_OP_DELETE_RANGE, .range = KEYS(first, last)}
#define RANGE(first, last)  {.kind = MS_OP_RANGE, .range = KEYS(first, last)}
#define LIST(array)         {(array), sizeof(array) / sizeof(*array)}

static struct ms_op_tree tree;

/*
 * Checks that decoding and re-encoding gives identical bytes, and that every truncation is
 * rejected.
 */
static void round_trip(const struct ms_op *op)
{
    size_t bytes = ms_op_encoded_bytes(op);
    uint8_t *first = malloc(bytes);
    uint8_t *second = malloc(bytes);

    cr_assert(first != NULL && second != NULL);
    ms_op_encode(op, first);
    cr_assert_eq(ms_op_decode(first, bytes, &tree), MS_OK);
    cr_assert_eq(ms_op_encoded_bytes(&tree.ops[0]), bytes);
    ms_op_encode(&tree.ops[0], second);
    cr_assert_eq(memcmp(first, second, bytes), 0);
    for (size_t cut = 0; cut < bytes; cut++) {
        cr_assert_eq(ms_op_decode(first, cut, &tree), MS_ECORRUPT, "%zu of %zu bytes", cut, bytes);
    }
    free(first);
    free(second);
}

Test(op, every_kind_survives_its_encoding)
{
    const struct ms_compare compares[] = {
        {.target = MS_COMPARE_VALUE,
         .relation = MS_RELATION_LESS,
         .range = KEYS("a", "b"),
         .value = (const uint8_t *)"v",
         .value_bytes = 1},
        {.target = MS_COMPARE_LEASE,
         .relation = MS_RELATION_NOT_EQUAL,
         .range = KEYS("k", ""),
         .number = UINT64_MAX},
    };
    const struct ms_op inner[] = {PUT("n", ""), RANGE("a", "\0")};
    const struct ms_op then[] = {
        {.kind = MS_OP_PUT,
         .flags = MS_OP_PREV_KV | MS_OP_IGNORE_VALUE,
         .range = KEYS("key", ""),
         .put = {.lease = 77}},
        {.kind = MS_OP_TXN, .txn = {.failure = LIST(inner)}},
    };
    const struct ms_op otherwise[] = {
        {.kind = MS_OP_RANGE,
         .flags = MS_OP_KEYS_ONLY | MS_OP_COUNT_ONLY,
         .range = KEYS("x", "y"),
         .get = {.limit = 5,
                 .revision = 6,
                 .order = MS_ORDER_DESCEND,
                 .target = MS_SORT_VALUE,
                 .filter = {1, 2, 3, 4}}},
        {.kind = MS_OP_DELETE_RANGE, .flags = MS_OP_PREV_KV, .range = KEYS("d", "e")},
    };
    const struct ms_op op = {.kind = MS_OP_TXN,
                             .txn = {.compares = compares,
                                     .compare_count = 2,
                                     .success = LIST(then),
                                     .failure = LIST(otherwise)}};
    const struct ms_op *get;

    cr_assert_eq(ms_op_check(&op), MS_RESULT_OK);
    round_trip(&op);
    round_trip(&then[0]);
    round_trip(&otherwise[1]);
    round_trip(&otherwise[0]);
    get = &tree.ops[0];
    cr_assert_eq(ms_op_decode((const uint8_t *)"", 0, &tree), MS_ECORRUPT);
    cr_assert_eq(get->get.limit, 5);
    cr_assert_eq(get->get.filter.max_create_revision, 4);
}

Test(op, invalid_encoding_is_corrupt)
{
    static const size_t fixed[] = {0, 1, 2, 3};
    const struct ms_op op = PUT("key", "value");
    uint8_t data[64];
    size_t bytes = ms_op_encoded_bytes(&op);

    ms_op_encode(&op, data);
    for (size_t i = 0; i < sizeof(fixed) / sizeof(fixed[0]); i++) {
        data[fixed[i]] ^= 0x80;
        cr_assert_eq(ms_op_decode(data, bytes, &tree), MS_ECORRUPT, "byte %zu", fixed[i]);
        data[fixed[i]] ^= 0x80;
    }
    cr_assert_eq(ms_op_decode(data, bytes, &tree), MS_OK);
    data[4]--; /* make the length field shorter than the content */
    cr_assert_eq(ms_op_decode(data, bytes, &tree), MS_ECORRUPT);
}

static enum ms_result_code check_list(const struct ms_op *ops, size_t count)
{
    const struct ms_op op = {.kind = MS_OP_TXN, .txn = {.success = {ops, count}}};
    const struct ms_op other = {.kind = MS_OP_TXN, .txn = {.failure = {ops, count}}};
    enum ms_result_code code = ms_op_check(&op);

    cr_assert_eq(ms_op_check(&other), code, "both branches are checked");
    return code;
}

#define CHECK(...)                                  \
    check_list((const struct ms_op[]){__VA_ARGS__}, \
               sizeof((const struct ms_op[]){__VA_ARGS__}) / sizeof(struct ms_op))

Test(op, keys_and_flags_are_checked)
{
    static uint8_t long_key[MS_KEY_BYTES_MAX + 2];
    struct ms_op put = PUT("", "v");
    struct ms_op range = RANGE("a", "b");
    const struct ms_compare empty = {.range = KEYS("", "")};
    const struct ms_op compare = {.kind = MS_OP_TXN,
                                  .txn = {.compares = &empty, .compare_count = 1}};

    cr_assert_eq(ms_op_check(&put), MS_RESULT_EMPTY_KEY);
    cr_assert_eq(ms_op_check(&compare), MS_RESULT_EMPTY_KEY);
    put.range.key = long_key;
    put.range.key_bytes = MS_KEY_BYTES_MAX;
    cr_assert_eq(ms_op_check(&put), MS_RESULT_OK);
    put.range.key_bytes++;
    cr_assert_eq(ms_op_check(&put), MS_RESULT_KEY_TOO_LONG);
    put.range.key_bytes = 1;
    put.flags = MS_OP_IGNORE_VALUE;
    cr_assert_eq(ms_op_check(&put), MS_RESULT_VALUE_PROVIDED);
    put.flags = MS_OP_IGNORE_LEASE;
    cr_assert_eq(ms_op_check(&put), MS_RESULT_OK);
    put.put.lease = 1;
    cr_assert_eq(ms_op_check(&put), MS_RESULT_LEASE_PROVIDED);
    range.range.end = long_key;
    range.range.end_bytes = MS_RANGE_END_BYTES_MAX;
    cr_assert_eq(ms_op_check(&range), MS_RESULT_OK);
    range.range.end_bytes++;
    cr_assert_eq(ms_op_check(&range), MS_RESULT_KEY_TOO_LONG);
}

Test(op, range_may_start_after_the_longest_key)
{
    static uint8_t long_key[MS_KEY_BYTES_MAX + 2];
    struct ms_op op = RANGE("", "b");

    op.range.key = long_key;
    op.range.key_bytes = MS_KEY_BYTES_MAX + 2;
    cr_assert_eq(ms_op_check(&op), MS_RESULT_KEY_TOO_LONG);
    op.range.key_bytes--;
    cr_assert_eq(ms_op_check(&op), MS_RESULT_OK);
    round_trip(&op);
    op.range.end_bytes = 0;
    cr_assert_eq(ms_op_check(&op), MS_RESULT_KEY_TOO_LONG,
                 "a single key must not exceed MS_KEY_BYTES_MAX");
}

Test(op, operations_on_the_same_key_are_rejected)
{
    const struct ms_op put_d[] = {PUT("d", "1")};
    const struct ms_op delete_d[] = {DELETE("a", "\0")};
    const struct ms_op nested_put = {.kind = MS_OP_TXN, .txn = {.success = LIST(put_d)}};
    const struct ms_op nested_delete = {.kind = MS_OP_TXN, .txn = {.failure = LIST(delete_d)}};
    const struct ms_op either = {.kind = MS_OP_TXN,
                                 .txn = {.success = LIST(put_d), .failure = LIST(put_d)}};

    cr_assert_eq(CHECK(PUT("d", "1"), PUT("d", "2")), MS_RESULT_DUPLICATE_KEY);
    cr_assert_eq(CHECK(PUT("d", "1"), PUT("e", "2")), MS_RESULT_OK);
    cr_assert_eq(CHECK(PUT("d1", "1"), DELETE("d", "e")), MS_RESULT_DUPLICATE_KEY);
    cr_assert_eq(CHECK(DELETE("d", "e"), PUT("d1", "1")), MS_RESULT_DUPLICATE_KEY);
    /* the delete range is empty */
    cr_assert_eq(CHECK(DELETE("e", "d"), PUT("d1", "1")), MS_RESULT_OK);
    cr_assert_eq(CHECK(DELETE("d", ""), PUT("d", "1")), MS_RESULT_DUPLICATE_KEY);
    cr_assert_eq(CHECK(DELETE("d", ""), DELETE("a", "z"), RANGE("d", "")), MS_RESULT_OK);
    cr_assert_eq(CHECK(nested_put, PUT("d", "2")), MS_RESULT_DUPLICATE_KEY);
    cr_assert_eq(CHECK(PUT("d", "2"), nested_put), MS_RESULT_DUPLICATE_KEY);
    cr_assert_eq(CHECK(nested_put, nested_delete), MS_RESULT_DUPLICATE_KEY);
    cr_assert_eq(CHECK(nested_delete, nested_put), MS_RESULT_DUPLICATE_KEY);
    cr_assert_eq(CHECK(either), MS_RESULT_OK);
    cr_assert_eq(CHECK(either, either), MS_RESULT_DUPLICATE_KEY);
}

Test(op, numbers_of_operations_are_limited)
{
    static struct ms_op many[MS_TXN_OPS_DEFAULT + 1];
    static struct ms_compare compares[MS_TXN_OPS_DEFAULT + 1];
    struct ms_op txn = {.kind = MS_OP_TXN};
    struct ms_op nested[64];

    for (size_t i = 0; i <= MS_TXN_OPS_DEFAULT; i++) {
        many[i] = (struct ms_op)RANGE("k", "");
        compares[i] = (struct ms_compare){.range = KEYS("k", "")};
    }
    txn.txn.success = (struct ms_op_list){many, MS_TXN_OPS_DEFAULT};
    txn.txn.failure = (struct ms_op_list){many, MS_TXN_OPS_DEFAULT};
    cr_assert_eq(ms_op_check(&txn), MS_RESULT_OK);
    round_trip(&txn);
    txn.txn.failure.count++;
    cr_assert_eq(ms_op_check(&txn), MS_RESULT_TOO_MANY_OPS);
    txn.txn.failure.count = 0;
    txn.txn.compares = compares;
    txn.txn.compare_count = MS_TXN_OPS_DEFAULT + 1;
    cr_assert_eq(ms_op_check(&txn), MS_RESULT_TOO_MANY_OPS);
    /*
     * The operations of the outer transaction count toward the operation limit of each nested
     * transaction.
     */
    for (size_t i = 0; i < 64; i++) {
        nested[i] = (struct ms_op){.kind = MS_OP_TXN, .txn = {.success = {many, i == 0 ? 64 : 1}}};
    }
    txn = (struct ms_op){.kind = MS_OP_TXN, .txn = {.success = {nested, 64}}};
    cr_assert_eq(ms_op_check(&txn), MS_RESULT_OK);
    nested[0].txn.success.count++;
    cr_assert_eq(ms_op_check(&txn), MS_RESULT_TOO_MANY_OPS);
    /* The total number of operations across all nested transactions is also limited. */
    for (size_t i = 0; i < 64; i++) {
        nested[i].txn.success.count = 15;
    }
    cr_assert_eq(ms_op_check(&txn), MS_RESULT_OK);
    round_trip(&txn);
    nested[0].txn.success.count = 16;
    cr_assert_eq(ms_op_check(&txn), MS_RESULT_TOO_MANY_OPS);
}

Test(op, depth_is_limited)
{
    struct ms_op nested[MS_TXN_DEPTH_MAX + 1];
    uint8_t *data;
    size_t bytes;

    for (size_t i = 0; i <= MS_TXN_DEPTH_MAX; i++) {
        nested[i] = (struct ms_op){.kind = MS_OP_TXN};
        if (i > 0) {
            nested[i].txn.success = (struct ms_op_list){&nested[i - 1], 1};
        }
    }
    cr_assert_eq(ms_op_check(&nested[MS_TXN_DEPTH_MAX - 1]), MS_RESULT_OK);
    round_trip(&nested[MS_TXN_DEPTH_MAX - 1]);
    cr_assert_eq(ms_op_check(&nested[MS_TXN_DEPTH_MAX]), MS_RESULT_TXN_TOO_DEEP);
    bytes = ms_op_encoded_bytes(&nested[MS_TXN_DEPTH_MAX]);
    data = malloc(bytes);
    cr_assert_not_null(data);
    ms_op_encode(&nested[MS_TXN_DEPTH_MAX], data);
    cr_assert_eq(ms_op_decode(data, bytes, &tree), MS_ECORRUPT);
    free(data);
}

Test(op, key_ranges_match_etcd_semantics)
{
    const struct ms_key_range one = KEYS("b", "");
    const struct ms_key_range some = KEYS("b", "d");
    const struct ms_key_range open = KEYS("b", "\0");
    const struct ms_key_range none = KEYS("d", "b");

    cr_assert(ms_key_range_has(&one, (const uint8_t *)"b", 1));
    cr_assert(!ms_key_range_has(&one, (const uint8_t *)"ba", 2));
    cr_assert(ms_key_range_has(&some, (const uint8_t *)"b", 1));
    cr_assert(ms_key_range_has(&some, (const uint8_t *)"czz", 3));
    cr_assert(!ms_key_range_has(&some, (const uint8_t *)"d", 1));
    cr_assert(!ms_key_range_has(&some, (const uint8_t *)"a", 1));
    cr_assert(ms_key_range_has(&open, (const uint8_t *)"zzz", 3));
    cr_assert(!ms_key_range_has(&open, (const uint8_t *)"a", 1));
    cr_assert(!ms_key_range_has(&none, (const uint8_t *)"c", 1));
}
