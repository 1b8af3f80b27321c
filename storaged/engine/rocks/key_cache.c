/*
 * The key cache is two change maps (see change_map.h) that evict their least recently used items.
 */
#include "storaged/engine/rocks/key_cache.h"

#include <stdlib.h>

/* The replaced versions get 1/REPLACED_SHARE of the cache. Watches need them only for a moment. */
#define REPLACED_SHARE 16

int rocks_key_cache_init(struct rocks_key_cache *cache, size_t bytes_max)
{
    *cache = (struct rocks_key_cache){.bytes_max = bytes_max};
    MS_TRY(rocks_change_map_init(&cache->map));
    return rocks_change_map_init(&cache->replaced);
}

void rocks_key_cache_fini(struct rocks_key_cache *cache)
{
    rocks_change_map_fini(&cache->map);
    rocks_change_map_fini(&cache->replaced);
}

void rocks_key_cache_clear(struct rocks_key_cache *cache)
{
    rocks_change_map_clear(&cache->map);
    rocks_change_map_clear(&cache->replaced);
}

/* Adds a version without its value, which must be separated. Does nothing if allocation fails. */
static void add_reference(struct rocks_key_cache *cache, struct engine_change change,
                          struct engine_rev replaced)
{
    struct rocks_change_item *item;

    change.kv.value = NULL;
    item = rocks_change_item_create(&change);
    if (item != NULL) {
        item->replaced = replaced;
        rocks_change_map_add(&cache->map, item);
    }
}

/* Frees an item that is in no map. A reference takes its place if the value is separated. */
static void drop_value(struct rocks_key_cache *cache, struct rocks_change_item *item)
{
    if (item->is_separated) {
        add_reference(cache, item->change, item->replaced);
    }
    free(item);
}

static void evict(struct rocks_key_cache *cache)
{
    while (cache->replaced.bytes > cache->bytes_max / REPLACED_SHARE) {
        free(rocks_change_map_take_oldest(&cache->replaced));
    }
    while (cache->map.bytes > cache->bytes_max - cache->replaced.bytes) {
        drop_value(cache, rocks_change_map_take_oldest(&cache->map));
    }
}

void rocks_key_cache_resize(struct rocks_key_cache *cache, size_t bytes_max)
{
    cache->bytes_max = bytes_max;
    evict(cache);
}

static bool is_cacheable(const struct engine_change *change)
{
    return change->kv.value_bytes <= ROCKS_KEY_CACHE_VALUE_BYTES_MAX;
}

void rocks_key_cache_put(struct rocks_key_cache *cache, const struct engine_change *change,
                         bool is_separated)
{
    struct rocks_change_item *item = is_cacheable(change) ? rocks_change_item_create(change) : NULL;

    free(rocks_change_map_take(&cache->map, change->kv.key, change->kv.key_bytes));
    if (item != NULL) {
        item->is_separated = is_separated;
        rocks_change_map_add(&cache->map, item);
    } else if (is_separated) {
        add_reference(cache, *change, (struct engine_rev){0});
    }
    evict(cache);
}

void rocks_key_cache_take_all(struct rocks_key_cache *cache, struct rocks_change_map *from)
{
    struct rocks_change_item *item;

    while ((item = rocks_change_map_take_oldest(from)) != NULL) {
        struct rocks_change_item *old = rocks_change_map_take_like(&cache->map, item);

        if (old != NULL && !old->change.tombstone) {
            rocks_change_map_add(&cache->replaced, old);
        } else {
            free(old);
        }
        if (is_cacheable(&item->change)) {
            rocks_change_map_add(&cache->map, item);
        } else {
            drop_value(cache, item);
        }
    }
    evict(cache);
}

bool rocks_key_cache_find_replaced(struct rocks_key_cache *cache, const struct ms_kv *version,
                                   struct ms_kv *out)
{
    const struct rocks_change_item *item =
        rocks_change_map_find(&cache->replaced, version->key, version->key_bytes);

    if (item == NULL || item->change.kv.mod_revision != version->mod_revision ||
        item->change.sub != version->sub) {
        return false;
    }
    *out = item->change.kv;
    return true;
}

bool rocks_key_cache_find(struct rocks_key_cache *cache, const uint8_t *key, size_t key_bytes,
                          struct engine_change *out)
{
    const struct rocks_change_item *item = rocks_change_map_find(&cache->map, key, key_bytes);

    if (item == NULL) {
        cache->misses++;
        return false;
    }
    cache->hits++;
    *out = item->change;
    return true;
}
