/*
 * Allocates watches and indexes them by id, key and key range.
 */
#include <stdlib.h>
#include <string.h>

#include "apid/watch/private.h"
#include "common/base/share.h"

static uint64_t hash_id(const struct watch_stream *stream, int64_t id)
{
    const uint64_t name[] = {(uintptr_t)stream, (uint64_t)id};

    return ms_hash_table_hash(&stream->hub->by_id, name, sizeof(name));
}

static uint64_t hash_by_id(const struct ms_hash_table *table, const struct ms_hash_node *node)
{
    const struct watch *watch = MS_CONTAINER_OF(node, const struct watch, by_id);

    (void)table;
    return hash_id(watch->stream, watch->id);
}

static uint64_t hash_by_key(const struct ms_hash_table *table, const struct ms_hash_node *node)
{
    const struct watch *watch = MS_CONTAINER_OF(node, const struct watch, by_key);

    return ms_hash_table_hash(table, watch->data, watch->key_bytes);
}

void watches_init(struct watch_hub *hub)
{
    slab_init(&hub->slab);
    ms_hash_table_init(&hub->by_key, hash_by_key);
    ms_hash_table_init(&hub->by_id, hash_by_id);
    /*
     * Seed the interval tree with a value that clients cannot guess. Any hash from the hash table
     * will do, because its hash function uses a secret key.
     */
    interval_tree_init(&hub->ranges, ms_hash_table_hash(&hub->by_id, "", 0));
}

struct watch *watches_find(const struct watch_stream *stream, int64_t id)
{
    struct ms_hash_node *node = ms_hash_table_find(&stream->hub->by_id, hash_id(stream, id));

    for (; node != NULL; node = node->next) {
        struct watch *watch = MS_CONTAINER_OF(node, struct watch, by_id);

        if (watch->stream == stream && watch->id == id) {
            return watch;
        }
    }
    return NULL;
}

static size_t bytes_of(const struct watch *watch)
{
    return WATCH_BYTES(watch->key_bytes, watch->end_bytes);
}

/* Adds a watch to the key table or the interval tree. Returns MS_ENOMEM on failure. */
static int add_keys(struct watch_hub *hub, struct watch *watch)
{
    const struct ms_key_range range = watch_range(watch);

    if (ms_key_range_is_single(&range)) {
        return ms_hash_table_add(&hub->by_key, &watch->by_key);
    }
    watch->range = malloc(sizeof(*watch->range));
    if (watch->range == NULL) {
        return MS_ENOMEM;
    }
    *watch->range = (struct watch_interval){.node.range = range, .watch = watch};
    interval_tree_add(&hub->ranges, &watch->range->node);
    return MS_OK;
}

static void remove_keys(struct watch_hub *hub, struct watch *watch)
{
    if (watch->end_bytes == 0) {
        ms_hash_table_remove(&hub->by_key, &watch->by_key);
    } else {
        interval_tree_remove(&hub->ranges, &watch->range->node);
        free(watch->range);
    }
}

static int64_t next_unused_id(struct watch_stream *stream)
{
    while (watches_find(stream, stream->next_id) != NULL) {
        stream->next_id++;
    }
    return stream->next_id++;
}

/* `count` is 1 for a new watch, and -1 for one that ends. */
static void count_for_tenant(const struct watch *watch, int count)
{
    struct watch_tenant *tenant = watch->stream->tenant;

    if (tenant != NULL) {
        tenant->watch_count += (size_t)count;
        tenant->bytes += (size_t)count * bytes_of(watch);
        ms_status_set(&watch->stream->hub->options.own_status->tenants[tenant->id].watches,
                      tenant->watch_count);
    }
}

struct watch *watches_create(struct watch_stream *stream, const struct watch_request *request)
{
    const int64_t id = request->id != 0 ? request->id : next_unused_id(stream);
    const struct ms_key_range *range = &request->range;
    const size_t bytes = WATCH_BYTES(range->key_bytes, range->end_bytes);
    struct watch_hub *hub = stream->hub;
    struct watch *watch;

    if (bytes > hub->options.bytes_max - hub->bytes ||
        (stream->tenant != NULL &&
         !ms_share_allows(stream->tenant->bytes, hub->bytes, hub->options.bytes_max)) ||
        (watch = slab_alloc(&hub->slab, bytes)) == NULL) {
        return NULL;
    }
    /* Do not use sizeof(struct watch), which includes padding and can exceed the allocated size. */
    memset(watch, 0, offsetof(struct watch, data));
    watch->stream = stream;
    watch->id = id;
    watch->key_bytes = (uint16_t)range->key_bytes;
    watch->end_bytes = (uint16_t)range->end_bytes;
    watch->flags = (uint8_t)request->flags;
    memcpy(watch->data, range->key, range->key_bytes);
    if (range->end_bytes > 0) {
        memcpy(watch->data + range->key_bytes, range->end, range->end_bytes);
    }
    if (add_keys(hub, watch) != MS_OK) {
        slab_free(&hub->slab, watch, bytes);
        return NULL;
    }
    if (ms_hash_table_add(&hub->by_id, &watch->by_id) != MS_OK) {
        remove_keys(hub, watch);
        slab_free(&hub->slab, watch, bytes);
        return NULL;
    }
    ms_queue_append(&stream->watches, &watch->node);
    hub->watch_count++;
    hub->prev_count += (watch->flags & WATCH_PREV_KV) != 0;
    hub->bytes += bytes;
    count_for_tenant(watch, 1);
    return watch;
}

void watches_destroy(struct watch *watch)
{
    struct watch_hub *hub = watch->stream->hub;

    ms_hash_table_remove(&hub->by_id, &watch->by_id);
    remove_keys(hub, watch);
    ms_queue_remove(&watch->node);
    hub->watch_count--;
    hub->prev_count -= (watch->flags & WATCH_PREV_KV) != 0;
    hub->bytes -= bytes_of(watch);
    count_for_tenant(watch, -1);
    slab_free(&hub->slab, watch, bytes_of(watch));
}

bool watch_ignores(const struct watch *watch, const struct ms_event *event)
{
    return (watch->flags & (event->deleted ? WATCH_NO_DELETES : WATCH_NO_PUTS)) != 0;
}

bool watch_lacks_prev(const struct watch *watch, const struct ms_event *event)
{
    return (watch->flags & WATCH_PREV_KV) != 0 && !event->has_prev &&
           (event->deleted || event->kv.create_revision != event->kv.mod_revision);
}
