/*
 * Key cache: keeps the newest version of recently read or written keys in memory.
 *
 * Finding a key's newest version in RocksDB requires a search of every memtable and level, which
 * this cache avoids. The cache contains only data that has been committed to the engine, so the
 * caller must update the cache whenever an engine commit changes a cached key. The cache size is
 * bounded by evicting the least recently used items.
 *
 * A separated value is evicted first, and leaves a reference: a version whose value is NULL (see
 * rocks_layout_is_separated()). That is all that a compare or a put needs.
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
    struct rocks_change_map replaced; /* What the latest changes have replaced, for watches. */
    size_t bytes_max;                 /* Maximum total size of the items in both maps. */
    uint64_t hits;
    uint64_t misses;
};

/* Initializes a cache that holds at most bytes_max bytes of items. Returns MS_OK or MS_ENOMEM. */
int rocks_key_cache_init(struct rocks_key_cache *cache, size_t bytes_max);
/* Frees the cache. Safe to call on a zero-initialized struct. */
void rocks_key_cache_fini(struct rocks_key_cache *cache);

/* Removes all items. */
void rocks_key_cache_clear(struct rocks_key_cache *cache);

/* Changes the size limit, evicting items if necessary. */
void rocks_key_cache_resize(struct rocks_key_cache *cache, size_t bytes_max);

/*
 * Stores a copy of `change`, which must not point into the cache, as the newest version of its key.
 * If the value is too large or allocation fails, at most a reference remains.
 */
void rocks_key_cache_put(struct rocks_key_cache *cache, const struct engine_change *change,
                         bool is_separated);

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

/*
 * Looks up a version that has been replaced, by the key, mod_revision and sub of *version. The
 * pointers in *out are valid until the cache is next modified. Returns false on a cache miss.
 */
bool rocks_key_cache_find_replaced(struct rocks_key_cache *cache, const struct ms_kv *version,
                                   struct ms_kv *out);

#endif
