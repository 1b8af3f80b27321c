/*
 * Tests the encodings of the request and the response of automatic membership.
 */
#include "raftd/peer/auto_codec.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <string.h>

static int round_trip(enum auto_operation operation, uint64_t data_id, const char *urls)
{
    struct auto_request request = {
        .operation = operation, .data_id = data_id, .target = "http://a:1"};
    struct auto_request decoded;
    uint8_t bytes[AUTO_REQUEST_BYTES_MAX];
    int rc;

    (void)snprintf(request.urls, sizeof(request.urls), "%s", urls);
    rc = auto_codec_decode_request(bytes, auto_codec_encode_request(&request, bytes), &decoded);
    if (rc == MS_OK) {
        cr_assert_eq(decoded.operation, operation);
        cr_assert_eq(decoded.data_id, data_id);
        cr_assert_str_eq(decoded.target, request.target);
        cr_assert_str_eq(decoded.urls, urls);
    }
    return rc;
}

Test(auto_codec, valid_requests_are_decoded)
{
    cr_assert_eq(round_trip(AUTO_QUERY, 0, ""), MS_OK);
    cr_assert_eq(round_trip(AUTO_JOIN, 7, "http://b:1,http://c:1"), MS_OK);
    cr_assert_eq(round_trip(AUTO_RESIZE, 0, "http://a:1 http://b:1,http://c:1"), MS_OK);
}

Test(auto_codec, a_request_must_have_the_urls_that_its_operation_needs)
{
    cr_assert_eq(round_trip(AUTO_QUERY, 0, "http://b:1"), MS_EPROTO);
    cr_assert_eq(round_trip(AUTO_JOIN, 0, "http://b:1"), MS_EPROTO);
    cr_assert_eq(round_trip(AUTO_JOIN, 7, "http://b:1 http://c:1"), MS_EPROTO);
    /* A list that is read only in part would remove members that the sender wants to keep. */
    cr_assert_eq(round_trip(AUTO_RESIZE, 0, ""), MS_EPROTO);
    cr_assert_eq(round_trip(AUTO_RESIZE, 0, "http://a:1 b http://c:1"), MS_EPROTO);
    cr_assert_eq(round_trip(AUTO_RESIZE, 0, "http://a:1  http://c:1"), MS_EPROTO);
}

Test(auto_codec, only_a_complete_response_is_decoded)
{
    static const struct auto_response response = {
        .state = AUTO_LEADER,
        .index = 9,
        .text = "busy",
        .conf = {.cluster_id = 5,
                 .member_count = 1,
                 .members = {{.id = 1, .flags = MS_CONF_VOTER, .peer_url = "http://a:1"}}}};
    static struct auto_response decoded;
    static uint8_t bytes[AUTO_RESPONSE_BYTES_MAX];
    const size_t len_bytes = auto_codec_encode_response(&response, bytes);

    for (size_t i = 0; i < len_bytes; i++) {
        cr_assert_eq(auto_codec_decode_response(bytes, i, &decoded), MS_EPROTO);
    }
    cr_assert_eq(auto_codec_decode_response(bytes, len_bytes, &decoded), MS_OK);
    cr_assert_eq(decoded.state, AUTO_LEADER);
    cr_assert_eq(decoded.index, 9);
    cr_assert_str_eq(decoded.text, "busy");
    cr_assert_str_eq(decoded.conf.members[0].peer_url, "http://a:1");
}
