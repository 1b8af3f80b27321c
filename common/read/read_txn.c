/*
 * Executes a read-only transaction: evaluates its compares, then runs the operations of the
 * selected branch.
 */
#include "common/read/read_txn.h"

#include <assert.h>

/* Upper bound on the ratio of a key's size in the sort buffer to its size in an encoded result. */
#define SORT_OVERHEAD 3

/*
 * Thresholds at which a range read with read.bytes_max fails early, so that the caller repeats it
 * in pages. The result so far must exceed LARGE_RESULT_BYTES and LARGE_RESULT_KEYS, and must
 * average more than LARGE_VALUE_BYTES per key.
 *
 * Paging costs one extra pass over the keys (common/read/outline.h). That is cheaper than copying
 * large values through buffers that do not fit into the CPU's cache.
 */
#define LARGE_RESULT_BYTES ((size_t)256 << 10)
#define LARGE_RESULT_KEYS  16
#define LARGE_VALUE_BYTES  4096

/* ---- compares ------------------------------------------------------------------------------- */

static bool relation_holds(enum ms_relation relation, int order)
{
    switch (relation) {
    case MS_RELATION_EQUAL:
        return order == 0;
    case MS_RELATION_GREATER:
        return order > 0;
    case MS_RELATION_LESS:
        return order < 0;
    case MS_RELATION_NOT_EQUAL:
        return order != 0;
    }
    return false;
}

static bool number_holds(const struct ms_compare *compare, uint64_t number)
{
    int64_t left = (int64_t)number;
    int64_t right = (int64_t)compare->number;

    return relation_holds(compare->relation, (left > right) - (left < right));
}

/* Evaluates a compare for one key. kv is NULL if the key does not exist. */
static bool compare_holds(const struct ms_compare *compare, const struct ms_kv *kv)
{
    switch (compare->target) {
    case MS_COMPARE_VERSION:
        return number_holds(compare, kv == NULL ? 0 : kv->version);
    case MS_COMPARE_CREATE:
        return number_holds(compare, kv == NULL ? 0 : kv->create_revision);
    case MS_COMPARE_MOD:
        return number_holds(compare, kv == NULL ? 0 : kv->mod_revision);
    case MS_COMPARE_LEASE:
        return number_holds(compare, kv == NULL ? 0 : kv->lease);
    case MS_COMPARE_COUNT:
    case MS_COMPARE_COUNT_AT:
        return false;
    case MS_COMPARE_VALUE:
        break;
    }
    return kv != NULL &&
           relation_holds(compare->relation, ms_key_compare(kv->value, kv->value_bytes,
                                                            compare->value, compare->value_bytes));
}

struct compare_state {
    const struct ms_compare *compare;
    bool any;
    bool holds;
};

static bool on_key(void *ctx, const struct ms_kv *kv)
{
    struct compare_state *compare_state = ctx;

    compare_state->any = true;
    compare_state->holds = compare_holds(compare_state->compare, kv);
    return compare_state->holds;
}

/*
 * Evaluates one compare of a transaction. MS_EAGAIN means that the scan of the compare's range has
 * paused. To resume, call this function again with *any unchanged. That flag records whether the
 * scan has found a key so far.
 */
static int read_compare(const struct ms_kv_reader *kv_reader, bool *any,
                        const struct ms_compare *compare, bool *holds)
{
    struct compare_state compare_state = {.compare = compare, .any = *any, .holds = true};
    struct ms_scan bounds;
    struct ms_kv kv;
    int rc = MS_OK;

    if (ms_key_range_is_single(&compare->range)) {
        const struct ms_key_range *range = &compare->range;

        rc = compare->target != MS_COMPARE_VALUE && kv_reader->get_without_value != NULL
                 ? kv_reader->get_without_value(kv_reader->ctx, range->key, range->key_bytes, &kv)
                 : kv_reader->get(kv_reader->ctx, range->key, range->key_bytes, 0, &kv);
        if (rc == MS_OK || rc == MS_ENOENT) {
            *holds = compare_holds(compare, rc == MS_OK ? &kv : NULL);
            rc = MS_OK;
        }
        return rc;
    }
    if (ms_range_bounds(&compare->range, &bounds)) {
        bounds.without_values = compare->target != MS_COMPARE_VALUE;
        rc = kv_reader->walk(kv_reader->ctx, &bounds, on_key, &compare_state);
    }
    if (rc == MS_OK) {
        *holds = compare_state.any ? compare_state.holds : compare_holds(compare, NULL);
    }
    *any = rc == MS_EAGAIN && compare_state.any;
    return rc;
}

static bool count_key(void *ctx, const struct ms_kv *kv)
{
    (void)kv;
    ++*(uint64_t *)ctx;
    return true;
}

static int count_keys(const struct ms_kv_reader *kv_reader, const struct ms_key_range *range,
                      uint64_t revision, uint64_t *count)
{
    struct ms_scan bounds;

    *count = 0;
    if (!ms_range_bounds(range, &bounds)) {
        return MS_OK;
    }
    bounds.revision = revision;
    bounds.keys_only = true;
    return kv_reader->walk(kv_reader->ctx, &bounds, count_key, count);
}

static int compare_count(const struct ms_kv_reader *kv_reader, struct ms_compare compare,
                         bool *holds)
{
    struct ms_store_meta meta;
    uint64_t count;

    *holds = false;
    if (compare.target == MS_COMPARE_COUNT_AT) {
        MS_TRY(kv_reader->meta(kv_reader->ctx, &meta));
        if (compare.number < meta.compact_revision) {
            return MS_OK;
        }
        MS_TRY(count_keys(kv_reader, &compare.range,
                          compare.number < meta.revision ? compare.number : 0, &compare.number));
    }
    MS_TRY(count_keys(kv_reader, &compare.range, 0, &count));
    *holds = number_holds(&compare, count);
    return MS_OK;
}

int ms_compare_read(const struct ms_kv_reader *kv_reader, const struct ms_compare *compare,
                    bool *holds)
{
    bool any = false;

    return compare->target >= MS_COMPARE_COUNT ? compare_count(kv_reader, *compare, holds)
                                               : read_compare(kv_reader, &any, compare, holds);
}

/* ---- operations ----------------------------------------------------------------------------- */

static bool list_is_read(const struct ms_op_list *list)
{
    for (size_t i = 0; i < list->count; i++) {
        if (!ms_op_is_read(&list->ops[i])) {
            return false;
        }
    }
    return true;
}

bool ms_op_is_read(const struct ms_op *op)
{
    switch (op->kind) {
    case MS_OP_PUT:
    case MS_OP_DELETE_RANGE:
        return false;
    case MS_OP_RANGE:
        return true;
    case MS_OP_TXN:
        break;
    }
    return list_is_read(&op->txn.success) && list_is_read(&op->txn.failure);
}

struct query {
    const struct ms_kv_reader *kv_reader;
    struct ms_op_reader *reader;
    uint64_t revision;
};

static int append_kv(void *ctx, const struct ms_kv *kv)
{
    const struct ms_op_reader *reader = ctx;

    return ms_result_kv(reader->writer, kv);
}

/*
 * Like append_kv(), but returns MS_EFULL early if the result already has many keys with large
 * values. The caller can then repeat the read in pages.
 */
static int append_kv_unless_large(void *ctx, const struct ms_kv *kv)
{
    struct ms_op_reader *reader = ctx;
    const size_t used = reader->writer->used;
    const uint64_t limit = reader->op->get.limit;

    reader->appended++;
    if (used > LARGE_RESULT_BYTES && reader->appended > LARGE_RESULT_KEYS &&
        used / reader->appended > LARGE_VALUE_BYTES &&
        (limit == 0 || limit / 2 > reader->appended)) {
        return MS_EFULL;
    }
    return append_kv(reader, kv);
}

static int count_for_outline(void *ctx, const struct ms_kv *kv)
{
    struct ms_op_reader *reader = ctx;

    ms_outline_count(&reader->outline, kv);
    return MS_OK;
}

static int append_to_outline(void *ctx, const struct ms_kv *kv)
{
    struct ms_op_reader *reader = ctx;

    ms_outline_count(&reader->outline, kv);
    return ms_outline_write_key(reader->writer, kv);
}

static struct ms_range_reader *begin_range(struct ms_op_reader *reader, const struct ms_op *op)
{
    const size_t result_bytes = reader->writer->limit;
    struct ms_range_options options = {.emit = append_kv,
                                       .ctx = reader,
                                       .sort_bytes = reader->sort_bytes,
                                       .counts = reader->counts};

    if (reader->is_outline) {
        reader->outline = (struct ms_outline){0};
        options.emit = ms_range_is_sorted(op) ? append_to_outline : count_for_outline;
        options.lengths_only = true;
    } else if ((op->flags & MS_OP_KEYS_ONLY) == 0 &&
               result_bytes < options.sort_bytes / SORT_OVERHEAD) {
        /* Limit the sort buffer to the size needed for the keys that can fit into the result. */
        options.sort_bytes = result_bytes * SORT_OVERHEAD;
    }
    /*
     * append_kv_unless_large() makes the caller repeat a large read in pages, and a paged read
     * fails if its revision is compacted between two pages. Use it only if the request names a
     * revision, because a read of the latest data must not fail with a compaction error.
     */
    if (!reader->is_outline && reader->op == op && op->read.bytes_max != 0 &&
        op->get.revision != 0 && !ms_range_is_sorted(op) &&
        !ms_range_filter_is_set(&op->get.filter)) {
        options.emit = append_kv_unless_large;
    }
    return ms_range_reader_create(op, &options);
}

static int read_range(const struct query *query, const struct ms_op *op,
                      struct ms_result_summary *out)
{
    struct ms_op_reader *reader = query->reader;
    struct ms_range_summary found;

    if (reader->range == NULL) {
        reader->range = begin_range(reader, op);
    }
    if (reader->range == NULL) {
        return MS_ENOMEM;
    }
    MS_TRY(ms_range_reader_run(reader->range, query->kv_reader, &found));
    ms_range_reader_destroy(reader->range);
    reader->range = NULL;
    out->flags = found.more ? MS_OP_RESULT_MORE : 0;
    out->keys = found.count;
    out->count = found.emitted;
    if (reader->is_outline) {
        out->count = 1 + (ms_range_is_sorted(op) ? found.emitted : 0);
        MS_TRY(ms_outline_write_totals(reader->writer, &reader->outline));
    }
    return MS_OK;
}

static int read_op(const struct query *query, const struct ms_op *op, size_t depth);

static int read_txn(const struct query *query, const struct ms_op *op, size_t depth,
                    struct ms_result_summary *out)
{
    struct ms_op_level *level = &query->reader->levels[depth];
    const struct ms_op_list *list;

    assert(op->kind == MS_OP_TXN);
    assert(depth < MS_TXN_DEPTH_MAX);
    for (; level->compares < op->txn.compare_count && !level->compare_failed; level->compares++) {
        bool holds = false;

        MS_TRY(read_compare(query->kv_reader, &query->reader->has_compared,
                            &op->txn.compares[level->compares], &holds));
        level->compare_failed = !holds;
    }
    list = level->compare_failed ? &op->txn.failure : &op->txn.success;
    for (; level->ops < list->count; level->ops++) {
        MS_TRY(read_op(query, &list->ops[level->ops], depth + 1));
    }
    out->flags = level->compare_failed ? 0 : MS_OP_RESULT_SUCCEEDED;
    out->count = list->count;
    return MS_OK;
}

static int read_op(const struct query *query, const struct ms_op *op, size_t depth)
{
    struct ms_result_writer *writer = query->reader->writer;
    struct ms_op_level *level = &query->reader->levels[depth];
    struct ms_result_summary summary = {.revision = query->revision};

    if (!level->has_begun) {
        level->has_begun = true;
        MS_TRY(ms_result_begin(writer, op->kind, &level->at));
    }
    MS_TRY(op->kind == MS_OP_RANGE ? read_range(query, op, &summary)
                                   : read_txn(query, op, depth, &summary));
    ms_result_end(writer, level->at, &summary);
    *level = (struct ms_op_level){0};
    return MS_OK;
}

void ms_op_reader_init(struct ms_op_reader *reader, const struct ms_op *op,
                       struct ms_result_writer *writer)
{
    *reader = (struct ms_op_reader){
        .op = op, .writer = writer, .sort_bytes = writer->limit, .begin = writer->used};
}

void ms_op_reader_move(struct ms_op_reader *to, struct ms_op_reader *from,
                       struct ms_result_writer *writer)
{
    *to = *from;
    *writer = *from->writer;
    *from->writer = (struct ms_result_writer){.limit = writer->limit};
    from->range = NULL;
    to->writer = writer;
    ms_range_reader_set_ctx(to->range, to);
}

void ms_op_reader_fini(struct ms_op_reader *reader)
{
    ms_range_reader_destroy(reader->range);
    reader->range = NULL;
}

static int read_root(struct ms_op_reader *reader, const struct ms_kv_reader *kv_reader)
{
    struct query query = {.kv_reader = kv_reader, .reader = reader};
    struct ms_store_meta meta;

    MS_TRY(kv_reader->meta(kv_reader->ctx, &meta));
    query.revision = meta.revision;
    return read_op(&query, reader->op, 0);
}

int ms_op_reader_run(struct ms_op_reader *reader, const struct ms_kv_reader *kv_reader,
                     enum ms_result_code *code)
{
    const int rc = read_root(reader, kv_reader);

    *code = MS_RESULT_OK;
    if (rc != MS_OK && rc != MS_EAGAIN) {
        reader->writer->used = reader->begin;
    }
    switch (rc) {
    case MS_ECOMPACTED:
        *code = MS_RESULT_COMPACTED;
        return MS_OK;
    case MS_EUNAVAILABLE:
        *code = MS_RESULT_FUTURE_REVISION;
        return MS_OK;
    case MS_EFULL:
        *code = MS_RESULT_RESULT_TOO_LARGE;
        return MS_OK;
    default:
        return rc;
    }
}

int ms_op_read(const struct ms_kv_reader *kv_reader, const struct ms_op *op,
               struct ms_result_writer *writer, enum ms_result_code *code)
{
    struct ms_op_reader reader;
    int rc;

    ms_op_reader_init(&reader, op, writer);
    rc = ms_op_reader_run(&reader, kv_reader, code);
    ms_op_reader_fini(&reader);
    return rc;
}
