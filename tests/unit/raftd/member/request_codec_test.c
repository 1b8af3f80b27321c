/*
 * Tests the codec for membership requests and responses between nodes.
 */
#include "raftd/member/request_codec.h"

#include <criterion/criterion.h>
#include <string.h>

#include "common/base/err.h"

static struct member_peer_request sample_request(void)
{
    return (struct member_peer_request){
        .id = {.client_id = 3, .seq = 4},
        .attempt = 2,
        .term = 9,
        .goal = {.operation = MS_MEMBER_ADD_LEARNER, .id = 5, .peer_url = "http://127.0.0.1:9025"}};
}

static struct member_peer_response sample_response(void)
{
    return (struct member_peer_response){.id = {.client_id = 3, .seq = 4},
                                         .attempt = 2,
                                         .code = MS_MEMBER_NOT_READY,
                                         .index = 17,
                                         .text = "learner 5 has not caught up"};
}

Test(member_codec, request_round_trips)
{
    const struct member_peer_request request = sample_request();
    uint8_t bytes[MEMBER_CODEC_BYTES_MAX];
    struct member_peer_request decoded;

    cr_assert_eq(
        member_codec_decode_request(bytes, member_codec_encode_request(&request, bytes), &decoded),
        MS_OK);
    cr_assert_eq(decoded.goal.operation, request.goal.operation);
    cr_assert_eq(decoded.goal.id, request.goal.id);
    cr_assert_str_eq(decoded.goal.peer_url, request.goal.peer_url);
    cr_assert_eq(decoded.id.client_id, request.id.client_id);
    cr_assert_eq(decoded.id.seq, request.id.seq);
    cr_assert_eq(decoded.attempt, request.attempt);
    cr_assert_eq(decoded.term, request.term);
}

Test(member_codec, response_round_trips)
{
    const struct member_peer_response response = sample_response();
    uint8_t bytes[MEMBER_CODEC_BYTES_MAX];
    struct member_peer_response decoded;

    cr_assert_eq(member_codec_decode_response(bytes, member_codec_encode_response(&response, bytes),
                                              &decoded),
                 MS_OK);
    cr_assert_eq(decoded.code, response.code);
    cr_assert_eq(decoded.index, response.index);
    cr_assert_eq(decoded.attempt, response.attempt);
    cr_assert_str_eq(decoded.text, response.text);
}

Test(member_codec, truncated_or_extended_input_is_rejected)
{
    const struct member_peer_request request = sample_request();
    const struct member_peer_response response = sample_response();
    uint8_t bytes[MEMBER_CODEC_BYTES_MAX + 1] = {0};
    size_t len = member_codec_encode_request(&request, bytes);
    struct member_peer_request decoded_request;
    struct member_peer_response decoded_response;

    for (size_t cut = 0; cut < len; cut++) {
        cr_assert_eq(member_codec_decode_request(bytes, cut, &decoded_request), MS_EPROTO);
    }
    cr_assert_eq(member_codec_decode_request(bytes, len + 1, &decoded_request), MS_EPROTO);
    memset(bytes, 0, sizeof(bytes));
    len = member_codec_encode_response(&response, bytes);
    for (size_t cut = 0; cut < len; cut++) {
        cr_assert_eq(member_codec_decode_response(bytes, cut, &decoded_response), MS_EPROTO);
    }
    cr_assert_eq(member_codec_decode_response(bytes, len + 1, &decoded_response), MS_EPROTO);
}

Test(member_codec, invalid_fields_are_rejected)
{
    static const struct {
        size_t at;
        uint8_t value;
    } faults[] = {{0, 2}, {1, 0}, {1, 9}, {3, 1}, {45, ' '}, {45, '\n'}};
    static const struct {
        size_t at;
        uint8_t value;
    } response_faults[] = {{0, 0}, {1, 8}, {3, 1}, {33, '\r'}, {33, 0xff}};
    uint8_t bytes[MEMBER_CODEC_BYTES_MAX];

    for (size_t i = 0; i < sizeof(faults) / sizeof(faults[0]); i++) {
        const struct member_peer_request request = sample_request();
        size_t len = member_codec_encode_request(&request, bytes);
        struct member_peer_request decoded;

        bytes[faults[i].at] = faults[i].value;
        cr_assert_eq(member_codec_decode_request(bytes, len, &decoded), MS_EPROTO, "fault %zu", i);
    }
    for (size_t i = 0; i < sizeof(response_faults) / sizeof(response_faults[0]); i++) {
        const struct member_peer_response response = sample_response();
        size_t len = member_codec_encode_response(&response, bytes);
        struct member_peer_response decoded;

        bytes[response_faults[i].at] = response_faults[i].value;
        cr_assert_eq(member_codec_decode_response(bytes, len, &decoded), MS_EPROTO, "fault %zu", i);
    }
}
