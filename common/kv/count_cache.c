/*
 * The count cache is a small array that is searched linearly. The search is cheap compared with
 * reading one page of keys.
 */
#include "common/kv/count_cache.h"

#include <string.h>

#include <sodium.h>

#include "common/err.h"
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
        }
    }
    update->cost_bytes += MS_KEY_COST_BYTES + kv->key_bytes + kv->value_bytes;
    return update->cost_bytes <= HISTORY_BYTES_MAX;
}

int ms_range_count_at(const struct ms_kv_reader *reader, const struct ms_key_range *range,
                      const struct ms_range_count *earlier, uint64_t revision, uint64_t *keys)
{
    const struct ms_history_pos from = {.revision = earlier->revision + 1};
    struct update update = {.range = range, .revision = revision, .keys = earlier->keys};
    int rc = earlier->revision < revision ? reader->history(reader->ctx, &from, on_change, &update)
                                          : MS_OK;

    if (rc == MS_ECOMPACTED || update.cost_bytes > HISTORY_BYTES_MAX) {
        return MS_ENOENT;
    }
    if (rc == MS_OK) {
        *keys = update.keys;
    }
    return rc;
}
