/*
 * Tests that an incremental scan returns the same result as a single read.
 */
#include "common/read/incremental_scan.h"

#include "common/read/read_txn.h"
#include "tests/unit/common/read/fake_kv_reader.h"

static struct fake_kv_reader fake;

/*
 * Compares a single read with an incremental scan, modifying the keys between the steps of the
 * scan.
 */
static void expect_same_result(const struct ms_op *op, size_t allowed_bytes)
{
    static const char *const keys[] = {"c", "a", "e", "b", "d", "a", "f"};
    const struct ms_kv_reader kv_reader = fake_kv_reader(&fake);
    struct ms_result_writer whole = {.limit = MS_READ_BODY_MAX};
    struct ms_result_writer incremental = whole;
    struct ms_op_reader reader;
    enum ms_result_code code;
    struct ms_incremental_scan scan;
    struct ms_kv_reader step_reader;
    size_t steps = 0;
    int rc;

    fake = (struct fake_kv_reader){.revision = 1};
    for (size_t i = 0; i < 6; i++) {
        fake_put(&fake, keys[i], keys[i + 1]);
    }
    cr_assert_eq(ms_op_read(&kv_reader, op, &whole, &code), MS_OK);
    ms_incremental_scan_init(&scan);
    ms_op_reader_init(&reader, op, &incremental);
    do {
        cr_assert_eq(ms_incremental_scan_begin(&scan, &kv_reader, allowed_bytes, &step_reader),
                     MS_OK);
        rc = ms_op_reader_run(&reader, &step_reader, &code);
        fake_delete(&fake, keys[steps++ % 7]);
        fake_put(&fake, keys[steps % 7], "new");
    } while (rc == MS_EAGAIN);
    cr_assert_eq(rc, MS_OK);
    cr_assert_gt(steps, 1);
    cr_assert_eq(incremental.used, whole.used);
    cr_assert_arr_eq(incremental.data, whole.data, whole.used);
    ms_op_reader_fini(&reader);
    ms_result_writer_fini(&incremental);
    ms_result_writer_fini(&whole);
}

Test(incremental_scan, an_operation_may_pause_anywhere)
{
    const struct ms_key_range all = fake_open_range("a");
    const struct ms_compare compares[] = {
        {.relation = MS_RELATION_GREATER, .range = all},
        {.relation = MS_RELATION_GREATER, .range = fake_range("x", "y")}};
    const struct ms_op ranges[] = {
        {.kind = MS_OP_RANGE, .range = all},
        {.kind = MS_OP_RANGE, .range = fake_range("b", "")},
        {.kind = MS_OP_RANGE, .range = all, .flags = MS_OP_COUNT_ONLY},
        {.kind = MS_OP_RANGE, .range = all, .get = {.limit = 2, .revision = 5}},
        {.kind = MS_OP_RANGE, .range = all, .get = {.limit = 3, .target = MS_SORT_VALUE}}};
    const struct ms_op inner[] = {
        {.kind = MS_OP_TXN, .txn = {compares, 2, .failure = {ranges, 5}}},
        {.kind = MS_OP_TXN, .txn = {compares, 1, .success = {ranges, 5}}}};
    const struct ms_op txn = {.kind = MS_OP_TXN, .txn = {compares, 1, .success = {inner, 2}}};

    for (size_t keys = 1; keys < 20; keys++) {
        expect_same_result(&txn, keys * MS_KEY_COST_BYTES);
    }
}
