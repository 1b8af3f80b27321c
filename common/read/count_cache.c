/*
 * The count cache is a small array that is searched linearly. The search is cheap compared with
 * reading one page of keys.
 */
#include "common/read/count_cache.h"

#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include <sodium.h>

#include "common/base/err.h"
#include "common/kv/command.h"
#include "common/read/incremental_scan.h"

/*
 * Maximum number of history bytes that are read to bring one cached key count up to date. Each
 * change counts as its key and value plus MS_KEY_COST_BYTES.
 */
#define HISTORY_BYTES_MAX ((size_t)2 << 20)

/* With a count index, counting again is cheaper than reading more revisions than this. */
#define INDEXED_REVISIONS_MAX 128

#define HASH_BYTES sizeof(((struct ms_range_count *)NULL)->end_hash)

/* Protects all caches. A read takes it only a few times for each page. */
static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;

static void hash_end(const struct ms_key_range *range, uint8_t hash[HASH_BYTES])
{
    /* This function fails only if the hash length is invalid. */
    (void)crypto_generichash(hash, HASH_BYTES, range->end, range->end_bytes, NULL, 0);
}

static int compare_starts(const struct ms_range_count *a, const struct ms_range_count *b)
{
    return ms_key_compare(a->key, a->key_bytes, b->key, b->key_bytes);
}

/*
 * Returns true if the cached count `entry` starts at or before the start of `range`. The entry may
 * also start at the very next possible key (the start key followed by a zero byte). This happens
 * when a client starts a new page at the last key of the previous page, instead of just after that
 * key.
 */
static bool starts_before(const struct ms_range_count *entry, const struct ms_key_range *range)
{
    const size_t key_bytes = entry->key_bytes - (entry->key[entry->key_bytes - 1] == 0);

    return ms_key_compare(entry->key, key_bytes, range->key, range->key_bytes) <= 0;
}

/*
 * The cached counts whose start keys are closest to the start of a range, one before it and one
 * after it. Either may be NULL.
 */
struct neighbors {
    const struct ms_range_count *before;
    const struct ms_range_count *after;
};

static struct neighbors find_neighbors(const struct ms_count_cache *cache,
                                       const struct ms_key_range *range, uint64_t min_revision,
                                       uint64_t max_revision)
{
    struct neighbors found = {0};
    uint8_t hash[HASH_BYTES];

    hash_end(range, hash);
    for (size_t i = 0; i < cache->used; i++) {
        const struct ms_range_count *entry = &cache->entries[i];

        if (entry->key == NULL || entry->revision < min_revision ||
            entry->revision > max_revision || memcmp(entry->end_hash, hash, HASH_BYTES) != 0) {
            continue;
        }
        if (starts_before(entry, range)) {
            const int order = found.before == NULL ? 1 : compare_starts(entry, found.before);

            if (order > 0 || (order == 0 && entry->revision > found.before->revision)) {
                found.before = entry;
            }
        } else if (found.after == NULL || compare_starts(entry, found.after) < 0) {
            found.after = entry;
        }
    }
    return found;
}

static bool copy_entry(const struct ms_range_count *entry, struct ms_range_count *out)
{
    uint8_t *key = out->key;

    if (entry != NULL) {
        *out = *entry;
        out->key = memcpy(key, entry->key, entry->key_bytes);
    }
    return entry != NULL;
}

bool ms_count_cache_find_at(const struct ms_count_cache *cache, const struct ms_key_range *range,
                            uint64_t revision, struct ms_range_count *out)
{
    struct neighbors found;
    bool exists;

    (void)pthread_mutex_lock(&mutex);
    found = find_neighbors(cache, range, revision, revision);
    exists = copy_entry(found.before != NULL ? found.before : found.after, out);
    (void)pthread_mutex_unlock(&mutex);
    return exists;
}

bool ms_count_cache_find_up_to(const struct ms_count_cache *cache, const struct ms_key_range *range,
                               uint64_t revision, struct ms_range_count *out)
{
    bool exists;

    (void)pthread_mutex_lock(&mutex);
    exists = copy_entry(find_neighbors(cache, range, 0, revision).before, out);
    (void)pthread_mutex_unlock(&mutex);
    return exists;
}

static void drop(struct ms_range_count *entry)
{
    free(entry->key);
    *entry = (struct ms_range_count){0};
}

void ms_count_cache_add(struct ms_count_cache *cache, const struct ms_key_range *range,
                        uint64_t revision, uint64_t keys)
{
    struct ms_range_count *entry = cache->entries;
    uint8_t *key = malloc(range->key_bytes);

    if (key == NULL) {
        return;
    }
    (void)pthread_mutex_lock(&mutex);
    /* An unused entry has the serial number 0, so it counts as the oldest. */
    for (size_t i = 1; i < cache->used; i++) {
        entry = cache->entries[i].serial < entry->serial ? &cache->entries[i] : entry;
    }
    if (cache->used == 0 || (entry->key != NULL && cache->used < MS_COUNT_CACHE_ENTRIES)) {
        entry = &cache->entries[cache->used++];
    }
    drop(entry);
    *entry = (struct ms_range_count){.key = memcpy(key, range->key, range->key_bytes),
                                     .key_bytes = range->key_bytes,
                                     .revision = revision,
                                     .keys = keys,
                                     .serial = ++cache->last_serial};
    hash_end(range, entry->end_hash);
    (void)pthread_mutex_unlock(&mutex);
}

void ms_count_cache_remove(struct ms_count_cache *cache, uint64_t serial)
{
    (void)pthread_mutex_lock(&mutex);
    for (size_t i = 0; i < cache->used; i++) {
        if (cache->entries[i].serial == serial) {
            drop(&cache->entries[i]);
        }
    }
    (void)pthread_mutex_unlock(&mutex);
}

void ms_count_cache_clear(struct ms_count_cache *cache)
{
    (void)pthread_mutex_lock(&mutex);
    while (cache->used > 0) {
        drop(&cache->entries[--cache->used]);
    }
    (void)pthread_mutex_unlock(&mutex);
}

/* State for bringing a cached key count up to date by replaying later changes from history. */
struct update {
    const struct ms_key_range *range;
    uint64_t revision; /* the revision up to which changes are replayed, inclusive */
    uint64_t keys;
    size_t cost_bytes;
    uint64_t compact_revision;
    /*
     * The next three fields identify the put at which the history replay is paused. key_bytes is 0
     * if the replay is not paused. The replay pauses at a put whose create revision is below the
     * compact revision, to look up whether the key is new. Such a put may be an import, which keeps
     * the key's original create revision (common/kv/import.h).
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
    int rc;

    MS_TRY(reader->meta(reader->ctx, &meta));
    while (update->cost_bytes <= HISTORY_BYTES_MAX) {
        update->compact_revision = meta.compact_revision;
        update->key_bytes = 0;
        MS_TRY(reader->history(reader->ctx, &from, on_change, update));
        if (update->key_bytes == 0) {
            break;
        }
        from = update->position;
        from.sub++;
        if (from.revision <= meta.compact_revision) {
            return MS_ECOMPACTED;
        }
        rc = reader->get(reader->ctx, update->key, update->key_bytes, from.revision - 1, &before);
        if (rc == MS_ENOENT) {
            update->keys++;
        } else if (rc != MS_OK) {
            return rc;
        }
    }
    return MS_OK;
}

int ms_range_count_at(const struct ms_kv_reader *reader, const struct ms_key_range *range,
                      const struct ms_range_count *earlier, uint64_t revision, uint64_t *keys)
{
    const struct ms_history_pos from = {.revision = earlier->revision + 1};
    struct update update = {.range = range, .revision = revision, .keys = earlier->keys};
    int rc;

    if (reader->has_count_index && revision > earlier->revision + INDEXED_REVISIONS_MAX) {
        return MS_ENOENT;
    }
    rc = earlier->revision < revision ? replay(reader, from, &update) : MS_OK;
    /*
     * Give up if the changes were compacted or are too expensive to replay. MS_EAGAIN means that
     * the replay has used up the budget for the current step of the read.
     */
    if (rc == MS_ECOMPACTED || rc == MS_EAGAIN || update.cost_bytes > HISTORY_BYTES_MAX) {
        return MS_ENOENT;
    }
    MS_TRY(rc);
    *keys = update.keys;
    return MS_OK;
}
