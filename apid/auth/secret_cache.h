/*
 * A cache of tokens or passwords that have been verified, so that a client pays for the
 * verification only once. The cache stores a keyed 128-bit SipHash of each secret, not the secret.
 *
 * A full cache evicts a random entry. Evicting the oldest would make every lookup miss as soon as
 * the clients that take turns outnumber the entries.
 */
#ifndef METASTORE_APID_AUTH_SECRET_CACHE_H
#define METASTORE_APID_AUTH_SECRET_CACHE_H

#include "apid/auth/token.h"
#include "common/base/hash_table.h"

#define SECRET_CACHE_ENTRIES 8192

struct secret_cache_entry;

struct secret_cache {
    uint8_t key[crypto_shorthash_siphashx24_KEYBYTES];
    struct ms_hash_table by_digest;
    struct secret_cache_entry **entries;
    size_t count;
    size_t capacity;
    uint64_t evictions;
};

/* Initializes an empty cache. */
void secret_cache_init(struct secret_cache *cache);

/* Frees the entries. */
void secret_cache_fini(struct secret_cache *cache);

/*
 * Returns the token claims that were stored with the secret, or NULL. The claims are valid until
 * the next call of secret_cache_add().
 */
const struct token_claims *secret_cache_find(const struct secret_cache *cache, const void *secret,
                                             size_t secret_bytes);

/*
 * Adds a secret, unless memory is exhausted. Evicts another one if the cache already has
 * SECRET_CACHE_ENTRIES + extra_entries. Pass the rows of the auth state to give each user an entry.
 */
void secret_cache_add(struct secret_cache *cache, const void *secret, size_t secret_bytes,
                      const struct token_claims *claims, size_t extra_entries);

#endif
