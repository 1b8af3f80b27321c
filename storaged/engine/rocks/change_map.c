/*
 * The change map keeps each item both in a hash table, for lookup by key, and in a queue that is
 * ordered by last use.
 */
#include "storaged/engine/rocks/change_map.h"

#include <pthread.h>
#include <stdlib.h>
#include <string.h>

/*
 * Initial size of the hash table, which is enough for the keys changed by a typical engine batch.
 */
#define INITIAL_KEYS 256

/* Only its secret is used. All maps share it, so that an item keeps its hash when it moves. */
static struct ms_hash_table hasher;

static size_t item_bytes(const struct ms_kv *kv)
{
    return sizeof(struct rocks_change_item) + kv->key_bytes +
           (kv->value != NULL ? kv->value_bytes : 0);
}

struct rocks_change_item *rocks_change_item_create(const struct engine_change *change)
{
    const struct ms_kv *kv = &change->kv;
    struct rocks_change_item *item = malloc(item_bytes(kv));

    if (item == NULL) {
        return NULL;
    }
    *item = (struct rocks_change_item){.hash = ms_hash_table_hash(&hasher, kv->key, kv->key_bytes),
                                       .change = *change};
    memcpy(item->data, kv->key, kv->key_bytes);
    if (kv->value != NULL) {
        memcpy(item->data + kv->key_bytes, kv->value, kv->value_bytes);
    }
    item->change.kv.key = item->data;
    item->change.kv.value =
        kv->value != NULL || kv->value_bytes == 0 ? item->data + kv->key_bytes : NULL;
    item->change.kv.sub = change->sub;
    item->change.old = NULL;
    return item;
}

static uint64_t hash_of(const struct ms_hash_table *table, const struct ms_hash_node *node)
{
    (void)table;
    return MS_CONTAINER_OF(node, const struct rocks_change_item, by_key)->hash;
}

static void init_hasher(void)
{
    ms_hash_table_init(&hasher, hash_of);
}

int rocks_change_map_init(struct rocks_change_map *map)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;

    (void)pthread_once(&once, init_hasher);
    map->bytes = 0;
    ms_queue_init(&map->by_age);
    ms_hash_table_init(&map->by_key, hash_of);
    return ms_hash_table_reserve(&map->by_key, INITIAL_KEYS);
}

void rocks_change_map_clear(struct rocks_change_map *map)
{
    while (map->by_key.count > 0) {
        free(rocks_change_map_take_oldest(map));
    }
}

void rocks_change_map_fini(struct rocks_change_map *map)
{
    rocks_change_map_clear(map);
    ms_hash_table_fini(&map->by_key);
}

static struct rocks_change_item *lookup(const struct rocks_change_map *map, uint64_t hash,
                                        const uint8_t *key, size_t key_bytes)
{
    for (struct ms_hash_node *node = ms_hash_table_find(&map->by_key, hash); node != NULL;
         node = node->next) {
        struct rocks_change_item *item = MS_CONTAINER_OF(node, struct rocks_change_item, by_key);

        if (item->hash == hash && item->change.kv.key_bytes == key_bytes &&
            memcmp(item->data, key, key_bytes) == 0) {
            return item;
        }
    }
    return NULL;
}

/* Removes an item from the map and returns that item. `item` may be NULL. */
static struct rocks_change_item *take(struct rocks_change_map *map, struct rocks_change_item *item)
{
    if (item != NULL) {
        ms_hash_table_remove(&map->by_key, &item->by_key);
        ms_queue_remove(&item->by_age);
        map->bytes -= item_bytes(&item->change.kv);
    }
    return item;
}

void rocks_change_map_add(struct rocks_change_map *map, struct rocks_change_item *item)
{
    const struct ms_kv *kv = &item->change.kv;

    free(rocks_change_map_take_like(map, item));
    /* Adding cannot fail, because rocks_change_map_init() has already allocated the hash table. */
    (void)ms_hash_table_add(&map->by_key, &item->by_key);
    ms_queue_append(&map->by_age, &item->by_age);
    map->bytes += item_bytes(kv);
}

struct rocks_change_item *rocks_change_map_find(struct rocks_change_map *map, const uint8_t *key,
                                                size_t key_bytes)
{
    struct rocks_change_item *item =
        map->by_key.count > 0
            ? lookup(map, ms_hash_table_hash(&hasher, key, key_bytes), key, key_bytes)
            : NULL;

    if (item != NULL) {
        ms_queue_remove(&item->by_age);
        ms_queue_append(&map->by_age, &item->by_age);
    }
    return item;
}

struct rocks_change_item *rocks_change_map_take(struct rocks_change_map *map, const uint8_t *key,
                                                size_t key_bytes)
{
    return take(map, lookup(map, ms_hash_table_hash(&hasher, key, key_bytes), key, key_bytes));
}

struct rocks_change_item *rocks_change_map_take_like(struct rocks_change_map *map,
                                                     const struct rocks_change_item *like)
{
    return take(map, lookup(map, like->hash, like->data, like->change.kv.key_bytes));
}

struct rocks_change_item *rocks_change_map_take_oldest(struct rocks_change_map *map)
{
    return take(map, MS_QUEUE_FIRST(&map->by_age, struct rocks_change_item, by_age));
}
