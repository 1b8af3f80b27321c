/*
 * Count cache: speeds up the key counts of paginated range reads.
 *
 * Each page reports how many keys remain in the range, including the page itself. Counting them
 * again for every page would take quadratic time. With the cache, only the first page counts them.
 *
 * A cache entry records how many keys a range held at one specific revision, so later writes never
 * make the entry invalid. A read at a later revision adjusts the cached count for the keys created
 * and deleted since then.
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

/*
 * Identifies a key range. The range's start and end keys may be long, so only a cryptographic hash
 * of them is stored.
 */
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

/* Returns the hash that identifies a key range in the cache. */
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
 * Computes the number of keys in `range` at `revision`. Starts from `earlier`, the count at an
 * earlier revision, and adjusts it for the changes made since then. Returns MS_ENOENT if those
 * changes have been compacted or are too many to read in one step. The caller must then count the
 * keys itself. Other errors come from `reader`.
 */
int ms_range_count_at(const struct ms_kv_reader *reader, const struct ms_key_range *range,
                      const struct ms_range_count *earlier, uint64_t revision, uint64_t *keys);

#endif
