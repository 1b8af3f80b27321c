/*
 * Tests read-only transactions and their comparisons, using a fake reader.
 */
#include "common/read/read_txn.h"

#include "tests/unit/common/read/fake_kv_reader.h"

static struct fake_kv_reader fake;

static struct ms_op range_of(const char *key, const char *end)
{
    return (struct ms_op){.kind = MS_OP_RANGE, .range = fake_range(key, end)};
}

static void fill(void)
{
    fake = (struct fake_kv_reader){.revision = 1};
    fake_put(&fake, "a", "1");
    fake_put(&fake, "b", "2");
    fake_put(&fake, "a", "3");
}

static bool holds(struct ms_compare compare)
{
    const struct ms_kv_reader kv_reader = fake_kv_reader(&fake);
    bool result = false;

    cr_assert_eq(ms_compare_read(&kv_reader, &compare, &result), MS_OK);
    return result;
}

Test(read_txn, compares_hold_for_all_keys_of_a_range)
{
    struct ms_compare compare = {.target = MS_COMPARE_VERSION,
                                 .relation = MS_RELATION_GREATER,
                                 .range = fake_range("a", "c")};

    fill();
    cr_assert(holds(compare));
    compare.number = 1;
    cr_assert(!holds(compare));
    compare.range = fake_range("a", "");
    cr_assert(holds(compare));
    compare.range = fake_range("x", "y");
    cr_assert(!holds(compare));
    compare.relation = MS_RELATION_LESS;
    cr_assert(holds(compare));
    compare.range = fake_range("y", "x");
    cr_assert(holds(compare));
    compare.target = MS_COMPARE_VALUE;
    compare.relation = MS_RELATION_NOT_EQUAL;
    cr_assert(!holds(compare));
}

Test(read_txn, is_read_checks_every_branch)
{
    const struct ms_op put = {.kind = MS_OP_PUT, .range = fake_range("a", "")};
    const struct ms_op range = range_of("a", "");
    const struct ms_op inner = {.kind = MS_OP_TXN, .txn = {.failure = {&put, 1}}};
    struct ms_op txn = {.kind = MS_OP_TXN, .txn = {.success = {&range, 1}}};

    cr_assert(ms_op_is_read(&range));
    cr_assert(ms_op_is_read(&txn));
    cr_assert(!ms_op_is_read(&put));
    txn.txn.failure = (struct ms_op_list){&inner, 1};
    cr_assert(!ms_op_is_read(&txn));
}

Test(read_txn, executes_a_read_only_transaction)
{
    const struct ms_kv_reader kv_reader = fake_kv_reader(&fake);
    const struct ms_compare compare = {.target = MS_COMPARE_MOD,
                                       .relation = MS_RELATION_EQUAL,
                                       .range = fake_range("b", ""),
                                       .number = 3};
    const struct ms_op ops[] = {range_of("a", "c"), range_of("x", "")};
    struct ms_op txn = {.kind = MS_OP_TXN,
                        .txn = {.compares = &compare, .compare_count = 1, .success = {ops, 2}}};
    struct ms_result_writer writer = {.limit = MS_RESULT_BODY_MAX};
    enum ms_result_code code = MS_RESULT_INVALID;
    struct ms_op_result result;
    struct ms_op_result one;

    fill();
    cr_assert_eq(ms_op_read(&kv_reader, &txn, &writer, &code), MS_OK);
    cr_assert_eq(code, MS_RESULT_OK);
    cr_assert_eq(ms_op_result_decode(writer.data, writer.used, &result), MS_OK);
    cr_assert_eq(result.flags, MS_OP_RESULT_SUCCEEDED);
    cr_assert_eq(result.revision, 4);
    cr_assert(ms_result_list_next(&result.list, &one));
    cr_assert_eq(one.keys, 2);
    cr_assert_eq(one.kvs.count, 2);
    cr_assert(ms_result_list_next(&result.list, &one));
    cr_assert_eq(one.keys, 0);
    cr_assert(!ms_result_list_next(&result.list, &one));
    ms_result_writer_fini(&writer);
}

Test(read_txn, failed_read_sets_code_and_appends_nothing)
{
    const struct ms_kv_reader kv_reader = fake_kv_reader(&fake);
    struct ms_op ops[] = {range_of("a", "c"), range_of("a", "")};
    const struct ms_op txn = {.kind = MS_OP_TXN, .txn = {.success = {ops, 2}}};
    struct ms_result_writer writer = {.limit = MS_RESULT_BODY_MAX};
    enum ms_result_code code = MS_RESULT_OK;

    fill();
    ops[1].get.revision = 5;
    cr_assert_eq(ms_op_read(&kv_reader, &txn, &writer, &code), MS_OK);
    cr_assert_eq(code, MS_RESULT_FUTURE_REVISION);
    cr_assert_eq(writer.used, 0);
    fake.compact_revision = 3;
    ops[1].get.revision = 2;
    cr_assert_eq(ms_op_read(&kv_reader, &txn, &writer, &code), MS_OK);
    cr_assert_eq(code, MS_RESULT_COMPACTED);
    ops[1].get.revision = 0;
    writer.limit = 100;
    cr_assert_eq(ms_op_read(&kv_reader, &txn, &writer, &code), MS_OK);
    cr_assert_eq(code, MS_RESULT_RESULT_TOO_LARGE);
    cr_assert_eq(writer.used, 0);
    ms_result_writer_fini(&writer);
}
