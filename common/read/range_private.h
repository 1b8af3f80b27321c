/*
 * Private declarations shared by the source files that implement range reads.
 */
#ifndef METASTORE_COMMON_READ_RANGE_PRIVATE_H
#define METASTORE_COMMON_READ_RANGE_PRIVATE_H

#include "common/kv/command.h"
#include "common/read/key_counter.h"
#include "common/read/range.h"

/* The request and the totals of a range read in progress. */
struct query {
    const struct ms_kv_reader *kv_reader;
    const struct ms_op *op;
    struct ms_range_options options;
    int rc; /* first error from the emit callback or from buffering keys */
    struct ms_range_summary summary;
    uint64_t matched; /* number of keys that matched the filters */
    /* total size of the keys and values returned so far; counted only for a paged read */
    uint64_t page_bytes;
};

/*
 * State of a range read that returns keys in key order. The read has two phases: it collects the
 * keys to return, and then counts the other keys in the range without reading their values.
 */
struct ordered {
    struct query *query;
    struct ms_key_counter *counter; /* owned; NULL until the remaining keys are being counted */
    uint64_t keys_before_next;      /* number of keys in the range that precede `next` */
    /* length of `next`, where the next page starts; 0 until the request's limit is reached */
    size_t next_bytes;
    /* length of `last`, the key at which the scan stopped collecting results; 0 until it stops */
    size_t last_bytes;
    uint8_t next[MS_RANGE_END_BYTES_MAX];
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

/* Passes one key to the emit callback. Returns false if the callback failed. */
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
 * Runs or resumes a range read in key order. Returns MS_OK or an error from the ms_kv_reader, such
 * as MS_EAGAIN. An error from the emit callback is stored in ordered->query->rc instead.
 */
int ms_range_read_ordered(struct ordered *ordered, const struct ms_scan *bounds);

/* Like ms_range_read_ordered(), for a paged read (get.page_bytes is set). */
int ms_range_read_page(struct ordered *ordered, const struct ms_scan *bounds);

/* Like ms_range_read_ordered(), but only adds the keys within `bounds` to the read's count. */
int ms_range_count(struct ordered *ordered, const struct ms_scan *bounds);

#endif
