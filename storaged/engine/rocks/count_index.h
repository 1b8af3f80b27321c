/*
 * Count index: divides the key space into buckets, and knows how many keys exist in each bucket.
 *
 * A paginated range read must report how many keys remain in the range. With the index, most
 * buckets need no scan for this count. The exceptions are the buckets at both ends of the range,
 * and buckets in which keys were created or deleted after the revision of the read.
 *
 * The index is kept only in memory. It starts as one bucket that holds all keys, so its counts are
 * exact at all times. The engine splits large buckets in the background.
 */
#ifndef METASTORE_STORAGED_ENGINE_ROCKS_COUNT_INDEX_H
#define METASTORE_STORAGED_ENGINE_ROCKS_COUNT_INDEX_H

#include <stddef.h>
#include <stdint.h>

#include "common/kv/kv.h"

/*
 * Typical number of keys in a bucket. A bucket with more than twice as many keys is split. Adjacent
 * buckets that together have no more than this number are merged, which bounds the index's size.
 */
#define ROCKS_COUNT_BUCKET_KEYS UINT64_C(256)

/* The keys from `start` up to the start of the next bucket. */
struct rocks_count_bucket {
    uint64_t keys;  /* Number of keys that exist. */
    uint64_t since; /* `keys` is correct for this revision and all later ones. */
    size_t start_bytes;
    uint8_t start[];
};

struct rocks_count_index {
    struct rocks_count_bucket **buckets; /* In key order. The first starts at the empty key. */
    size_t count;
    size_t capacity;
};

/*
 * Resets the index to a single bucket that covers all keys. The bucket's key count and revision are
 * taken from `meta`. *index must be zeroed or hold a valid index. Returns MS_OK or MS_ENOMEM.
 */
int rocks_count_index_reset(struct rocks_count_index *index, const struct ms_store_meta *meta);

/* Frees the index. Safe to call on a zeroed struct. */
void rocks_count_index_fini(struct rocks_count_index *index);

/* Returns the position of the bucket that covers `key`. */
size_t rocks_count_index_find(const struct rocks_count_index *index, const uint8_t *key,
                              size_t key_bytes);

/* Returns true if `key` sorts after all keys that the bucket at position `at` covers. */
bool rocks_count_index_is_past(const struct rocks_count_index *index, size_t at, const uint8_t *key,
                               size_t key_bytes);

/* Records that kv->key is created or deleted at kv->mod_revision. */
void rocks_count_index_change(struct rocks_count_index *index, const struct ms_kv *kv,
                              bool is_created);

/*
 * Splits the bucket at position `at` in two. The second bucket starts at `key`, which must be
 * inside the original bucket. keys_before is the number of keys that stay in the first bucket.
 * Returns MS_OK or MS_ENOMEM.
 */
int rocks_count_index_split(struct rocks_count_index *index, size_t at, const uint8_t *key,
                            size_t key_bytes, uint64_t keys_before);

/* Merges adjacent small buckets. */
void rocks_count_index_merge(struct rocks_count_index *index);

#endif
