#include "raftd/peer/handshake_codec.h"

#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/ascii.h"
#include "common/base/wire.h"
#include "common/node/version.h"
#include "raftd/core/raft.h"
#include "raftd/peer/tls.h"

#define FLAG_TLS 2u

struct preamble_fields {
    char magic[sizeof(PEER_HANDSHAKE_MAGIC)];
    unsigned version_max;
    unsigned version_min;
    unsigned flags;
};

static void wire_preamble(struct ms_wire *wire, struct preamble_fields *fields)
{
    ms_wire_array(wire, fields->magic, sizeof(fields->magic) - 1);
    MS_WIRE_U8(wire, &fields->version_max);
    MS_WIRE_U8(wire, &fields->version_min);
    MS_WIRE_U16(wire, &fields->flags);
    ms_wire_padding(wire, 32);
}

static struct preamble_fields decode_preamble(const uint8_t *preamble)
{
    struct ms_wire wire = ms_wire_reader(preamble, PEER_HANDSHAKE_PREAMBLE_BYTES);
    struct preamble_fields fields = {0};

    wire_preamble(&wire, &fields);
    return fields;
}

void peer_handshake_codec_make_preamble(bool uses_tls, struct peer_preamble *out)
{
    struct ms_wire wire = ms_wire_writer(out->bytes, sizeof(out->bytes));

    wire_preamble(&wire, &(struct preamble_fields){.magic = PEER_HANDSHAKE_MAGIC,
                                                   .version_max = PEER_HANDSHAKE_VERSION_MAX,
                                                   .version_min = PEER_HANDSHAKE_VERSION_MIN,
                                                   .flags = uses_tls ? FLAG_TLS : 0});
}

unsigned peer_handshake_codec_negotiate(const uint8_t *preamble)
{
    const struct preamble_fields theirs = decode_preamble(preamble);
    const unsigned highest = MIN(theirs.version_max, PEER_HANDSHAKE_VERSION_MAX);

    return highest >= PEER_HANDSHAKE_VERSION_MIN && highest >= theirs.version_min ? highest : 0;
}

void peer_handshake_codec_describe_mismatch(const uint8_t *preamble,
                                            char text[PEER_HANDSHAKE_TEXT_MAX])
{
    const struct preamble_fields theirs = decode_preamble(preamble);

    (void)snprintf(
        text, PEER_HANDSHAKE_TEXT_MAX,
        "the peer supports protocol versions %u to %u, and this build supports %u to %u; %s",
        theirs.version_min, theirs.version_max, PEER_HANDSHAKE_VERSION_MIN,
        PEER_HANDSHAKE_VERSION_MAX,
        theirs.version_max < PEER_HANDSHAKE_VERSION_MIN ? MS_RELEASE_MIN_ADVICE
                                                        : "upgrade one release at a time");
}

int peer_handshake_codec_check_preamble(const uint8_t *preamble, bool uses_tls)
{
    const struct preamble_fields theirs = decode_preamble(preamble);

    if (!uses_tls && peer_tls_is_first_byte(preamble[0])) {
        return MS_EPERM;
    }
    if (strcmp(theirs.magic, PEER_HANDSHAKE_MAGIC) != 0) {
        return MS_EPROTO;
    }
    /*
     * Check the version first, because other versions may define the remaining fields differently.
     */
    if (peer_handshake_codec_negotiate(preamble) == 0) {
        return MS_EUNAVAILABLE;
    }
    if ((theirs.flags & ~FLAG_TLS) != 0) {
        return MS_EPROTO;
    }
    return (theirs.flags == FLAG_TLS) == uses_tls ? MS_OK : MS_EPERM;
}

/* ---- hello ---- */

static void wire_hello(struct ms_wire *wire, struct peers_hello *hello, enum peer_channel *channel)
{
    MS_WIRE_U8(wire, channel);
    ms_wire_require(wire, *channel <= PEER_CHANNEL_ENTRIES);
    ms_wire_bool(wire, &hello->bootstrapping, 1);
    ms_wire_constant(wire, 0, 6);
    MS_WIRE_U64(wire, &hello->cluster_id);
    MS_WIRE_U64(wire, &hello->from);
    ms_wire_require(wire, hello->from != RAFT_NONE && hello->from != RAFT_APPEND_THREAD &&
                              hello->from != RAFT_APPLY_THREAD);
    MS_WIRE_U64(wire, &hello->to);
    MS_WIRE_U64(wire, &hello->data_id);
    MS_WIRE_U64(wire, &hello->conf_index);
    MS_WIRE_U64(wire, &hello->run_id);
}

void peer_handshake_codec_put_hello(const struct peers_hello *hello, enum peer_channel channel,
                                    uint8_t *dst)
{
    struct ms_wire wire = ms_wire_writer(dst, PEER_HANDSHAKE_HELLO_BYTES);

    wire_hello(&wire, (struct peers_hello *)hello, &channel);
}

int peer_handshake_codec_get_hello(const uint8_t *bytes, size_t len_bytes, struct peers_hello *out,
                                   enum peer_channel *channel)
{
    struct ms_wire wire = ms_wire_reader(bytes, len_bytes);
    struct peers_hello hello = {0};
    enum peer_channel chosen = PEER_CHANNEL_NONE;

    wire_hello(&wire, &hello, &chosen);
    if (!ms_wire_is_complete(&wire)) {
        return MS_EPROTO;
    }
    *out = hello;
    *channel = chosen;
    return MS_OK;
}

/* ---- handshake result ---- */

/* The text may contain any bytes. */
static void wire_result(struct ms_wire *wire, uint32_t *reason, struct ms_bytes *text)
{
    MS_WIRE_U32(wire, reason);
    ms_wire_rest(wire, &text->data, &text->len_bytes);
    ms_wire_require(wire,
                    *reason <= PEERS_REJECTED_LAST && text->len_bytes <= PEER_HANDSHAKE_TEXT_MAX);
}

size_t peer_handshake_codec_put_result(const struct peer_handshake_result *result, uint8_t *dst)
{
    struct ms_wire wire = ms_wire_writer(dst, PEER_HANDSHAKE_RESULT_MAX);
    struct ms_bytes text =
        ms_bytes_of(result->text, strnlen(result->text, PEER_HANDSHAKE_TEXT_MAX));
    uint32_t reason = result->reason;

    wire_result(&wire, &reason, &text);
    return wire.used_bytes;
}

int peer_handshake_codec_get_result(const uint8_t *bytes, size_t len_bytes,
                                    struct peer_handshake_result *out)
{
    struct ms_wire wire = ms_wire_reader(bytes, len_bytes);
    struct ms_bytes text = {0};
    uint32_t reason = 0;

    wire_result(&wire, &reason, &text);
    if (!ms_wire_is_complete(&wire)) {
        return MS_EPROTO;
    }
    *out = (struct peer_handshake_result){.reason = (enum peers_rejection)reason};
    (void)ms_ascii_copy(out->text, sizeof(out->text), text, '.');
    return MS_OK;
}
