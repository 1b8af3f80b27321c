/*
 * Range reads in ascending key order, and their use of the count cache.
 */
#include <string.h>

#include "common/read/range_private.h"

/*
 * Records `kv` as the key at which the scan stopped collecting results. Always returns false, which
 * a visitor callback can return to end the scan.
 */
static bool stop_at(struct ordered *ordered, const struct ms_kv *kv)
{
    memcpy(ordered->last, kv->key, kv->key_bytes);
    ordered->last_bytes = kv->key_bytes;
    return false;
}

/* Returns a keys-only scan of the part of `bounds` that comes after the key ordered->last. */
static struct ms_scan rest_of(const struct ordered *ordered, const struct ms_scan *bounds)
{
    struct ms_scan rest = *bounds;

    rest.from = ordered->last;
    rest.from_bytes = ordered->last_bytes;
    rest.after = true;
    rest.keys_only = true;
    return rest;
}

/* ---- counts ---- */

static bool on_counted_key(void *ctx, const struct ms_kv *kv)
{
    struct query *query = ctx;

    (void)kv;
    query->summary.count++;
    return true;
}

int ms_range_count(struct ordered *ordered, const struct ms_scan *bounds)
{
    struct query *query = ordered->query;

    if (query->options.counts == NULL) {
        struct ms_scan counting = *bounds;

        counting.skipped_keys = &query->summary.count;
        return query->kv_reader->walk(query->kv_reader->ctx, &counting, on_counted_key, query);
    }
    if (ordered->counter == NULL) {
        const struct ms_key_counter_options options = {.op = query->op,
                                                       .cache = query->options.counts,
                                                       .rest = *bounds,
                                                       .counted = query->summary.count};

        ordered->counter = ms_key_counter_create(&options);
    }
    return ordered->counter != NULL
               ? ms_key_counter_run(ordered->counter, query->kv_reader, &query->summary.count)
               : MS_ENOMEM;
}

/* Caches the number of keys from the start of the next page to the end of the range. */
static void cache_next_count(const struct ordered *ordered)
{
    const struct query *query = ordered->query;
    const uint64_t revision = query->op->get.revision;
    struct ms_key_range next = query->op->range;

    if (query->options.counts != NULL && query->summary.count > ordered->keys_before_next) {
        next.key = ordered->next;
        next.key_bytes = ordered->next_bytes;
        ms_count_cache_add(query->options.counts, &next,
                           revision != 0 ? revision : query->summary.revision,
                           query->summary.count - ordered->keys_before_next);
    }
}

/* ---- reads with a count ---- */

static bool on_ordered_key(void *ctx, const struct ms_kv *kv)
{
    struct ordered *ordered = ctx;
    struct query *query = ordered->query;
    const struct ms_range_filter *filter = &query->op->get.filter;

    query->summary.count++;
    if (!matches_filter(filter, kv)) {
        return true;
    }
    query->matched++;
    if (limit_remaining(query) == 0) {
        /*
         * No more keys may be returned, but the remaining keys must still be counted. If there is
         * no count cache, as in the state machine, count them in this scan. The state machine
         * limits the scans per operation (see MS_RANGE_SORT_BYTES), so it cannot rely on a second
         * scan.
         */
        return query->options.counts == NULL || stop_at(ordered, kv);
    }
    if (!emit_key(query, kv)) {
        return false;
    }
    if (limit_remaining(query) > 0) {
        return true;
    }
    /* Appending a zero byte gives the smallest key that sorts after this one. */
    memcpy(ordered->next, kv->key, kv->key_bytes);
    ordered->next[kv->key_bytes] = 0;
    ordered->next_bytes = kv->key_bytes + 1;
    ordered->keys_before_next = query->summary.count;
    /*
     * The limit is reached. With a filter, keep scanning, because the result must say whether any
     * further key matches the filter.
     */
    return ms_range_filter_is_set(filter) || stop_at(ordered, kv);
}

int ms_range_read_ordered(struct ordered *ordered, const struct ms_scan *bounds)
{
    struct query *query = ordered->query;
    struct ms_scan rest;
    int rc;

    if (ordered->last_bytes == 0) {
        MS_TRY(query->kv_reader->walk(query->kv_reader->ctx, bounds, on_ordered_key, ordered));
    }
    if (ordered->last_bytes == 0) {
        return MS_OK;
    }
    rest = rest_of(ordered, bounds);
    rc = ms_range_count(ordered, &rest);
    if (rc == MS_OK) {
        cache_next_count(ordered);
    }
    if (!ms_range_filter_is_set(&query->op->get.filter)) {
        query->matched = query->summary.count;
    }
    return rc;
}

/* ---- paged reads, which do not count the remaining keys ---- */

static bool on_page_key(void *ctx, const struct ms_kv *kv)
{
    struct ordered *ordered = ctx;
    struct query *query = ordered->query;
    const struct ms_op *op = query->op;

    if (!matches_filter(&op->get.filter, kv)) {
        return true;
    }
    query->matched++;
    query->summary.count++;
    query->page_bytes += kv->key_bytes + ((op->flags & MS_OP_KEYS_ONLY) == 0 ? kv->value_bytes : 0);
    if (!emit_key(query, kv)) {
        return false;
    }
    return (limit_remaining(query) > 0 && query->page_bytes < op->get.page_bytes) ||
           stop_at(ordered, kv);
}

/*
 * Checks whether more results follow a full page. Stops the walk at the first key that matches the
 * filter.
 */
static bool on_key_after_page(void *ctx, const struct ms_kv *kv)
{
    struct query *query = ctx;
    const bool matches = matches_filter(&query->op->get.filter, kv);

    query->matched += matches;
    return !matches;
}

int ms_range_read_page(struct ordered *ordered, const struct ms_scan *bounds)
{
    struct query *query = ordered->query;
    struct ms_scan rest;

    if (ordered->last_bytes == 0) {
        MS_TRY(query->kv_reader->walk(query->kv_reader->ctx, bounds, on_page_key, ordered));
    }
    if (ordered->last_bytes == 0) {
        return MS_OK;
    }
    rest = rest_of(ordered, bounds);
    rest.keys_only = false; /* The filter needs the create revision. */
    rest.without_values = true;
    return query->kv_reader->walk(query->kv_reader->ctx, &rest, on_key_after_page, query);
}
