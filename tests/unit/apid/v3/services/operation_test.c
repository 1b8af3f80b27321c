/*
 * Tests signed-to-unsigned conversions of KV requests, and edge cases that recorded client traffic
 * does not cover.
 */
#include "apid/v3/services/operation.h"

#include <stdlib.h>

#include "common/read/outline.h"
#include "common/v3/proto.h"
#include "tests/unit/common/v3/fixture.h"

Test(operation, negative_numbers_mean_what_they_do_in_etcd)
{
    const struct v3_range_request request = {.key = MS_BYTES_LITERAL("a"),
                                             .limit = -1,
                                             .revision = -5,
                                             .min_mod_revision = -1,
                                             .max_create_revision = -1};
    struct ms_op op;

    cr_assert_eq(v3_range_operation(&request, &op), V3_ERROR_NONE);
    cr_assert_eq(op.get.limit, 0);
    cr_assert_eq(op.get.revision, 0);
    cr_assert_eq(op.get.filter.min_mod_revision, 0);
    cr_assert_eq(op.get.filter.min_create_revision, UINT64_MAX,
                 "a negative maximum revision must match no key");
}

Test(operation, a_lease_may_be_a_negative_number)
{
    const struct v3_put_request request = {.key = MS_BYTES_LITERAL("a"), .lease = -7};
    struct ms_op op;

    v3_put_operation(&request, &op);
    cr_assert_eq((int64_t)op.put.lease, -7);
}

Test(operation, operand_that_does_not_match_the_target_is_zero)
{
    struct v3_compare compare = {.key = MS_BYTES_LITERAL("a"),
                                 .target = V3_COMPARE_MOD,
                                 .which = V3_OPERAND_VERSION,
                                 .version = 3};
    const struct v3_txn_request request = {.compare = {.items = &compare, .count = 1}};
    struct ms_op op;

    cr_assert_eq(v3_txn_operation(&request, &arena, &op), V3_ERROR_NONE);
    cr_assert_eq(op.txn.compares[0].number, 0);
    compare.which = V3_OPERAND_MOD;
    compare.mod_revision = 4;
    cr_assert_eq(v3_txn_operation(&request, &arena, &op), V3_ERROR_NONE);
    cr_assert_eq(op.txn.compares[0].number, 4);
    compare.result = V3_COMPARE_NOT_EQUAL + 1;
    cr_assert_eq(v3_txn_operation(&request, &arena, &op), V3_ERROR_BAD_COMPARE);
}

Test(operation, too_many_operations_are_rejected_without_allocating)
{
    struct v3_request_op *ops = calloc(MS_TXN_TREE_MAX + 1, sizeof(*ops));
    const struct v3_txn_request request = {.failure = {.items = ops, .count = MS_TXN_TREE_MAX + 1}};
    const size_t before = arena.limit_bytes;
    struct ms_op op;

    cr_assert_eq(v3_txn_operation(&request, &arena, &op), V3_ERROR_TOO_MANY_OPS);
    cr_assert_eq(arena.limit_bytes, before);
    free(ops);
}

/* A response that exceeds the arena's limit fails instead of being truncated. */
Test(operation, response_larger_than_the_arena_fails)
{
    const struct ms_kv kv = {.key = (const uint8_t *)"a", .key_bytes = 1};
    const struct ms_op_result result = {
        .kind = MS_OP_RANGE, .keys = 1, .kvs = {.one = &kv, .count = 1}};
    struct v3_range_response response;

    cr_assert(v3_range_build_response(&result, &arena, &response));
    cr_assert_eq(response.kvs.count, 1);
    cr_assert(span_is(response.kvs.items[0].key, "a"));
    arena.limit_bytes = 16;
    cr_assert_not(v3_range_build_response(&result, &arena, &response));
}

/* The length of a large gRPC response is computed from an outline, before the keys are encoded. */
Test(operation, an_outline_has_the_exact_protobuf_size_of_its_keys)
{
    for (unsigned bit = 0; bit < 64; bit++) {
        for (uint64_t less = 0; less < 32; less++) {
            const uint64_t number = (UINT64_C(1) << bit) - less;
            const struct ms_kv kv = {.key_bytes = 1 + number % MS_KEY_BYTES_MAX,
                                     .value_bytes = (uint32_t)number,
                                     .create_revision = number,
                                     .mod_revision = number + 1,
                                     .version = less,
                                     .lease = number};
            struct v3_key_value converted;
            const struct v3_range_response response = {.kvs = {.items = &converted, .count = 1}};
            struct ms_outline outline = {0};

            v3_convert_kv(&kv, &converted);
            ms_outline_count(&outline, &kv);
            cr_assert_eq(outline.message_bytes,
                         v3_proto.max_encoded_bytes(&v3_range_response_type, &response));
        }
    }
}
