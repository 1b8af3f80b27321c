/*
 * Count cache: speeds up the key counts of paginated range reads.
 *
 * Each page reports how many keys remain in the range, including the page itself. Counting them
 * again for every page would take quadratic time. With the cache, only the first page counts them.
 *
 * A cache entry records how many keys a range held at one specific revision, so later writes never
 * make the entry invalid. A read at a later revision adjusts the cached count for the keys created
 * and deleted since then. A read with a different start key adjusts the count for the keys between
 * the cached start key and its own (common/read/key_counter.h).
 */
#ifndef METASTORE_COMMON_READ_COUNT_CACHE_H
#define METASTORE_COMMON_READ_COUNT_CACHE_H

#include "common/kv/op.h"
#include "common/read/kv_reader.h"

/*
 * Number of concurrent paginated reads that the cache can track. When the cache is full, a new
 * entry replaces the oldest entry.
 */
#define MS_COUNT_CACHE_ENTRIES 512

/* The number of keys from `key` to the end of a range. */
struct ms_range_count {
    uint8_t *key; /* owned by the cache; NULL marks an unused entry */
    size_t key_bytes;
    uint8_t end_hash[16]; /* cryptographic hash of the end of the range, which may be long */
    uint64_t revision;
    uint64_t keys;
    uint64_t serial; /* position in the order in which the entries were added, starting at 1 */
};

/* A zeroed struct is an empty cache. Several threads may use it at once. */
struct ms_count_cache {
    struct ms_range_count entries[MS_COUNT_CACHE_ENTRIES];
    size_t used; /* entries at this array index and above have never been used */
    uint64_t last_serial;
};

/* Frees all entries, and leaves the cache empty. */
void ms_count_cache_clear(struct ms_count_cache *cache);

/*
 * Finds a cached count at exactly `revision` whose range has the same end as `range`. Prefers the
 * nearest such count that starts at or before `range`, and then the nearest one that starts later.
 * Copies it to *out, whose `key` must point to MS_RANGE_END_BYTES_MAX bytes. Returns false if there
 * is none.
 */
bool ms_count_cache_find_at(const struct ms_count_cache *cache, const struct ms_key_range *range,
                            uint64_t revision, struct ms_range_count *out);

/*
 * Like ms_count_cache_find_at(), but also accepts a count from an earlier revision. The count must
 * start no later than the next possible key after the start of `range`.
 */
bool ms_count_cache_find_up_to(const struct ms_count_cache *cache, const struct ms_key_range *range,
                               uint64_t revision, struct ms_range_count *out);

/*
 * Records that `range` held `keys` keys at `revision`. The start of the range must have between 1
 * and MS_RANGE_END_BYTES_MAX bytes. Does nothing if memory runs out.
 */
void ms_count_cache_add(struct ms_count_cache *cache, const struct ms_key_range *range,
                        uint64_t revision, uint64_t keys);

/* Removes the entry with this serial number, if the cache still has it. */
void ms_count_cache_remove(struct ms_count_cache *cache, uint64_t serial);

/*
 * Computes the number of keys in `range` at `revision`. Starts from `earlier`, the count at an
 * earlier revision, and adjusts it for the changes made since then. Returns MS_ENOENT if those
 * changes have been compacted or are too many to read in one step. The caller must then count the
 * keys itself. Other errors come from `reader`.
 */
int ms_range_count_at(const struct ms_kv_reader *reader, const struct ms_key_range *range,
                      const struct ms_range_count *earlier, uint64_t revision, uint64_t *keys);

#endif
