/*
 * Count cache: remembers how many keys follow each page of a paginated range read.
 *
 * Each page of a range read reports the number of keys from the start of that page to the end of
 * the range. Counting those keys for every page would take quadratic time. With the cache, the keys
 * are counted only for the first page.
 *
 * An entry records how many keys a range held at one revision. That fact never changes, so entries
 * are never invalidated. A read at a later revision starts from the cached count, adds the keys
 * created since then, and subtracts the keys deleted.
 */
#ifndef METASTORE_COMMON_KV_COUNT_CACHE_H
#define METASTORE_COMMON_KV_COUNT_CACHE_H

#include "common/kv/kv_reader.h"
#include "common/kv/op.h"

/*
 * Number of concurrent paginated reads that the cache can track. When the cache is full, a new
 * entry replaces the oldest entry.
 */
#define MS_COUNT_CACHE_ENTRIES 256

/* Identifies a key range by a cryptographic hash of its bounds, which may be long. */
struct ms_range_id {
    uint8_t hash[16];
};

struct ms_range_count {
    struct ms_range_id id;
    uint64_t revision;
    uint64_t keys; /* number of keys in the range at `revision`; 0 marks an unused cache entry */
};

/* A zeroed struct is an empty cache. */
struct ms_count_cache {
    struct ms_range_count entries[MS_COUNT_CACHE_ENTRIES];
    size_t used;        /* entries at this array index and above have never been used */
    size_t next_victim; /* array index of the entry to replace when all entries are in use */
};

/* Returns the id of a key range. */
struct ms_range_id ms_range_id_of(const struct ms_key_range *range);

/*
 * Finds the newest cached key count of a range at or before `revision`, and copies it to *out.
 * Returns false if there is none.
 */
bool ms_count_cache_find(const struct ms_count_cache *cache, const struct ms_range_id *id,
                         uint64_t revision, struct ms_range_count *out);

/* Adds the key count of a range to the cache. */
void ms_count_cache_add(struct ms_count_cache *cache, const struct ms_range_count *count);

/* Removes one entry that equals *count, if the cache still has one. */
void ms_count_cache_remove(struct ms_count_cache *cache, const struct ms_range_count *count);

/*
 * Computes the number of keys in `range` at `revision`, by adjusting an earlier count for the
 * changes made since then. Returns MS_ENOENT if those changes are compacted or too many to read in
 * one step. The caller must then count the keys itself. Errors from the reader are passed on.
 */
int ms_range_count_at(const struct ms_kv_reader *reader, const struct ms_key_range *range,
                      const struct ms_range_count *earlier, uint64_t revision, uint64_t *keys);

#endif
