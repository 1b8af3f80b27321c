/*
 * The count index is a sorted array of pointers to buckets.
 */
#include "storaged/engine/rocks/count_index.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/err.h"
#include "common/kv/op.h"

#define POINTER_BYTES sizeof(struct rocks_count_bucket *)

/* Inserts a bucket without keys at position `at`. Returns NULL if out of memory. */
static struct rocks_count_bucket *insert(struct rocks_count_index *index, size_t at,
                                         const uint8_t *start, size_t start_bytes)
{
    struct rocks_count_bucket *bucket;

    if (index->count == index->capacity) {
        const size_t capacity = MAX(2 * index->capacity, 16);
        struct rocks_count_bucket **grown = reallocarray(index->buckets, capacity, POINTER_BYTES);

        if (grown == NULL) {
            return NULL;
        }
        index->buckets = grown;
        index->capacity = capacity;
    }
    bucket = calloc(1, sizeof(*bucket) + start_bytes);
    if (bucket == NULL) {
        return NULL;
    }
    bucket->start_bytes = start_bytes;
    memcpy(bucket->start, start, start_bytes);
    memmove(&index->buckets[at + 1], &index->buckets[at], (index->count - at) * POINTER_BYTES);
    index->buckets[at] = bucket;
    index->count++;
    return bucket;
}

int rocks_count_index_reset(struct rocks_count_index *index, const struct ms_store_meta *meta)
{
    struct rocks_count_bucket *all;

    rocks_count_index_fini(index);
    all = insert(index, 0, (const uint8_t *)"", 0);
    if (all == NULL) {
        return MS_ENOMEM;
    }
    all->keys = meta->keys;
    all->since = meta->revision;
    return MS_OK;
}

void rocks_count_index_fini(struct rocks_count_index *index)
{
    for (size_t i = 0; i < index->count; i++) {
        free(index->buckets[i]);
    }
    free(index->buckets);
    *index = (struct rocks_count_index){0};
}

bool rocks_count_index_is_past(const struct rocks_count_index *index, size_t at, const uint8_t *key,
                               size_t key_bytes)
{
    const struct rocks_count_bucket *next = at + 1 < index->count ? index->buckets[at + 1] : NULL;

    return next != NULL && ms_key_compare(key, key_bytes, next->start, next->start_bytes) >= 0;
}

size_t rocks_count_index_find(const struct rocks_count_index *index, const uint8_t *key,
                              size_t key_bytes)
{
    size_t low = 0;
    size_t high = index->count - 1;

    while (low < high) {
        const size_t middle = low + (high - low) / 2;

        if (rocks_count_index_is_past(index, middle, key, key_bytes)) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

void rocks_count_index_change(struct rocks_count_index *index, const struct ms_kv *kv,
                              bool is_created)
{
    struct rocks_count_bucket *bucket =
        index->buckets[rocks_count_index_find(index, kv->key, kv->key_bytes)];

    bucket->keys = is_created ? bucket->keys + 1 : bucket->keys - 1;
    bucket->since = kv->mod_revision;
}

int rocks_count_index_split(struct rocks_count_index *index, size_t at, const uint8_t *key,
                            size_t key_bytes, uint64_t keys_before)
{
    struct rocks_count_bucket *first = index->buckets[at];
    struct rocks_count_bucket *second = insert(index, at + 1, key, key_bytes);

    assert(keys_before <= first->keys);
    if (second == NULL) {
        return MS_ENOMEM;
    }
    second->keys = first->keys - keys_before;
    second->since = first->since;
    first->keys = keys_before;
    return MS_OK;
}

void rocks_count_index_merge(struct rocks_count_index *index)
{
    size_t kept = 1;

    for (size_t i = 1; i < index->count; i++) {
        struct rocks_count_bucket *previous = index->buckets[kept - 1];
        struct rocks_count_bucket *bucket = index->buckets[i];

        if (previous->keys + bucket->keys <= ROCKS_COUNT_BUCKET_KEYS) {
            previous->keys += bucket->keys;
            previous->since = MAX(previous->since, bucket->since);
            free(bucket);
        } else {
            index->buckets[kept++] = bucket;
        }
    }
    index->count = kept;
}
