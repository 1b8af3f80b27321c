#include "raftd/peer/encryption.h"

#include <assert.h>
#include <string.h>

#include "common/le.h"

void peer_encryption_init(struct peer_encryption *state, const struct peer_encryption_keys *keys,
                          uint8_t *header)
{
    /* This call cannot fail, because all sizes are constants. */
    (void)crypto_secretstream_xchacha20poly1305_init_push(&state->tx, header, keys->tx);
    memcpy(state->rx_key, keys->rx, sizeof(state->rx_key));
}

void peer_encryption_fini(struct peer_encryption *state)
{
    sodium_memzero(state, sizeof(*state));
}

int peer_encryption_read_header(struct peer_encryption *state, const uint8_t *header)
{
    int rc = crypto_secretstream_xchacha20poly1305_init_pull(&state->rx, header, state->rx_key);

    sodium_memzero(state->rx_key, sizeof(state->rx_key));
    return rc == 0 ? MS_OK : MS_EPROTO;
}

size_t peer_encryption_encrypt(struct peer_encryption *state, const uint8_t *plain,
                               size_t len_bytes, uint8_t *dst)
{
    size_t encrypted_bytes = len_bytes + PEER_ENCRYPTION_OVERHEAD_BYTES;

    assert(len_bytes > 0 && len_bytes <= PEER_ENCRYPTION_PLAIN_MAX);
    ms_le_put_u32(dst, (uint32_t)encrypted_bytes);
    /* This call fails only for messages of many gigabytes. */
    (void)crypto_secretstream_xchacha20poly1305_push(
        &state->tx, dst + PEER_ENCRYPTION_PREFIX_BYTES, NULL, plain, len_bytes, NULL, 0,
        crypto_secretstream_xchacha20poly1305_TAG_MESSAGE);
    return PEER_ENCRYPTION_PREFIX_BYTES + encrypted_bytes;
}

int peer_encryption_record_bytes(const uint8_t *prefix, size_t *record_bytes)
{
    uint32_t encrypted_bytes = ms_le_get_u32(prefix);

    if (encrypted_bytes <= PEER_ENCRYPTION_OVERHEAD_BYTES ||
        encrypted_bytes > PEER_ENCRYPTION_PLAIN_MAX + PEER_ENCRYPTION_OVERHEAD_BYTES) {
        return MS_EPROTO;
    }
    *record_bytes = PEER_ENCRYPTION_PREFIX_BYTES + encrypted_bytes;
    return MS_OK;
}

int peer_encryption_decrypt(struct peer_encryption *state, const uint8_t *record,
                            size_t record_bytes, uint8_t *dst, size_t *len_bytes)
{
    unsigned long long plain_bytes = 0;
    uint8_t tag = 0;

    assert(record_bytes > PEER_ENCRYPTION_PREFIX_BYTES + PEER_ENCRYPTION_OVERHEAD_BYTES &&
           record_bytes <= PEER_ENCRYPTION_RECORD_MAX);
    if (crypto_secretstream_xchacha20poly1305_pull(
            &state->rx, dst, &plain_bytes, &tag, record + PEER_ENCRYPTION_PREFIX_BYTES,
            record_bytes - PEER_ENCRYPTION_PREFIX_BYTES, NULL, 0) != 0 ||
        tag != crypto_secretstream_xchacha20poly1305_TAG_MESSAGE) {
        return MS_EPROTO;
    }
    *len_bytes = (size_t)plain_bytes;
    return MS_OK;
}
