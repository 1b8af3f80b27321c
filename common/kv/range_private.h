/*
 * Private declarations shared by the source files that implement range reads.
 */
#ifndef METASTORE_COMMON_KV_RANGE_PRIVATE_H
#define METASTORE_COMMON_KV_RANGE_PRIVATE_H

#include "common/kv/command.h"
#include "common/kv/range.h"

/* The request and the totals of a range read in progress. */
struct query {
    const struct ms_kv_reader *kv_reader;
    const struct ms_op *op;
    struct ms_range_options options;
    int rc; /* first error from emit or from buffering */
    struct ms_range_summary summary;
    uint64_t matched;    /* number of keys that matched the filters */
    uint64_t page_bytes; /* size of the keys and values emitted for a page */
};

/*
 * A read in key order. The first scan ends once the result is complete. A second scan counts the
 * keys after it without reading their values, unless the count cache knows their number.
 */
struct ordered {
    struct query *query;
    uint64_t total;               /* number of keys in the range if it is known, otherwise 0 */
    struct ms_range_count cached; /* count from the key `start` on; cached.keys is 0 if none */
    uint64_t keys_before_start;
    struct ms_range_id next;   /* the range from the first key beyond the limit on */
    uint64_t keys_before_next; /* 0 until `next` is set */
    size_t start_bytes;
    size_t last_bytes; /* 0 until the first scan has ended at the key `last` */
    uint8_t start[MS_KEY_BYTES_MAX];
    uint8_t last[MS_KEY_BYTES_MAX];
};

/* Returns true if a key passes the revision filters of a request. */
static inline bool matches_filter(const struct ms_range_filter *filter, const struct ms_kv *kv)
{
    return kv->mod_revision >= filter->min_mod_revision &&
           (filter->max_mod_revision == 0 || kv->mod_revision <= filter->max_mod_revision) &&
           kv->create_revision >= filter->min_create_revision &&
           (filter->max_create_revision == 0 || kv->create_revision <= filter->max_create_revision);
}

/* Returns how many more keys the request's limit allows. */
static inline uint64_t limit_remaining(const struct query *query)
{
    uint64_t limit = query->op->get.limit;

    return limit == 0 ? UINT64_MAX : limit - query->summary.emitted;
}

/* Emits one key. Returns false if emit failed. */
static inline bool emit_key(struct query *query, const struct ms_kv *kv)
{
    struct ms_kv output = *kv;

    if ((query->op->flags & MS_OP_KEYS_ONLY) != 0) {
        output.value_bytes = 0;
    }
    query->rc = query->options.emit(query->options.ctx, &output);
    query->summary.emitted += query->rc == MS_OK;
    return query->rc == MS_OK;
}

/*
 * Runs or resumes a read in key order. Returns an error from the ms_kv_reader, such as MS_EAGAIN.
 * An error from emit is stored in the query.
 */
int ms_range_read_ordered(struct ordered *ordered, const struct ms_scan *bounds);

#endif
