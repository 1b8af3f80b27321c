/*
 * Change map: holds a copy of the newest change of each key, ordered by last use.
 *
 * The key cache consists of change maps. Another one holds the changes of the RocksDB engine's
 * current write batch, so that lookups can see them before RocksDB has committed the batch. An
 * engine commit moves the batch's items to the key cache without copying them.
 */
#ifndef METASTORE_STORAGED_ENGINE_ROCKS_CHANGE_MAP_H
#define METASTORE_STORAGED_ENGINE_ROCKS_CHANGE_MAP_H

#include <stdint.h>

#include "common/base/hash_table.h"
#include "common/base/queue.h"
#include "storaged/engine/engine.h"

/*
 * A copy of one change to a key. The whole item is a single allocation and is released with free().
 */
struct rocks_change_item {
    struct ms_hash_node by_key;
    struct ms_queue_node by_age;
    uint64_t hash;
    struct engine_rev
        replaced;      /* The version that this change replaced, or revision 0 if unknown. */
    bool is_separated; /* The value is in the values column family, so it may be left out here. */
    struct engine_change change; /* The key and value of this change point into the `data` field. */
    uint8_t data[];
};

/* An initialized map must not be moved in memory. */
struct rocks_change_map {
    struct ms_hash_table by_key;
    struct ms_queue by_age; /* Queue that owns the items. The least recently used item is first. */
    size_t bytes;           /* Total size of all items. */
};

/*
 * Returns a new item with a copy of `change`, whose value may be NULL. NULL means no memory. A map
 * must have been initialized before.
 */
struct rocks_change_item *rocks_change_item_create(const struct engine_change *change);

/* Initializes an empty map. Returns MS_OK or MS_ENOMEM. */
int rocks_change_map_init(struct rocks_change_map *map);

/* Removes and frees all items. */
void rocks_change_map_clear(struct rocks_change_map *map);

/* Frees the map and its items. Safe to call on a zero-initialized struct. */
void rocks_change_map_fini(struct rocks_change_map *map);

/*
 * Adds an item to the map, which takes ownership of the item. Frees any earlier item with the same
 * key.
 */
void rocks_change_map_add(struct rocks_change_map *map, struct rocks_change_item *item);

/* Returns the item for `key` and marks it as the most recently used, or returns NULL. */
struct rocks_change_item *rocks_change_map_find(struct rocks_change_map *map, const uint8_t *key,
                                                size_t key_bytes);

/* Removes and returns the item for `key`, which the caller then owns, or returns NULL. */
struct rocks_change_item *rocks_change_map_take(struct rocks_change_map *map, const uint8_t *key,
                                                size_t key_bytes);

/* Like rocks_change_map_take() with the key of another item, which saves hashing it. */
struct rocks_change_item *rocks_change_map_take_like(struct rocks_change_map *map,
                                                     const struct rocks_change_item *like);

/*
 * Removes and returns the least recently used item, which the caller then owns. Returns NULL if the
 * map is empty.
 */
struct rocks_change_item *rocks_change_map_take_oldest(struct rocks_change_map *map);

#endif
