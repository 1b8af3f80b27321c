/*
 * Tests for the handshake's wire format.
 */
#include "raftd/peer/handshake_codec.h"

#include <criterion/criterion.h>
#include <string.h>

#include "raftd/core/raft.h"

Test(peer_handshake, preamble_mismatches_have_distinct_errors)
{
    struct peer_preamble plain;
    struct peer_preamble encrypted;

    peer_handshake_codec_make_preamble(false, &plain);
    peer_handshake_codec_make_preamble(true, &encrypted);
    cr_assert_eq(peer_handshake_codec_check_preamble(plain.bytes, false), MS_OK);
    cr_assert_eq(peer_handshake_codec_check_preamble(encrypted.bytes, true), MS_OK);
    cr_assert_eq(peer_handshake_codec_check_preamble(plain.bytes, true), MS_EPERM);
    cr_assert_eq(peer_handshake_codec_check_preamble(encrypted.bytes, false), MS_EPERM);
    encrypted.bytes[6] |= 4;
    cr_assert_eq(peer_handshake_codec_check_preamble(encrypted.bytes, true), MS_EPROTO);
    encrypted.bytes[4] = PEER_HANDSHAKE_VERSION_MIN - 1;
    cr_assert_eq(peer_handshake_codec_check_preamble(encrypted.bytes, true), MS_EUNAVAILABLE);
    encrypted.bytes[0]++;
    cr_assert_eq(peer_handshake_codec_check_preamble(encrypted.bytes, true), MS_EPROTO);
}

Test(peer_handshake, highest_common_protocol_version_is_chosen)
{
    struct peer_preamble theirs;
    char text[PEER_HANDSHAKE_TEXT_MAX];

    peer_handshake_codec_make_preamble(false, &theirs);
    theirs.bytes[4] = PEER_HANDSHAKE_VERSION_MAX + 2;
    cr_assert_eq(peer_handshake_codec_check_preamble(theirs.bytes, false), MS_OK);
    cr_assert_eq(peer_handshake_codec_negotiate(theirs.bytes), PEER_HANDSHAKE_VERSION_MAX);
    theirs.bytes[5] = PEER_HANDSHAKE_VERSION_MAX + 1;
    cr_assert_eq(peer_handshake_codec_check_preamble(theirs.bytes, false), MS_EUNAVAILABLE);
    peer_handshake_codec_describe_mismatch(theirs.bytes, text);
    cr_assert_not_null(strstr(text, "the peer supports protocol versions"), "%s", text);
}

Test(peer_handshake, earlier_protocols_are_rejected_with_the_release_to_upgrade_to)
{
    /* Without version negotiation, with encryption before TLS, and as release 0.2.0 sends it. */
    const uint8_t preambles[][PEER_HANDSHAKE_PREAMBLE_BYTES] = {
        {'M', 'S', 'P', 'R', 2, 0}, {'M', 'S', 'P', 'R', 3, 3, 1}, {'M', 'S', 'P', 'R', 3, 3}};
    char text[PEER_HANDSHAKE_TEXT_MAX];

    for (size_t i = 0; i < sizeof(preambles) / sizeof(preambles[0]); i++) {
        cr_assert_eq(peer_handshake_codec_check_preamble(preambles[i], false), MS_EUNAVAILABLE);
        cr_assert_eq(peer_handshake_codec_check_preamble(preambles[i], true), MS_EUNAVAILABLE);
        peer_handshake_codec_describe_mismatch(preambles[i], text);
        cr_assert_not_null(strstr(text, "upgrade all members to 0.5.0 first"), "%s", text);
    }
}

Test(peer_handshake, hello_round_trips)
{
    const struct peers_hello hello = {
        .cluster_id = UINT64_C(0x0102030405060708),
        .from = 5,
        .to = UINT64_MAX - 7,
        .data_id = UINT64_MAX,
        .conf_index = 1,
        .run_id = UINT64_C(0x1122334455667788),
        .bootstrapping = true,
    };
    struct peers_hello out;
    enum peer_channel channel;
    uint8_t bytes[PEER_HANDSHAKE_HELLO_BYTES];

    peer_handshake_codec_put_hello(&hello, PEER_CHANNEL_SNAPSHOT, bytes);
    cr_assert_eq(peer_handshake_codec_get_hello(bytes, sizeof(bytes), &out, &channel), MS_OK);
    cr_assert_eq(channel, PEER_CHANNEL_SNAPSHOT);
    cr_assert_eq(out.cluster_id, hello.cluster_id);
    cr_assert_eq(out.from, hello.from);
    cr_assert_eq(out.to, hello.to);
    cr_assert_eq(out.data_id, hello.data_id);
    cr_assert_eq(out.conf_index, hello.conf_index);
    cr_assert_eq(out.run_id, hello.run_id);
    cr_assert(out.bootstrapping);
}

Test(peer_handshake, invalid_hellos_are_rejected)
{
    const struct peers_hello hello = {.from = 5, .to = 6, .data_id = 7};
    /* Offsets of the channel, the flags and two reserved bytes. */
    static const size_t offsets[] = {0, 1, 2, 7};
    struct peers_hello out;
    enum peer_channel channel;
    uint8_t bytes[PEER_HANDSHAKE_HELLO_BYTES + 1];

    peer_handshake_codec_put_hello(&hello, PEER_CHANNEL_MESSAGES, bytes);
    cr_assert_eq(peer_handshake_codec_get_hello(bytes, sizeof(bytes), &out, &channel), MS_EPROTO);
    cr_assert_eq(peer_handshake_codec_get_hello(bytes, sizeof(bytes) - 2, &out, &channel),
                 MS_EPROTO);
    for (size_t i = 0; i < sizeof(offsets) / sizeof(offsets[0]); i++) {
        peer_handshake_codec_put_hello(&hello, PEER_CHANNEL_MESSAGES, bytes);
        bytes[offsets[i]] = 9;
        cr_assert_eq(peer_handshake_codec_get_hello(bytes, sizeof(bytes) - 1, &out, &channel),
                     MS_EPROTO);
    }
    peer_handshake_codec_put_hello(&hello, PEER_CHANNEL_MESSAGES, bytes);
    memset(bytes + 16, 0, 8);
    cr_assert_eq(peer_handshake_codec_get_hello(bytes, sizeof(bytes) - 1, &out, &channel),
                 MS_EPROTO, "sender is RAFT_NONE");
    memset(bytes + 16, 0xff, 8);
    cr_assert_eq(peer_handshake_codec_get_hello(bytes, sizeof(bytes) - 1, &out, &channel),
                 MS_EPROTO, "sender is RAFT_APPEND_THREAD");
}

Test(peer_handshake, result_text_is_sanitized_and_bounded)
{
    struct peer_handshake_result result = {.reason = PEERS_REJECTED_DATA,
                                           .text = "lost\nits data\x7f"};
    struct peer_handshake_result out;
    uint8_t bytes[PEER_HANDSHAKE_RESULT_MAX + 1] = {0};
    size_t len_bytes = peer_handshake_codec_put_result(&result, bytes);

    cr_assert_eq(peer_handshake_codec_get_result(bytes, len_bytes, &out), MS_OK);
    cr_assert_eq(out.reason, PEERS_REJECTED_DATA);
    cr_assert_str_eq(out.text, "lost.its data.");
    memset(result.text, 'x', sizeof(result.text) - 1);
    result.text[sizeof(result.text) - 1] = '\0';
    len_bytes = peer_handshake_codec_put_result(&result, bytes);
    cr_assert_eq(len_bytes, PEER_HANDSHAKE_RESULT_MAX);
    cr_assert_eq(peer_handshake_codec_get_result(bytes, len_bytes, &out), MS_OK);
    cr_assert_eq(strlen(out.text), PEER_HANDSHAKE_TEXT_MAX);
    cr_assert_eq(peer_handshake_codec_get_result(bytes, len_bytes + 1, &out), MS_EPROTO);
    cr_assert_eq(peer_handshake_codec_get_result(bytes, 3, &out), MS_EPROTO);
    bytes[0] = 99;
    cr_assert_eq(peer_handshake_codec_get_result(bytes, len_bytes, &out), MS_EPROTO);
}
