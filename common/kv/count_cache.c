/*
 * The count cache is a small array that is searched linearly. The search is cheap compared with
 * reading one page of keys.
 */
#include "common/kv/count_cache.h"

#include <string.h>

#include <sodium.h>

#include "common/err.h"
#include "common/kv/command.h"
#include "common/kv/incremental_scan.h"

/*
 * A cached key count is brought up to date by reading the changes in the history. This is the
 * maximum number of bytes to read for one update. Each change counts as its size plus a fixed
 * overhead; see MS_KEY_COST_BYTES.
 */
#define HISTORY_BYTES_MAX ((size_t)2 << 20)

struct ms_range_id ms_range_id_of(const struct ms_key_range *range)
{
    const uint64_t key_bytes = range->key_bytes;
    crypto_generichash_state state;
    struct ms_range_id id;

    /* The crypto_generichash functions fail only if the hash length is invalid. */
    (void)crypto_generichash_init(&state, NULL, 0, sizeof(id.hash));
    (void)crypto_generichash_update(&state, (const uint8_t *)&key_bytes, sizeof(key_bytes));
    (void)crypto_generichash_update(&state, range->key, range->key_bytes);
    (void)crypto_generichash_update(&state, range->end, range->end_bytes);
    (void)crypto_generichash_final(&state, id.hash, sizeof(id.hash));
    return id;
}

static bool has_id(const struct ms_range_count *entry, const struct ms_range_id *id)
{
    return entry->keys > 0 && memcmp(entry->id.hash, id->hash, sizeof(id->hash)) == 0;
}

bool ms_count_cache_find(const struct ms_count_cache *cache, const struct ms_range_id *id,
                         uint64_t revision, struct ms_range_count *out)
{
    const struct ms_range_count *newest = NULL;

    for (size_t i = 0; i < cache->used; i++) {
        const struct ms_range_count *entry = &cache->entries[i];

        if (has_id(entry, id) && entry->revision <= revision &&
            (newest == NULL || entry->revision > newest->revision)) {
            newest = entry;
        }
    }
    if (newest != NULL) {
        *out = *newest;
    }
    return newest != NULL;
}

void ms_count_cache_add(struct ms_count_cache *cache, const struct ms_range_count *count)
{
    size_t at = 0;

    while (at < cache->used && cache->entries[at].keys > 0) {
        at++;
    }
    if (at == MS_COUNT_CACHE_ENTRIES) {
        at = cache->next_victim;
        cache->next_victim = (at + 1) % MS_COUNT_CACHE_ENTRIES;
    } else if (at == cache->used) {
        cache->used++;
    }
    cache->entries[at] = *count;
}

void ms_count_cache_remove(struct ms_count_cache *cache, const struct ms_range_count *count)
{
    for (size_t i = 0; i < cache->used; i++) {
        struct ms_range_count *entry = &cache->entries[i];

        if (has_id(entry, &count->id) && entry->revision == count->revision) {
            entry->keys = 0;
            return;
        }
    }
}

/* State for bringing a cached key count up to date by replaying later changes from history. */
struct update {
    const struct ms_key_range *range;
    uint64_t revision; /* the revision up to which changes are replayed, inclusive */
    uint64_t keys;
    size_t cost_bytes;
    uint64_t compact_revision;
    /*
     * A put at which the replay has stopped, because it might have created its key. An imported key
     * keeps its create revision, which is always below the compact revision (common/kv/import.h).
     * key_bytes is 0 if the replay has not stopped at such a put.
     */
    struct ms_history_pos position;
    size_t key_bytes;
    uint8_t key[MS_KEY_BYTES_MAX];
};

static bool on_change(void *ctx, const struct ms_change *change)
{
    const struct ms_kv *kv = &change->kv;
    struct update *update = ctx;

    if (kv->mod_revision > update->revision) {
        return false;
    }
    if (ms_key_range_has(update->range, kv->key, kv->key_bytes)) {
        if (change->tombstone) {
            update->keys--;
        } else if (kv->create_revision == kv->mod_revision) {
            update->keys++;
        } else if (kv->create_revision < update->compact_revision) {
            update->position = (struct ms_history_pos){kv->mod_revision, kv->sub};
            update->key_bytes = kv->key_bytes;
            memcpy(update->key, kv->key, kv->key_bytes);
        }
    }
    update->cost_bytes += MS_KEY_COST_BYTES + kv->key_bytes + kv->value_bytes;
    return update->cost_bytes <= HISTORY_BYTES_MAX && update->key_bytes == 0;
}

static int replay(const struct ms_kv_reader *reader, struct ms_history_pos from,
                  struct update *update)
{
    struct ms_store_meta meta;
    struct ms_kv before;
    int rc = reader->meta(reader->ctx, &meta);

    while (rc == MS_OK && update->cost_bytes <= HISTORY_BYTES_MAX) {
        update->compact_revision = meta.compact_revision;
        update->key_bytes = 0;
        rc = reader->history(reader->ctx, &from, on_change, update);
        if (rc != MS_OK || update->key_bytes == 0) {
            break;
        }
        from = update->position;
        from.sub++;
        rc = from.revision > meta.compact_revision
                 ? reader->get(reader->ctx, update->key, update->key_bytes, from.revision - 1,
                               &before)
                 : MS_ECOMPACTED;
        if (rc == MS_ENOENT) {
            update->keys++;
            rc = MS_OK;
        }
    }
    return rc;
}

int ms_range_count_at(const struct ms_kv_reader *reader, const struct ms_key_range *range,
                      const struct ms_range_count *earlier, uint64_t revision, uint64_t *keys)
{
    const struct ms_history_pos from = {.revision = earlier->revision + 1};
    struct update update = {.range = range, .revision = revision, .keys = earlier->keys};
    int rc = earlier->revision < revision ? replay(reader, from, &update) : MS_OK;

    /* MS_EAGAIN means that the lookups have used up the time of one step of the read. */
    if (rc == MS_ECOMPACTED || rc == MS_EAGAIN || update.cost_bytes > HISTORY_BYTES_MAX) {
        return MS_ENOENT;
    }
    if (rc == MS_OK) {
        *keys = update.keys;
    }
    return rc;
}
