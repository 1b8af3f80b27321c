/*
 * member_note: requests and answers as other nodes send them, and what is refused.
 */
#include "raftd/member/note.h"

#include <criterion/criterion.h>
#include <string.h>

#include "common/err.h"

static struct member_peer_request sample_request(void)
{
    return (struct member_peer_request){
        .id = {.client_id = 3, .seq = 4},
        .attempt = 2,
        .term = 9,
        .goal = {.operation = MS_MEMBER_ADD_LEARNER, .id = 5, .peer_url = "http://127.0.0.1:9025"}};
}

static struct member_reply sample_reply(void)
{
    return (struct member_reply){.id = {.client_id = 3, .seq = 4},
                                 .attempt = 2,
                                 .code = MS_MEMBER_NOT_READY,
                                 .index = 17,
                                 .text = "learner 5 has not caught up"};
}

Test(member_codec, request_comes_back_as_it_was)
{
    const struct member_peer_request request = sample_request();
    uint8_t bytes[MEMBER_CODEC_BYTES_MAX];
    struct member_peer_request back;

    cr_assert_eq(member_codec_decode_request(bytes, member_codec_encode_request(&request, bytes), &back), MS_OK);
    cr_assert_eq(back.goal.operation, request.goal.operation);
    cr_assert_eq(back.goal.id, request.goal.id);
    cr_assert_str_eq(back.goal.peer_url, request.goal.peer_url);
    cr_assert_eq(back.id.client_id, request.id.client_id);
    cr_assert_eq(back.id.seq, request.id.seq);
    cr_assert_eq(back.attempt, request.attempt);
    cr_assert_eq(back.term, request.term);
}

Test(member_codec, response_round_trips)
{
    const struct member_reply reply = sample_reply();
    uint8_t bytes[MEMBER_CODEC_BYTES_MAX];
    struct member_reply back;

    cr_assert_eq(member_codec_decode_response(bytes, member_codec_encode_response(&reply, bytes), &back), MS_OK);
    cr_assert_eq(back.code, reply.code);
    cr_assert_eq(back.index, reply.index);
    cr_assert_eq(back.attempt, reply.attempt);
    cr_assert_str_eq(back.text, reply.text);
}

Test(member_codec, truncated_or_extended_input_is_rejected)
{
    const struct member_peer_request request = sample_request();
    const struct member_reply reply = sample_reply();
    uint8_t bytes[MEMBER_CODEC_BYTES_MAX + 1] = {0};
    size_t len = member_codec_encode_request(&request, bytes);
    struct member_peer_request decoded_request;
    struct member_reply reply_back;

    for (size_t cut = 0; cut < len; cut++) {
        cr_assert_eq(member_codec_decode_request(bytes, cut, &decoded_request), MS_EPROTO);
    }
    cr_assert_eq(member_codec_decode_request(bytes, len + 1, &decoded_request), MS_EPROTO);
    memset(bytes, 0, sizeof(bytes));
    len = member_codec_encode_response(&reply, bytes);
    for (size_t cut = 0; cut < len; cut++) {
        cr_assert_eq(member_codec_decode_response(bytes, cut, &reply_back), MS_EPROTO);
    }
    cr_assert_eq(member_codec_decode_response(bytes, len + 1, &reply_back), MS_EPROTO);
}

Test(member_codec, invalid_fields_are_rejected)
{
    static const struct {
        size_t at;
        uint8_t value;
    } faults[] = {{0, 2}, {1, 0}, {1, 7}, {3, 1}, {45, ' '}, {45, '\n'}};
    static const struct {
        size_t at;
        uint8_t value;
    } reply_faults[] = {{0, 0}, {1, 8}, {3, 1}, {33, '\r'}, {33, 0xff}};
    uint8_t bytes[MEMBER_CODEC_BYTES_MAX];

    for (size_t i = 0; i < sizeof(faults) / sizeof(faults[0]); i++) {
        const struct member_peer_request request = sample_request();
        size_t len = member_codec_encode_request(&request, bytes);
        struct member_peer_request back;

        bytes[faults[i].at] = faults[i].value;
        cr_assert_eq(member_codec_decode_request(bytes, len, &back), MS_EPROTO, "fault %zu", i);
    }
    for (size_t i = 0; i < sizeof(reply_faults) / sizeof(reply_faults[0]); i++) {
        const struct member_reply reply = sample_reply();
        size_t len = member_codec_encode_response(&reply, bytes);
        struct member_reply back;

        bytes[reply_faults[i].at] = reply_faults[i].value;
        cr_assert_eq(member_codec_decode_response(bytes, len, &back), MS_EPROTO, "fault %zu", i);
    }
}
