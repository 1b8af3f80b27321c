/*
 * Encrypts the frame stream between peers, using libsodium's crypto_secretstream.
 *
 * Each direction starts with a stream header, followed by records:
 *
 *   offset size (little-endian)
 *        0    4  length of the ciphertext
 *        4    .  ciphertext, PEER_ENCRYPTION_OVERHEAD_BYTES longer than the plaintext
 *
 * Record boundaries follow writes, not frames, so frames that are flushed together are encrypted
 * together. Decryption fails if a record is modified, dropped, repeated or reordered.
 */
#ifndef METASTORE_RAFTD_PEER_ENCRYPTION_H
#define METASTORE_RAFTD_PEER_ENCRYPTION_H

#include <sodium.h>
#include <stddef.h>
#include <stdint.h>

#include "common/err.h"

#define PEER_ENCRYPTION_HEADER_BYTES   crypto_secretstream_xchacha20poly1305_HEADERBYTES
#define PEER_ENCRYPTION_KEY_BYTES      crypto_secretstream_xchacha20poly1305_KEYBYTES
#define PEER_ENCRYPTION_OVERHEAD_BYTES crypto_secretstream_xchacha20poly1305_ABYTES
#define PEER_ENCRYPTION_PREFIX_BYTES   4u
#define PEER_ENCRYPTION_PLAIN_MAX      (64u * 1024u)
#define PEER_ENCRYPTION_RECORD_MAX \
    (PEER_ENCRYPTION_PREFIX_BYTES + PEER_ENCRYPTION_PLAIN_MAX + PEER_ENCRYPTION_OVERHEAD_BYTES)

/* The session keys of a connection, one per direction. */
struct peer_encryption_keys {
    uint8_t tx[PEER_ENCRYPTION_KEY_BYTES];
    uint8_t rx[PEER_ENCRYPTION_KEY_BYTES];
};

struct peer_encryption {
    crypto_secretstream_xchacha20poly1305_state tx;
    crypto_secretstream_xchacha20poly1305_state rx;
    /* Key for the receiving direction. It is wiped when the remote stream header arrives. */
    uint8_t rx_key[PEER_ENCRYPTION_KEY_BYTES];
};

/*
 * Initializes both directions. Fills `header` with PEER_ENCRYPTION_HEADER_BYTES bytes, which must
 * be sent before any record.
 */
void peer_encryption_init(struct peer_encryption *state, const struct peer_encryption_keys *keys,
                          uint8_t *header);

/* Wipes all key material. */
void peer_encryption_fini(struct peer_encryption *state);

/* Starts decryption with the remote stream header. Returns MS_EPROTO if the header is invalid. */
int peer_encryption_read_header(struct peer_encryption *state, const uint8_t *header);

/* Encrypts 1 to PEER_ENCRYPTION_PLAIN_MAX bytes into a record at dst. Returns the record's size. */
size_t peer_encryption_encrypt(struct peer_encryption *state, const uint8_t *plain,
                               size_t len_bytes, uint8_t *dst);

/*
 * Computes the total size of a record from its length prefix. Returns MS_EPROTO if the length is
 * out of range.
 */
int peer_encryption_record_bytes(const uint8_t *prefix, size_t *record_bytes);

/*
 * Decrypts a complete record into dst, which must hold PEER_ENCRYPTION_PLAIN_MAX bytes. Returns
 * MS_EPROTO if authentication fails, after which the stream is unusable.
 */
int peer_encryption_decrypt(struct peer_encryption *state, const uint8_t *record,
                            size_t record_bytes, uint8_t *dst, size_t *len_bytes);

#endif
