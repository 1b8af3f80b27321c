/*
 * Range reads in ascending key order, and their use of the count cache.
 */
#include <string.h>

#include "common/kv/range_private.h"

/*
 * Number of keys at the start of a page that are looked up in the cache of key counts. The previous
 * page cached its count under the first key that it did not return. Normally, the new page starts
 * with that key. But a client may start the new page at the last key that it has already received,
 * and the cached key then comes second.
 */
#define CACHED_START_KEYS 2

static uint64_t read_revision(const struct query *query)
{
    return query->op->get.revision != 0 ? query->op->get.revision : query->summary.revision;
}

/* Returns the part of the requested range from `key` onward. */
static struct ms_key_range range_from(const struct query *query, const uint8_t *key,
                                      size_t key_bytes)
{
    struct ms_key_range range = query->op->range;

    range.key = key;
    range.key_bytes = key_bytes;
    return range;
}

/*
 * Looks up the number of keys from kv to the end of the range in the cache of key counts. Call this
 * function before kv is added to the read's key count.
 */
static void find_cached_count(struct ordered *ordered, const struct ms_kv *kv)
{
    const struct query *query = ordered->query;
    const struct ms_key_range range = range_from(query, kv->key, kv->key_bytes);
    const struct ms_range_id id = ms_range_id_of(&range);

    if (ms_count_cache_find(query->options.counts, &id, read_revision(query), &ordered->cached)) {
        memcpy(ordered->start, kv->key, kv->key_bytes);
        ordered->start_bytes = kv->key_bytes;
        ordered->keys_before_start = query->summary.count;
    }
}

/*
 * Adds a key to the range's count. If it is the first key beyond the request's limit, records it as
 * the start of the next page.
 */
static void count_key(struct ordered *ordered, const struct ms_kv *kv)
{
    struct query *query = ordered->query;

    if (query->options.counts != NULL && ordered->keys_before_next == 0 &&
        limit_remaining(query) == 0) {
        const struct ms_key_range range = range_from(query, kv->key, kv->key_bytes);

        ordered->next = ms_range_id_of(&range);
        ordered->keys_before_next = query->summary.count;
    }
    query->summary.count++;
}

static bool on_ordered_key(void *ctx, const struct ms_kv *kv)
{
    struct ordered *ordered = ctx;
    struct query *query = ordered->query;
    const struct ms_range_filter *filter = &query->op->get.filter;

    if (query->summary.count < CACHED_START_KEYS && query->options.counts != NULL &&
        query->op->get.limit > 0 && ordered->cached.keys == 0) {
        find_cached_count(ordered, kv);
    }
    count_key(ordered, kv);
    if (!matches_filter(filter, kv)) {
        return true;
    }
    query->matched++;
    if (limit_remaining(query) > 0) {
        if (!emit_key(query, kv)) {
            return false;
        }
        /*
         * Continue if more keys may still be returned. If the request has a filter, continue even
         * past the limit, to find out whether at least one more key matches.
         */
        if (limit_remaining(query) > 0 || ms_range_filter_is_set(filter)) {
            return true;
        }
    } else if (query->options.counts == NULL) {
        /*
         * Keep scanning to count the remaining keys. Counting them in a second scan could exceed
         * the state machine's limit on scans per operation; see MS_RANGE_SORT_BYTES.
         */
        return true;
    }
    memcpy(ordered->last, kv->key, kv->key_bytes);
    ordered->last_bytes = kv->key_bytes;
    return false;
}

static bool on_remaining_key(void *ctx, const struct ms_kv *kv)
{
    struct ordered *ordered = ctx;

    count_key(ordered, kv);
    return ordered->total == 0;
}

/*
 * Computes ordered->total from the key count that was cached while reading an earlier page. That
 * count might belong to another revision. If it cannot be adjusted to the revision of this read,
 * ordered->total is left unchanged.
 */
static int use_cached_count(struct ordered *ordered)
{
    const struct query *query = ordered->query;
    const struct ms_key_range range = range_from(query, ordered->start, ordered->start_bytes);
    uint64_t keys = 0;
    int rc =
        ms_range_count_at(query->kv_reader, &range, &ordered->cached, read_revision(query), &keys);

    if (rc == MS_OK) {
        ordered->total = ordered->keys_before_start + keys;
    }
    return rc == MS_ENOENT ? MS_OK : rc;
}

/*
 * Updates the cache of key counts after one page of a paginated read. Removes the cached count that
 * this page used. If another page follows, caches the number of keys from the start of that next
 * page to the end of the range.
 */
static void update_count_cache(const struct ordered *ordered)
{
    const struct query *query = ordered->query;

    if (ordered->cached.keys > 0) {
        ms_count_cache_remove(query->options.counts, &ordered->cached);
    }
    if (ordered->keys_before_next > 0) {
        const struct ms_range_count next = {.id = ordered->next,
                                            .revision = read_revision(query),
                                            .keys =
                                                query->summary.count - ordered->keys_before_next};

        ms_count_cache_add(query->options.counts, &next);
    }
}

static int count_remaining(struct ordered *ordered, const struct ms_scan *bounds)
{
    struct query *query = ordered->query;
    struct ms_scan rest = *bounds;
    int rc;

    rest.from = ordered->last;
    rest.from_bytes = ordered->last_bytes;
    rest.after = true;
    rest.keys_only = true;
    rest.skipped_keys = &query->summary.count;
    rc = query->kv_reader->walk(query->kv_reader->ctx, &rest, on_remaining_key, ordered);
    if (rc == MS_OK && ordered->total > 0) {
        query->summary.count = ordered->total;
    }
    if (!ms_range_filter_is_set(&query->op->get.filter)) {
        query->matched = query->summary.count;
    }
    return rc;
}

int ms_range_read_ordered(struct ordered *ordered, const struct ms_scan *bounds)
{
    const struct query *query = ordered->query;
    int rc = MS_OK;

    if (ordered->last_bytes == 0) {
        rc = query->kv_reader->walk(query->kv_reader->ctx, bounds, on_ordered_key, ordered);
        if (rc == MS_OK && ordered->last_bytes > 0 && ordered->cached.keys > 0) {
            rc = use_cached_count(ordered);
        }
    }
    if (rc == MS_OK && ordered->last_bytes > 0) {
        rc = count_remaining(ordered, bounds);
    }
    if (rc == MS_OK && query->rc == MS_OK) {
        update_count_cache(ordered);
    }
    return rc;
}
