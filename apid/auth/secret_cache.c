#include "apid/auth/secret_cache.h"

#include <stdlib.h>

#include "common/base/array.h"
#include "common/base/le.h"
#include "common/base/types.h"

struct secret_cache_entry {
    struct ms_id_node node; /* its ID is the first half of the digest */
    uint64_t second_half;
    struct token_claims claims;
};

void secret_cache_init(struct secret_cache *cache)
{
    *cache = (struct secret_cache){0};
    randombytes_buf(cache->key, sizeof(cache->key));
    ms_hash_table_init(&cache->by_digest, ms_hash_of_sequential_id); /* The IDs are random. */
}

void secret_cache_fini(struct secret_cache *cache)
{
    for (size_t i = 0; i < cache->count; i++) {
        free(cache->entries[i]);
    }
    free(cache->entries);
    ms_hash_table_fini(&cache->by_digest);
}

/* Returns an entry that has only the secret's digest. */
static struct secret_cache_entry digest_of(const struct secret_cache *cache, const void *secret,
                                           size_t secret_bytes)
{
    uint8_t digest[crypto_shorthash_siphashx24_BYTES];

    (void)crypto_shorthash_siphashx24(digest, secret, secret_bytes, cache->key);
    return (struct secret_cache_entry){.node.id = ms_le_get_u64(digest),
                                       .second_half = ms_le_get_u64(digest + sizeof(uint64_t))};
}

const struct token_claims *secret_cache_find(const struct secret_cache *cache, const void *secret,
                                             size_t secret_bytes)
{
    const struct secret_cache_entry wanted = digest_of(cache, secret, secret_bytes);
    struct ms_id_node *node = ms_hash_table_find_id(&cache->by_digest, wanted.node.id);
    const struct secret_cache_entry *entry =
        node != NULL ? MS_CONTAINER_OF(node, struct secret_cache_entry, node) : NULL;

    return entry != NULL && entry->second_half == wanted.second_half ? &entry->claims : NULL;
}

void secret_cache_add(struct secret_cache *cache, const void *secret, size_t secret_bytes,
                      const struct token_claims *claims, size_t extra_entries)
{
    struct secret_cache_entry *entry = malloc(sizeof(*entry));

    if (entry == NULL) {
        return;
    }
    *entry = digest_of(cache, secret, secret_bytes);
    entry->claims = *claims;
    if (MS_ARRAY_RESERVE(&cache->entries, &cache->capacity, cache->count + 1) != MS_OK ||
        ms_hash_table_add(&cache->by_digest, &entry->node.link) != MS_OK) {
        free(entry);
    } else if (cache->count < SECRET_CACHE_ENTRIES + extra_entries) {
        cache->entries[cache->count++] = entry;
    } else {
        struct secret_cache_entry **victim =
            &cache->entries[(entry->second_half + cache->evictions++) % cache->count];

        ms_hash_table_remove(&cache->by_digest, &(*victim)->node.link);
        free(*victim);
        *victim = entry;
    }
}
