/*
 * Tests that the JSON codec produces and accepts the same JSON as etcd's gateway.
 */
#include "common/v3/json.h"

#include "tests/unit/common/v3/fixture.h"

Test(v3_json, zeros_are_left_out_and_long_numbers_are_strings)
{
    struct v3_response_header header = {
        .cluster_id = UINT64_MAX, .member_id = 1, .revision = INT64_MIN};
    struct v3_key_value kvs[] = {
        {.key = MS_BYTES_LITERAL("foo"), .mod_revision = 7, .value = MS_BYTES_LITERAL("\xff\xfe")},
        {.key = MS_BYTES_LITERAL("b")},
    };
    struct v3_range_response range = {.header = &header, .more = true};
    struct v3_hash_response hash = {.hash = UINT32_MAX};

    cr_assert(encodes_as(&v3_json, &v3_range_response_type, &(struct v3_range_response){0},
                         MS_BYTES_LITERAL("{}")));
    range.kvs.items = kvs;
    range.kvs.count = 2;
    cr_assert(encodes_as(
        &v3_json, &v3_range_response_type, &range,
        MS_BYTES_LITERAL(
            "{\"header\":{\"cluster_id\":\"18446744073709551615\",\"member_id\":\"1\","
            "\"revision\":\"-9223372036854775808\"},\"kvs\":[{\"key\":\"Zm9v\","
            "\"mod_revision\":\"7\",\"value\":\"//4=\"},{\"key\":\"Yg==\"}],\"more\":true}")));
    cr_assert(encodes_as(&v3_json, &v3_hash_response_type, &hash,
                         MS_BYTES_LITERAL("{\"hash\":4294967295}")));
}

Test(v3_json, selected_oneof_case_is_encoded_even_if_zero)
{
    struct v3_compare compare = {.target = V3_COMPARE_CREATE, .which = V3_OPERAND_CREATE};
    struct v3_response_header none = {0};
    struct v3_put_response put = {.header = &none};

    cr_assert(encodes_as(&v3_json, &v3_compare_type, &compare,
                         MS_BYTES_LITERAL("{\"target\":\"CREATE\",\"create_revision\":\"0\"}")));
    cr_assert(
        encodes_as(&v3_json, &v3_put_response_type, &put, MS_BYTES_LITERAL("{\"header\":{}}")));
}

Test(v3_json, text_is_escaped_and_always_utf8)
{
    struct v3_watch_response watch = {.cancel_reason =
                                          MS_BYTES_LITERAL("\"\\\n\x1f/\xc3\xa9\xff\x7f")};
    struct v3_watch_response again;

    cr_assert(
        encodes_as(&v3_json, &v3_watch_response_type, &watch,
                   MS_BYTES_LITERAL(
                       "{\"cancel_reason\":\"\\\"\\\\\\u000a\\u001f/\xc3\xa9\xef\xbf\xbd\x7f\"}")));
    cr_assert_eq(READ(&v3_json, &v3_watch_response_type,
                      "{\"cancel_reason\":\"\\\"\\\\\\/\\b\\f\\n\\r\\t\\u00e9\\ud83d\\ude00\"}",
                      &again),
                 MS_OK);
    cr_assert(span_is(again.cancel_reason, "\"\\/\b\f\n\r\t\xc3\xa9\xf0\x9f\x98\x80"));
}

Test(v3_json, both_field_name_styles_are_accepted_and_unknown_fields_ignored)
{
    struct v3_request_op op;

    cr_assert_eq(
        READ(&v3_json, &v3_request_op_type,
             " { \"other\" : [ { \"a\" : [ -1.5e3 , true , \"\\ud800\" ] } , { } , [ ] ] ,\r\n"
             "\t\"requestPut\" : { \"prev_kv\" : true , \"ignoreValue\" : true , \"lease\" : "
             "null } } ",
             &op),
        MS_OK);
    cr_assert_eq(op.which, V3_REQUEST_PUT);
    cr_assert(op.request_put->prev_kv && op.request_put->ignore_value);
}

Test(v3_json, numbers_are_exact_as_numbers_and_as_strings)
{
    struct v3_lease_grant_request lease;
    struct v3_range_request range;

    cr_assert_eq(READ(&v3_json, &v3_lease_grant_request_type,
                      "{\"ID\":9223372036854775807,\"TTL\":\"-9223372036854775808\"}", &lease),
                 MS_OK);
    cr_assert(lease.id == INT64_MAX && lease.ttl == INT64_MIN);
    cr_assert_eq(READ(&v3_json, &v3_range_request_type,
                      "{\"sort_order\":\"DESCEND\",\"sort_target\":3,\"key\":\"_-8\"}", &range),
                 MS_OK);
    cr_assert(range.sort_order == V3_SORT_DESCEND && range.sort_target == V3_SORT_BY_MOD);
    cr_assert_eq(READ(&v3_json, &v3_range_request_type,
                      "{\"sort_order\":\"2\",\"sort_target\":\"3\",\"key\":\"_-8\"}", &range),
                 MS_OK);
    cr_assert(range.sort_order == V3_SORT_DESCEND && range.sort_target == V3_SORT_BY_MOD);
    cr_assert(span_is(range.key, "\xff\xef"));
}

/* Some clients escape the slashes in base64 text. */
Test(v3_json, base64_may_have_escapes)
{
    struct v3_put_request put;

    cr_assert_eq(READ(&v3_json, &v3_put_request_type, "{\"value\":\"\\/\\/4=\"}", &put), MS_OK);
    cr_assert(span_is(put.value, "\xff\xfe"));
}

Test(v3_json, malformed_input_is_rejected)
{
    static const char *const texts[] = {
        "hello",
        "[1,2]",
        "5",
        "\"aw==\"",
        "{\"key\":5}",
        "{\"key\":[107]}",
        "{\"key\":\"a=b\"}",
        "{\"key\":\"aw==\",}",
        "{\"key\" \"aw==\"}",
        "{\"key\":\"aw==\" \"limit\":1}",
        "{key:1}",
        "{\"limit\":1.5}",
        "{\"limit\":\"\"}",
        "{\"limit\":\" 5\"}",
        "{\"limit\":true}",
        "{\"limit\":9223372036854775808}",
        "{\"keys_only\":\"true\"}",
        "{\"keys_only\":1}",
        "{\"keys_only\":nul}",
        "{\"sort_order\":\"UP\"}",
        "{\"sort_order\":\"descend\"}",
        "{\"sort_order\":\"2x\"}",
        "{\"sort_order\":2147483648}",
        "{\"limit\":1,\"limit\":2}",
        "{\"range_end\":\"bA==\",\"rangeEnd\":\"YQ==\"}",
        "{\"other\":01}",
        "{\"other\":[1 2]}",
        "{\"other\":\"\x01\"}",
        "{\"other\":\"\xff\"}",
        "{\"other\":}",
    };
    struct v3_range_request range;
    struct v3_txn_request txn;
    struct v3_compare compare;

    for (size_t i = 0; i < sizeof(texts) / sizeof(texts[0]); i++) {
        struct ms_bytes text = {(const uint8_t *)texts[i], strlen(texts[i])};

        cr_assert_eq(decode_span(&v3_json, &v3_range_request_type, text, &range), MS_EINVAL, "%s",
                     texts[i]);
    }
    cr_assert_eq(READ(&v3_json, &v3_txn_request_type, "{\"success\":{\"request_range\":{}}}", &txn),
                 MS_EINVAL);
    cr_assert_eq(READ(&v3_json, &v3_txn_request_type, "{\"success\":[null]}", &txn), MS_EINVAL);
    cr_assert_eq(READ(&v3_json, &v3_compare_type, "{\"version\":1,\"value\":\"\"}", &compare),
                 MS_EINVAL);
}

Test(v3_json, one_message_is_decoded_at_a_time)
{
    struct v3_lease_keep_alive_request lease;
    struct ms_bytes text = MS_BYTES_LITERAL(" {\"ID\":1} {\"ID\":2}\n{\"ID\":");

    for (int64_t id = 1; id <= 2; id++) {
        cr_assert_eq(v3_json.decode(&v3_lease_keep_alive_request_type, &text, &arena, &lease, NULL),
                     MS_OK);
        cr_assert_eq(lease.id, id);
    }
    cr_assert_eq(v3_json.decode(&v3_lease_keep_alive_request_type, &text, &arena, &lease, NULL),
                 MS_EAGAIN);
    cr_assert(span_is(text, "{\"ID\":"), "incomplete input must not be consumed");
}

Test(v3_json, empty_input_is_the_empty_message)
{
    struct v3_put_request put;

    cr_assert_eq(READ(&v3_json, &v3_put_request_type, "", &put), MS_OK);
    cr_assert_eq(READ(&v3_json, &v3_put_request_type, "null", &put), MS_OK);
    cr_assert_eq(READ(&v3_json, &v3_put_request_type, "{}", &put), MS_OK);
    cr_assert_eq(put.key.len_bytes, 0);
}

/* Every proper prefix of a valid message must be reported as incomplete, not as malformed. */
Test(v3_json, truncated_input_returns_eagain)
{
    static const char whole[] =
        "{\"success\":[{\"request_put\":{\"key\":\"\\u0061w==\",\"lease\":-12,"
        "\"prev_kv\":true}}],\"other\":[{\"a\":null}]}";
    struct v3_txn_request txn;

    for (size_t length = 1; length < sizeof(whole); length++) {
        struct ms_bytes text = {(const uint8_t *)whole, length};

        cr_assert_eq(decode_span(&v3_json, &v3_txn_request_type, text, &txn),
                     length < sizeof(whole) - 1 ? MS_EAGAIN : MS_OK, "%.*s", (int)length, whole);
    }
}

Test(v3_json, depth_has_a_limit)
{
    static char text[1 << 20] = "{\"other\":";
    struct v3_put_request put;

    memset(text + strlen(text), '[', sizeof(text) - strlen(text));
    cr_assert_eq(v3_json.decode(&v3_put_request_type,
                                &(struct ms_bytes){(const uint8_t *)text, sizeof(text)}, &arena,
                                &put, NULL),
                 MS_EFULL);
}
