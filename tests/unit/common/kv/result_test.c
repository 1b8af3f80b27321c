/*
 * Tests the encoding of results.
 */
#include "common/kv/result.h"

#include <criterion/criterion.h>
#include <string.h>

static struct ms_kv kv_of(const char *key, const char *value)
{
    return (struct ms_kv){.key = (const uint8_t *)key,
                          .key_bytes = strlen(key),
                          .value = (const uint8_t *)value,
                          .value_bytes = strlen(value),
                          .create_revision = 2,
                          .mod_revision = 3,
                          .version = 4,
                          .lease = 5};
}

/* Writes a transaction result that contains every kind of result. */
static void write_all(struct ms_result_writer *writer)
{
    const struct ms_kv kv = kv_of("key", "value");
    const struct ms_kv bare = kv_of("k", "");
    size_t txn = 0;
    size_t at = 0;

    cr_assert_eq(ms_result_begin(writer, MS_OP_TXN, &txn), MS_OK);
    cr_assert_eq(ms_result_begin(writer, MS_OP_PUT, &at), MS_OK);
    cr_assert_eq(ms_result_kv(writer, &kv), MS_OK);
    ms_result_end(writer, at,
                  &(struct ms_result_summary){.flags = MS_OP_RESULT_PREV_KV, .revision = 9});
    cr_assert_eq(ms_result_begin(writer, MS_OP_DELETE_RANGE, &at), MS_OK);
    ms_result_end(writer, at, &(struct ms_result_summary){.revision = 9, .keys = 7});
    cr_assert_eq(ms_result_begin(writer, MS_OP_RANGE, &at), MS_OK);
    cr_assert_eq(ms_result_kv(writer, &kv), MS_OK);
    cr_assert_eq(ms_result_kv(writer, &bare), MS_OK);
    ms_result_end(writer, at,
                  &(struct ms_result_summary){
                      .flags = MS_OP_RESULT_MORE, .revision = 9, .keys = 100, .count = 2});
    cr_assert_eq(ms_result_begin(writer, MS_OP_TXN, &at), MS_OK);
    ms_result_end(writer, at, &(struct ms_result_summary){.revision = 9});
    ms_result_end(
        writer, txn,
        &(struct ms_result_summary){.flags = MS_OP_RESULT_SUCCEEDED, .revision = 10, .count = 4});
}

static void read_all(const uint8_t *body, size_t bytes)
{
    struct ms_op_result txn;
    struct ms_op_result one;
    struct ms_kv kv;

    cr_assert_eq(ms_op_result_decode(body, bytes, &txn), MS_OK);
    cr_assert_eq(txn.kind, MS_OP_TXN);
    cr_assert_eq(txn.flags, MS_OP_RESULT_SUCCEEDED);
    cr_assert_eq(txn.revision, 10);
    cr_assert(ms_result_list_next(&txn.list, &one));
    cr_assert_eq(one.kind, MS_OP_PUT);
    cr_assert(ms_kv_list_next(&one.kvs, &kv));
    cr_assert_eq(memcmp(kv.key, "key", 3), 0);
    cr_assert_eq(memcmp(kv.value, "value", 5), 0);
    cr_assert_eq(kv.create_revision, 2);
    cr_assert_eq(kv.mod_revision, 3);
    cr_assert_eq(kv.version, 4);
    cr_assert_eq(kv.lease, 5);
    cr_assert(!ms_kv_list_next(&one.kvs, &kv));
    cr_assert(ms_result_list_next(&txn.list, &one));
    cr_assert_eq(one.kind, MS_OP_DELETE_RANGE);
    cr_assert_eq(one.keys, 7);
    cr_assert_eq(one.kvs.count, 0);
    cr_assert(ms_result_list_next(&txn.list, &one));
    cr_assert_eq(one.kind, MS_OP_RANGE);
    cr_assert_eq(one.flags, MS_OP_RESULT_MORE);
    cr_assert_eq(one.keys, 100);
    cr_assert(ms_kv_list_next(&one.kvs, &kv));
    cr_assert(ms_kv_list_next(&one.kvs, &kv));
    cr_assert_eq(kv.value_bytes, 0);
    cr_assert(ms_result_list_next(&txn.list, &one));
    cr_assert_eq(one.kind, MS_OP_TXN);
    cr_assert_eq(one.flags, 0);
    cr_assert(!ms_result_list_next(&one.list, &one));
    cr_assert(!ms_result_list_next(&txn.list, &one));
}

Test(result, round_trip)
{
    struct ms_result_writer writer = {.limit = MS_RESULT_BODY_MAX};
    struct ms_op_result out;

    write_all(&writer);
    read_all(writer.data, writer.used);
    for (size_t cut = 0; cut < writer.used; cut++) {
        cr_assert_eq(ms_op_result_decode(writer.data, cut, &out), MS_ECORRUPT, "%zu bytes", cut);
    }
    ms_result_writer_fini(&writer);
}

Test(result, writer_enforces_its_limit)
{
    const struct ms_kv kv = kv_of("key", "value");
    struct ms_result_writer writer = {.limit = 60};
    size_t at = 0;

    cr_assert_eq(ms_result_begin(&writer, MS_OP_PUT, &at), MS_OK);
    cr_assert_eq(ms_result_kv(&writer, &kv), MS_EFULL);
    cr_assert_eq(writer.used, 16);
    writer.limit = 64;
    cr_assert_eq(ms_result_kv(&writer, &kv), MS_OK);
    cr_assert_eq(writer.used, 64);
    ms_result_writer_fini(&writer);
}

Test(result, lease_result_round_trip)
{
    const struct ms_lease_result in = {.lease = UINT64_MAX, .ttl_s = 60};
    struct ms_lease_result out;
    uint8_t body[MS_LEASE_RESULT_BYTES];

    ms_lease_result_encode(&in, body);
    cr_assert_eq(ms_lease_result_decode(body, sizeof(body), &out), MS_OK);
    cr_assert_eq(out.lease, in.lease);
    cr_assert_eq(out.ttl_s, 60);
    cr_assert_eq(ms_lease_result_decode(body, sizeof(body) - 1, &out), MS_ECORRUPT);
}
