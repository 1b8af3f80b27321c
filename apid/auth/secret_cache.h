/*
 * A fixed-size cache of tokens or passwords that have been verified, so that a client pays for the
 * verification only once. The cache stores a keyed 128-bit SipHash of each secret, not the secret.
 */
#ifndef METASTORE_APID_AUTH_SECRET_CACHE_H
#define METASTORE_APID_AUTH_SECRET_CACHE_H

#include "apid/auth/token.h"

#define SECRET_CACHE_SETS 2048
#define SECRET_CACHE_WAYS 4

struct secret_cache_entry {
    uint8_t digest[crypto_shorthash_siphashx24_BYTES];
    struct token_claims claims; /* claims.user is 0 in an unused entry */
};

/* A set-associative cache. Within each set, the most recently inserted entry comes first. */
struct secret_cache {
    uint8_t key[crypto_shorthash_siphashx24_KEYBYTES];
    struct secret_cache_entry sets[SECRET_CACHE_SETS][SECRET_CACHE_WAYS];
};

/* Initializes a zeroed cache. */
void secret_cache_init(struct secret_cache *cache);

/*
 * Returns the token claims that were stored with the secret, or NULL. The claims are valid until
 * the next call of secret_cache_add().
 */
const struct token_claims *secret_cache_find(const struct secret_cache *cache, const void *secret,
                                             size_t secret_bytes);

/* Adds a secret, possibly evicting another one. claims->user must not be 0. */
void secret_cache_add(struct secret_cache *cache, const void *secret, size_t secret_bytes,
                      const struct token_claims *claims);

#endif
