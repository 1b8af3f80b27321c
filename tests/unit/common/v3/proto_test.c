/*
 * Tests the protobuf codec against the output of protoc and against malformed input.
 */
#include "common/v3/proto.h"

#include "tests/unit/common/v3/fixture.h"

/*
 * protoc --encode=etcdserverpb.TxnRequest:
 *   compare { result: GREATER target: MOD key: "a" mod_revision: 300 range_end: "b" }
 *   success { request_put { key: "a" value: "1" lease: -1 prev_kv: true } }
 *   success { request_txn { failure { request_range { key: "c" limit: 5 } } } }
 *   failure { request_delete_range { } }
 */
static const char txn_bytes[] =
    "\x0a\x0e\x08\x01\x10\x02\x1a\x01\x61\x30\xac\x02\x82\x04\x01\x62\x12\x15\x12\x13\x0a\x01\x61"
    "\x12\x01\x31\x18\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01\x20\x01\x12\x0b\x22\x09\x1a\x07\x0a"
    "\x05\x0a\x01\x63\x18\x05\x1a\x02\x1a\x00";

Test(v3_proto, a_transaction_is_read_and_written_as_protoc_does)
{
    const struct ms_bytes text = {(const uint8_t *)txn_bytes, sizeof(txn_bytes) - 1};
    struct v3_txn_request txn;
    const struct v3_compare *compare;
    const struct v3_txn_request *inner;

    cr_assert_eq(decode_span(&v3_proto, &v3_txn_request_type, text, &txn), MS_OK);
    cr_assert(txn.compare.count == 1 && txn.success.count == 2 && txn.failure.count == 1);
    compare = &txn.compare.items[0];
    cr_assert(compare->result == V3_COMPARE_GREATER && compare->target == V3_COMPARE_MOD);
    cr_assert(compare->which == V3_OPERAND_MOD && compare->mod_revision == 300);
    cr_assert(span_is(compare->key, "a") && span_is(compare->range_end, "b"));
    cr_assert_eq(txn.success.items[0].which, V3_REQUEST_PUT);
    cr_assert_eq(txn.success.items[0].request_put->lease, -1);
    cr_assert_eq(txn.success.items[1].which, V3_REQUEST_TXN);
    inner = txn.success.items[1].request_txn;
    cr_assert_eq(inner->failure.items[0].request_range->limit, 5);
    cr_assert_eq(txn.failure.items[0].which, V3_REQUEST_DELETE_RANGE);
    cr_assert(encodes_as(&v3_proto, &v3_txn_request_type, &txn, text));
}

Test(v3_proto, repeated_numbers_may_be_packed_or_unpacked)
{
    struct v3_watch_create_request watch;

    cr_assert_eq(READ(&v3_proto, &v3_watch_create_request_type, "\x28\x01\x2a\x02\x00\x01", &watch),
                 MS_OK);
    cr_assert_eq(watch.filters.count, 3);
    cr_assert_eq(watch.filters.items[0], V3_FILTER_NODELETE);
    cr_assert_eq(watch.filters.items[1], V3_FILTER_NOPUT);
    cr_assert(encodes_as(&v3_proto, &v3_watch_create_request_type, &watch,
                         MS_BYTES_LITERAL("\x2a\x03\x01\x00\x01")));
}

Test(v3_proto, last_duplicate_field_wins_and_messages_merge)
{
    struct v3_range_response range;
    struct v3_request_op op;

    /*
     * The input has these fields, in order: count 1, count 2, header { revision 5 }, header {
     * raft_term 6 }.
     */
    cr_assert_eq(READ(&v3_proto, &v3_range_response_type,
                      "\x20\x01\x20\x02\x0a\x02\x18\x05\x0a\x02\x20\x06", &range),
                 MS_OK);
    cr_assert(range.count == 2 && range.header->revision == 5 && range.header->raft_term == 6);

    /*
     * The input sets the oneof to a range request and then to a put request. The put must not
     * inherit the range request's key.
     */
    cr_assert_eq(READ(&v3_proto, &v3_request_op_type, "\x0a\x03\x0a\x01\x61\x12\x02\x20\x01", &op),
                 MS_OK);
    cr_assert(op.which == V3_REQUEST_PUT && op.request_put->prev_kv);
    cr_assert_eq(op.request_put->key.len_bytes, 0);
}

Test(v3_proto, unknown_fields_are_skipped)
{
    struct v3_put_request put;

    /* Unknown field 99 as varint, fixed64, bytes, nested group and fixed32, followed by the key. */
    cr_assert_eq(READ(&v3_proto, &v3_put_request_type,
                      "\x98\x06\x80\x01\x99\x06\x00\x00\x00\x00\x00\x00\x00\x00\x9a\x06\x01x"
                      "\x9b\x06\x0b\x08\x01\x0c\x9c\x06\x9d\x06\x00\x00\x00\x00\x0a\x01k",
                      &put),
                 MS_OK);
    cr_assert(span_is(put.key, "k"));
    cr_assert(encodes_as(&v3_proto, &v3_put_request_type, &put, MS_BYTES_LITERAL("\x0a\x01k")));
}

Test(v3_proto, malformed_input_is_rejected)
{
    static const struct ms_bytes texts[] = {
        MS_BYTES_LITERAL("\x0a"),         /* Missing length. */
        MS_BYTES_LITERAL("\x0a\x02\x61"), /* Length exceeds the input. */
        MS_BYTES_LITERAL("\x0a\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01"), /* Length of 2^64 - 1. */
        MS_BYTES_LITERAL("\x08\x01"),     /* Key encoded as a varint. */
        MS_BYTES_LITERAL("\x1a\x01\x61"), /* Lease encoded as bytes. */
        MS_BYTES_LITERAL("\x18\x80"),     /* Truncated varint. */
        MS_BYTES_LITERAL("\x18\xff\xff\xff\xff\xff\xff\xff\xff\xff\x02"), /* Varint over 64 bits. */
        MS_BYTES_LITERAL(
            "\x18\x80\x80\x80\x80\x80\x80\x80\x80\x80\x80\x80\x01"), /* Varint over 10 bytes. */
        MS_BYTES_LITERAL("\x00\x01"),                                /* Field number 0. */
        MS_BYTES_LITERAL("\x9e\x06"),                                /* Invalid wire type. */
        MS_BYTES_LITERAL("\x9b\x06\x08\x01"),                        /* Unterminated group. */
        MS_BYTES_LITERAL("\x9c\x06"), /* Group end without a start. */
    };
    struct v3_authenticate_request user;
    struct v3_put_request put;

    for (size_t i = 0; i < sizeof(texts) / sizeof(texts[0]); i++) {
        cr_assert_eq(decode_span(&v3_proto, &v3_put_request_type, texts[i], &put), MS_EINVAL, "%zu",
                     i);
    }
    cr_assert_eq(READ(&v3_proto, &v3_put_request_type, "\x0a\x01\xff", &put), MS_OK);
    cr_assert_eq(READ(&v3_proto, &v3_authenticate_request_type, "\x0a\x01\xff", &user), MS_EINVAL);
}

/* Builds deeply nested transactions, each the only operation of its parent. */
Test(v3_proto, depth_and_memory_have_a_limit)
{
    static uint8_t text[1 << 20];
    struct v3_txn_request txn;
    uint8_t *at = text + sizeof(text);
    struct ms_bytes span;

    for (int depth = 1; depth < 100000; depth++) {
        size_t length = (size_t)(text + sizeof(text) - at);

        at -= 4; /* Protobuf allows a length to use more varint bytes than necessary. */
        at[3] = (uint8_t)(length >> 14 & 0x7f);
        at[2] = (uint8_t)(length >> 7 | 0x80);
        at[1] = (uint8_t)(length | 0x80);
        at[0] = depth % 2 == 1 ? 0x22 : 0x12;
        span = (struct ms_bytes){at, (size_t)(text + sizeof(text) - at)};
        if (depth == V3_DEPTH_MAX - 2 || depth == V3_DEPTH_MAX || depth == 99998) {
            cr_assert_eq(v3_proto.decode(&v3_txn_request_type, &span, &arena, &txn, NULL),
                         depth < V3_DEPTH_MAX ? MS_OK : MS_EFULL, "%d", depth);
        }
    }

    for (size_t i = 0; i < sizeof(text); i += 2) {
        memcpy(text + i, "\x12", 2);
    }
    span = (struct ms_bytes){text, sizeof(text)};
    cr_assert_eq(v3_proto.decode(&v3_txn_request_type, &span, &arena, &txn, NULL), MS_EFULL);
}
