/*
 * Key cache: keeps the newest version of recently read or written keys in memory.
 *
 * Finding a key's newest version in RocksDB requires a search of every memtable and level, which
 * this cache avoids. The cache contains only data that has been committed to the engine, so the
 * caller must update the cache whenever an engine commit changes a cached key. The cache size is
 * bounded by evicting the least recently used items.
 */
#ifndef METASTORE_STORAGED_ENGINE_ROCKS_KEY_CACHE_H
#define METASTORE_STORAGED_ENGINE_ROCKS_KEY_CACHE_H

#include <stddef.h>
#include <stdint.h>

#include "common/base/err.h"
#include "storaged/engine/engine.h"
#include "storaged/engine/rocks/change_map.h"

/*
 * Values larger than this are not cached, because copying them costs almost as much as reading them
 * from RocksDB.
 */
#define ROCKS_KEY_CACHE_VALUE_BYTES_MAX 4096u

struct rocks_key_cache {
    struct rocks_change_map map;
    size_t bytes_max; /* Maximum total size of the cached items (map.bytes). */
    uint64_t hits;
    uint64_t misses;
};

/* Initializes a cache that holds at most bytes_max bytes of items. Returns MS_OK or MS_ENOMEM. */
int rocks_key_cache_init(struct rocks_key_cache *cache, size_t bytes_max);
/* Frees the cache. Safe to call on a zero-initialized struct. */
void rocks_key_cache_fini(struct rocks_key_cache *cache);

/* Changes the size limit, evicting items if necessary. */
void rocks_key_cache_resize(struct rocks_key_cache *cache, size_t bytes_max);

/*
 * Stores a copy of `change` as the newest version of its key. If the value is too large or
 * allocation fails, the key is removed from the cache.
 */
void rocks_key_cache_put(struct rocks_key_cache *cache, const struct engine_change *change);

/*
 * Moves the changes of a committed engine batch from the map `from` into the cache, leaving that
 * map empty.
 */
void rocks_key_cache_take_all(struct rocks_key_cache *cache, struct rocks_change_map *from);

/*
 * Looks up the newest version of `key`, which may be a tombstone. The pointers in *out are valid
 * until the cache is next modified. Returns false on a cache miss.
 */
bool rocks_key_cache_find(struct rocks_key_cache *cache, const uint8_t *key, size_t key_bytes,
                          struct engine_change *out);

#endif
