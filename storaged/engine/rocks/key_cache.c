/*
 * The key cache is a change map (see change_map.h) that evicts its least recently used items.
 */
#include "storaged/engine/rocks/key_cache.h"

#include <stdlib.h>

int rocks_key_cache_init(struct rocks_key_cache *cache, size_t bytes_max)
{
    *cache = (struct rocks_key_cache){.bytes_max = bytes_max};
    return rocks_change_map_init(&cache->map);
}

void rocks_key_cache_fini(struct rocks_key_cache *cache)
{
    rocks_change_map_fini(&cache->map);
}

static void evict(struct rocks_key_cache *cache)
{
    while (cache->map.bytes > cache->bytes_max) {
        free(rocks_change_map_take_oldest(&cache->map));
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

void rocks_key_cache_put(struct rocks_key_cache *cache, const struct engine_change *change)
{
    struct rocks_change_item *item = is_cacheable(change) ? rocks_change_item_create(change) : NULL;

    if (item == NULL) {
        rocks_change_map_remove(&cache->map, change->kv.key, change->kv.key_bytes);
        return;
    }
    rocks_change_map_add(&cache->map, item);
    evict(cache);
}

void rocks_key_cache_take_all(struct rocks_key_cache *cache, struct rocks_change_map *from)
{
    struct rocks_change_item *item;

    while ((item = rocks_change_map_take_oldest(from)) != NULL) {
        if (is_cacheable(&item->change)) {
            rocks_change_map_add(&cache->map, item);
        } else {
            rocks_change_map_remove(&cache->map, item->change.kv.key, item->change.kv.key_bytes);
            free(item);
        }
    }
    evict(cache);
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
