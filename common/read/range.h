/*
 * Range reads with etcd's semantics for filters, sort order, limit and count. The code works on any
 * struct ms_kv_reader (common/read/kv_reader.h).
 *
 * A sorted read collects its keys in a buffer. If they do not all fit, the result is produced in
 * batches, and each batch scans the range again. The buffer's size is proportional to the largest
 * allowed result, so a few scans are normally enough.
 *
 * A keys-only read that sorts by value can need more scans. The values must be held in the buffer
 * for sorting, although they are not part of the result.
 */
#ifndef METASTORE_COMMON_READ_RANGE_H
#define METASTORE_COMMON_READ_RANGE_H

#include <stddef.h>
#include <stdint.h>

#include "common/base/err.h"
#include "common/kv/op.h"
#include "common/read/count_cache.h"
#include "common/read/kv_reader.h"

/*
 * Size of the sort buffer of ms_range_read(). The buffer always accepts one key-value pair, however
 * large.
 *
 * Caution: changing this size, or how ms_range_read() scans, can change the result of applying a
 * Raft log entry. For example, a smaller buffer needs more scans of a range, and the state machine
 * rejects an operation that needs too many scans (see APPLY_UNLIMITED_SCANS).
 */
#define MS_RANGE_SORT_BYTES (8u * 1024u * 1024u)

/* The totals of a range read. */
struct ms_range_summary {
    /*
     * number of keys in the range, ignoring filters and the limit; a paged read counts only the
     * keys in the page
     */
    uint64_t count;
    uint64_t emitted;  /* number of keys passed to emit */
    uint64_t revision; /* current store revision */
    /* true if the key limit or the page size excluded some keys that matched the filters */
    bool more;
};

/*
 * Callback that receives one key of the result. kv is valid only during the call. If the callback
 * returns an error, the read stops and returns that error. The callback must not call the
 * ms_kv_reader.
 */
typedef int ms_range_emit(void *ctx, const struct ms_kv *kv);

/*
 * Executes op, an MS_OP_RANGE that passed ms_op_check(), and calls emit for each key in the
 * requested order. Ties are broken by key. Filtering and sorting happen before the limit is
 * applied, and do not affect out->count.
 *
 * Returns MS_ECOMPACTED if the requested revision has been compacted, or MS_EUNAVAILABLE if it is
 * in the future. May also return MS_ENOMEM or an error from emit or from the reader.
 */
int ms_range_read(const struct ms_kv_reader *kv_reader, const struct ms_op *op, ms_range_emit *emit,
                  void *ctx, struct ms_range_summary *out);

/* A resumable range read, for use with an incremental scan (common/read/incremental_scan.h). */
struct ms_range_reader;

struct ms_range_options {
    ms_range_emit *emit;
    void *ctx;         /* passed to emit */
    size_t sort_bytes; /* size of the sort buffer */
    /* If true, emit needs only the length of each value, and must not read the value itself. */
    bool lengths_only;
    /*
     * Borrowed cache of key counts, or NULL. If a cache is given, the ms_kv_reader must support
     * reading history.
     */
    struct ms_count_cache *counts;
};

/*
 * Creates a resumable range read. op must stay valid until the reader is destroyed. Returns NULL if
 * out of memory.
 */
struct ms_range_reader *ms_range_reader_create(const struct ms_op *op,
                                               const struct ms_range_options *options);

/* Frees a range reader. reader may be NULL. */
void ms_range_reader_destroy(struct ms_range_reader *reader);

/*
 * Runs a resumable range read, as ms_range_read() does. After MS_EAGAIN, call this function again
 * to resume the read. Do not call it again after any other result.
 */
int ms_range_reader_run(struct ms_range_reader *reader, const struct ms_kv_reader *kv_reader,
                        struct ms_range_summary *out);

/* Replaces the context that is passed to the emit callback. reader may be NULL. */
void ms_range_reader_set_ctx(struct ms_range_reader *reader, void *ctx);

/* Returns the bytes that the reader has buffered for sorting, or 0 if reader is NULL. */
size_t ms_range_reader_bytes(const struct ms_range_reader *reader);

/* Returns true if a range read asks for any order other than ascending key order. */
bool ms_range_is_sorted(const struct ms_op *op);

#endif
