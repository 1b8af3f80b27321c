#include "raftd/peer/handshake_codec.h"

#include <sodium.h>
#include <stdio.h>
#include <string.h>

#include "common/base/le.h"
#include "raftd/core/raft.h"
#include "raftd/peer/tls.h"

enum preamble_offset {
    OFFSET_MAGIC = 0,
    OFFSET_VERSION_MAX = 4,
    OFFSET_VERSION_MIN = 5,
    OFFSET_PREAMBLE_FLAGS = 6,
};

enum hello_offset {
    OFFSET_CHANNEL = 0,
    OFFSET_HELLO_FLAGS = 1,
    OFFSET_ZERO = 2,
    OFFSET_CLUSTER_ID = 8,
    OFFSET_FROM = 16,
    OFFSET_TO = 24,
    OFFSET_DATA_ID = 32,
    OFFSET_CONF_INDEX = 40,
    OFFSET_RUN_ID = 48,
};

enum result_offset {
    OFFSET_REASON = 0,
    OFFSET_TEXT = 4,
};

#define FLAG_OLD_ENCRYPTION 1u
#define FLAG_TLS            2u
#define FLAG_BOOTSTRAPPING  1u

void peer_handshake_codec_make_preamble(bool uses_tls, struct peer_preamble *out)
{
    *out = (struct peer_preamble){0};
    memcpy(out->bytes + OFFSET_MAGIC, PEER_HANDSHAKE_MAGIC, 4);
    out->bytes[OFFSET_VERSION_MAX] = PEER_HANDSHAKE_VERSION_MAX;
    out->bytes[OFFSET_VERSION_MIN] = PEER_HANDSHAKE_VERSION_MIN;
    ms_le_put_u16(out->bytes + OFFSET_PREAMBLE_FLAGS, uses_tls ? FLAG_TLS : 0);
}

unsigned peer_handshake_codec_negotiate(const uint8_t *preamble)
{
    const unsigned theirs = preamble[OFFSET_VERSION_MAX];
    const unsigned highest =
        theirs < PEER_HANDSHAKE_VERSION_MAX ? theirs : PEER_HANDSHAKE_VERSION_MAX;

    return highest >= PEER_HANDSHAKE_VERSION_MIN && highest >= preamble[OFFSET_VERSION_MIN]
               ? highest
               : 0;
}

void peer_handshake_codec_describe_mismatch(const uint8_t *preamble,
                                            char text[PEER_HANDSHAKE_TEXT_MAX])
{
    if (preamble[OFFSET_VERSION_MIN] == 0) {
        (void)snprintf(
            text, PEER_HANDSHAKE_TEXT_MAX,
            "the peer runs a build without version negotiation, which cannot form a "
            "cluster with this build; stop all members, upgrade them, and start them again");
        return;
    }
    if (peer_handshake_codec_negotiate(preamble) != 0) {
        (void)snprintf(text, PEER_HANDSHAKE_TEXT_MAX,
                       "the peer runs a build without TLS between peers, which cannot form a "
                       "cluster with this build; stop all members, upgrade them, and start them "
                       "again");
        return;
    }
    (void)snprintf(
        text, PEER_HANDSHAKE_TEXT_MAX,
        "the peer supports protocol versions %u to %u, and this build supports %u to %u; "
        "upgrade one release at a time",
        preamble[OFFSET_VERSION_MIN], preamble[OFFSET_VERSION_MAX], PEER_HANDSHAKE_VERSION_MIN,
        PEER_HANDSHAKE_VERSION_MAX);
}

int peer_handshake_codec_check_preamble(const uint8_t *preamble, bool uses_tls)
{
    uint16_t flags = ms_le_get_u16(preamble + OFFSET_PREAMBLE_FLAGS);

    if (!uses_tls && peer_tls_is_first_byte(preamble[0])) {
        return MS_EPERM;
    }
    if (memcmp(preamble + OFFSET_MAGIC, PEER_HANDSHAKE_MAGIC, 4) != 0) {
        return MS_EPROTO;
    }
    /*
     * Check the version first, because other versions may define the remaining fields differently.
     */
    if (peer_handshake_codec_negotiate(preamble) == 0 || flags == FLAG_OLD_ENCRYPTION) {
        return MS_EUNAVAILABLE;
    }
    if ((flags & ~FLAG_TLS) != 0) {
        return MS_EPROTO;
    }
    return (flags == FLAG_TLS) == uses_tls ? MS_OK : MS_EPERM;
}

/* ---- hello ---- */

void peer_handshake_codec_put_hello(const struct peers_hello *hello, enum peer_channel channel,
                                    uint8_t *dst)
{
    memset(dst, 0, PEER_HANDSHAKE_HELLO_BYTES);
    dst[OFFSET_CHANNEL] = (uint8_t)channel;
    dst[OFFSET_HELLO_FLAGS] = hello->bootstrapping ? FLAG_BOOTSTRAPPING : 0;
    ms_le_put_u64(dst + OFFSET_CLUSTER_ID, hello->cluster_id);
    ms_le_put_u64(dst + OFFSET_FROM, hello->from);
    ms_le_put_u64(dst + OFFSET_TO, hello->to);
    ms_le_put_u64(dst + OFFSET_DATA_ID, hello->data_id);
    ms_le_put_u64(dst + OFFSET_CONF_INDEX, hello->conf_index);
    ms_le_put_u64(dst + OFFSET_RUN_ID, hello->run_id);
}

int peer_handshake_codec_get_hello(const uint8_t *bytes, size_t len_bytes, struct peers_hello *out,
                                   enum peer_channel *channel)
{
    struct peers_hello hello;

    if (len_bytes != PEER_HANDSHAKE_HELLO_BYTES || bytes[OFFSET_CHANNEL] > PEER_CHANNEL_ENTRIES ||
        (bytes[OFFSET_HELLO_FLAGS] & ~FLAG_BOOTSTRAPPING) != 0 ||
        !sodium_is_zero(bytes + OFFSET_ZERO, OFFSET_CLUSTER_ID - OFFSET_ZERO)) {
        return MS_EPROTO;
    }
    hello = (struct peers_hello){
        .cluster_id = ms_le_get_u64(bytes + OFFSET_CLUSTER_ID),
        .from = ms_le_get_u64(bytes + OFFSET_FROM),
        .to = ms_le_get_u64(bytes + OFFSET_TO),
        .data_id = ms_le_get_u64(bytes + OFFSET_DATA_ID),
        .conf_index = ms_le_get_u64(bytes + OFFSET_CONF_INDEX),
        .bootstrapping = bytes[OFFSET_HELLO_FLAGS] != 0,
        .run_id = ms_le_get_u64(bytes + OFFSET_RUN_ID),
    };
    if (hello.from == RAFT_NONE || hello.from == RAFT_APPEND_THREAD ||
        hello.from == RAFT_APPLY_THREAD) {
        return MS_EPROTO;
    }
    *out = hello;
    *channel = (enum peer_channel)bytes[OFFSET_CHANNEL];
    return MS_OK;
}

/* ---- handshake result ---- */

size_t peer_handshake_codec_put_result(const struct peer_handshake_result *result, uint8_t *dst)
{
    size_t len_text = strnlen(result->text, PEER_HANDSHAKE_TEXT_MAX);

    ms_le_put_u32(dst + OFFSET_REASON, (uint32_t)result->reason);
    memcpy(dst + OFFSET_TEXT, result->text, len_text);
    return OFFSET_TEXT + len_text;
}

int peer_handshake_codec_get_result(const uint8_t *bytes, size_t len_bytes,
                                    struct peer_handshake_result *out)
{
    uint32_t reason;
    size_t len_text;

    if (len_bytes < OFFSET_TEXT || len_bytes > PEER_HANDSHAKE_RESULT_MAX) {
        return MS_EPROTO;
    }
    reason = ms_le_get_u32(bytes + OFFSET_REASON);
    if (reason > PEERS_REJECTED_LAST) {
        return MS_EPROTO;
    }
    len_text = len_bytes - OFFSET_TEXT;
    *out = (struct peer_handshake_result){.reason = (enum peers_rejection)reason};
    for (size_t i = 0; i < len_text; i++) {
        uint8_t c = bytes[OFFSET_TEXT + i];

        out->text[i] = c >= ' ' && c <= '~' ? (char)c : '.';
    }
    return MS_OK;
}
