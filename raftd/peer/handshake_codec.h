/*
 * Wire format of the peer handshake.
 *
 * If the nodes use TLS (see tls.h), the TLS handshake comes first, and TLS protects everything that
 * this file describes. Each side first sends a preamble, starting with the dialing side.
 *
 * The connection uses the highest version that both sides support.
 *
 * If only one side uses TLS, the accepting side responds with an unencrypted preamble and closes
 * the connection. Both sides can then report the mismatch.
 *
 * All further data is framed (see frame.h). The dialing side sends HELLO. The accepting side
 * validates it and responds with WELCOME, which the dialing side validates in turn. The payload of
 * WELCOME is a hello without a channel, followed by a result. The payload of REJECTION is a result.
 */
#ifndef METASTORE_RAFTD_PEER_HANDSHAKE_CODEC_H
#define METASTORE_RAFTD_PEER_HANDSHAKE_CODEC_H

#include <stddef.h>
#include <stdint.h>

#include "common/base/err.h"
#include "raftd/peer/identity.h"

#define PEER_HANDSHAKE_VERSION_MIN    4u
#define PEER_HANDSHAKE_VERSION_MAX    4u
#define PEER_HANDSHAKE_MAGIC          "MSPR"
#define PEER_HANDSHAKE_PREAMBLE_BYTES 40u
#define PEER_HANDSHAKE_HELLO_BYTES    56u
#define PEER_HANDSHAKE_TEXT_MAX       200u
#define PEER_HANDSHAKE_RESULT_MAX     (4u + PEER_HANDSHAKE_TEXT_MAX)
#define PEER_HANDSHAKE_WELCOME_MAX    (PEER_HANDSHAKE_HELLO_BYTES + PEER_HANDSHAKE_RESULT_MAX)

enum peer_channel {
    /* Sent in WELCOME frames, because only the HELLO frame chooses the connection's channel. */
    PEER_CHANNEL_NONE = 0,
    PEER_CHANNEL_MESSAGES = 1,
    PEER_CHANNEL_SNAPSHOT = 2,
    PEER_CHANNEL_ENTRIES = 3,
};

/* The first bytes that this node sends in the handshake (the preamble). */
struct peer_preamble {
    uint8_t bytes[PEER_HANDSHAKE_PREAMBLE_BYTES];
};

/* Builds the local preamble. */
void peer_handshake_codec_make_preamble(bool uses_tls, struct peer_preamble *out);

/*
 * Validates the remote preamble. Returns MS_EPROTO if it is malformed, MS_EUNAVAILABLE if the
 * two sides have no protocol version in common, and MS_EPERM if only one side uses TLS.
 */
int peer_handshake_codec_check_preamble(const uint8_t *preamble, bool uses_tls);

/*
 * Returns the highest protocol version that both this build and the sender of `preamble` support,
 * or 0 if there is none.
 */
unsigned peer_handshake_codec_negotiate(const uint8_t *preamble);

/*
 * Writes an explanation for the operator of why the sender of `preamble` has no protocol version in
 * common with this build.
 */
void peer_handshake_codec_describe_mismatch(const uint8_t *preamble,
                                            char text[PEER_HANDSHAKE_TEXT_MAX]);

/* Encodes a hello into dst, which must hold PEER_HANDSHAKE_HELLO_BYTES bytes. */
void peer_handshake_codec_put_hello(const struct peers_hello *hello, enum peer_channel channel,
                                    uint8_t *dst);
/* Decodes a hello and its channel. Returns MS_EPROTO if it is malformed. */
int peer_handshake_codec_get_hello(const uint8_t *bytes, size_t len_bytes, struct peers_hello *out,
                                   enum peer_channel *channel);

struct peer_handshake_result {
    enum peers_rejection reason;
    /* A printable, NUL-terminated explanation of the handshake result. */
    char text[PEER_HANDSHAKE_TEXT_MAX + 1];
};

/*
 * Encodes a handshake result into dst, which must hold PEER_HANDSHAKE_RESULT_MAX bytes. Returns the
 * encoded size.
 */
size_t peer_handshake_codec_put_result(const struct peer_handshake_result *result, uint8_t *dst);
/*
 * Decodes a handshake result, replacing unprintable characters with dots. Returns MS_EPROTO if it
 * is malformed.
 */
int peer_handshake_codec_get_result(const uint8_t *bytes, size_t len_bytes,
                                    struct peer_handshake_result *out);

#endif
