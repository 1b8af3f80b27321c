/*
 * Count cache: remembers how many keys follow each page of a paginated range read.
 *
 * Every response to a range read carries the number of keys in the whole range. A client that lists
 * a range page by page would therefore have the remaining keys counted again for each page, at a
 * cost that is quadratic in the size of the range. With this cache, only the first page counts.
 *
 * An entry states that a range held a certain number of keys at a certain revision. Later writes
 * cannot make that statement false, so entries are never invalidated. A read at a later revision
 * adds the keys that were created since then, and subtracts those that were deleted.
 */
#ifndef METASTORE_COMMON_KV_COUNT_CACHE_H
#define METASTORE_COMMON_KV_COUNT_CACHE_H

#include "common/kv/kv_reader.h"
#include "common/kv/op.h"

/* Number of listings in progress that the cache can follow. A further one replaces the oldest. */
#define MS_COUNT_CACHE_ENTRIES 256

/* Identifies a key range by a cryptographic hash of its bounds, which may be long. */
struct ms_range_id {
    uint8_t hash[16];
};

struct ms_range_count {
    struct ms_range_id id;
    uint64_t revision;
    uint64_t keys; /* number of keys in the range at that revision; 0 marks an unused entry */
};

/* A zeroed struct is an empty cache. */
struct ms_count_cache {
    struct ms_range_count entries[MS_COUNT_CACHE_ENTRIES];
    size_t used;        /* entries at and above this position have never been used */
    size_t next_victim; /* position of the entry to replace when all entries are in use */
};

/* Returns the id of a key range. */
struct ms_range_id ms_range_id_of(const struct ms_key_range *range);

/*
 * Copies the newest count of a range that is not newer than `revision` to *out. Returns false if
 * the cache has none.
 */
bool ms_count_cache_find(const struct ms_count_cache *cache, const struct ms_range_id *id,
                         uint64_t revision, struct ms_range_count *out);

/* Adds a count. */
void ms_count_cache_add(struct ms_count_cache *cache, const struct ms_range_count *count);

/* Removes one entry that equals *count, if the cache still has one. */
void ms_count_cache_remove(struct ms_count_cache *cache, const struct ms_range_count *count);

/*
 * Computes the number of keys in `range` at `revision` from an earlier count of the same range and
 * the history in between. Returns MS_ENOENT if that history is compacted or too long to read in one
 * step, in which case the caller must count the keys. May also return an error from the reader.
 */
int ms_range_count_at(const struct ms_kv_reader *reader, const struct ms_key_range *range,
                      const struct ms_range_count *earlier, uint64_t revision, uint64_t *keys);

#endif
