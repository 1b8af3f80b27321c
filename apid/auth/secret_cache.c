#include "apid/auth/secret_cache.h"

#include "common/base/le.h"

void secret_cache_init(struct secret_cache *cache)
{
    randombytes_buf(cache->key, sizeof(cache->key));
}

/*
 * Hashes the secret into entry->digest. The cache is divided into small sets of entries, and the
 * function returns the index of the set that this hash selects.
 */
static size_t locate(const struct secret_cache *cache, const void *secret, size_t secret_bytes,
                     struct secret_cache_entry *entry)
{
    (void)crypto_shorthash_siphashx24(entry->digest, secret, secret_bytes, cache->key);
    return ms_le_get_u32(entry->digest) % SECRET_CACHE_SETS;
}

const struct token_claims *secret_cache_find(const struct secret_cache *cache, const void *secret,
                                             size_t secret_bytes)
{
    struct secret_cache_entry wanted;
    const struct secret_cache_entry *set =
        cache->sets[locate(cache, secret, secret_bytes, &wanted)];

    for (size_t i = 0; i < SECRET_CACHE_WAYS && set[i].claims.user != 0; i++) {
        if (crypto_verify_16(set[i].digest, wanted.digest) == 0) {
            return &set[i].claims;
        }
    }
    return NULL;
}

void secret_cache_add(struct secret_cache *cache, const void *secret, size_t secret_bytes,
                      const struct token_claims *claims)
{
    struct secret_cache_entry entry = {.claims = *claims};
    struct secret_cache_entry *set = cache->sets[locate(cache, secret, secret_bytes, &entry)];

    memmove(set + 1, set, (SECRET_CACHE_WAYS - 1) * sizeof(*set));
    set[0] = entry;
}
