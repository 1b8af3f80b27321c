/*
 * Implements range reads.
 *
 * The store is scanned in ascending key order, so a read in that order needs no sorting
 * (range_ordered.c). A read in any other order works in batches of limited size. For each batch, it
 * scans the whole range and collects the keys that come next in sort order. Most reads need only
 * one batch.
 */
#include "common/read/range.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/be.h"
#include "common/base/heap.h"
#include "common/base/queue.h"
#include "common/read/incremental_scan.h"
#include "common/read/range_private.h"

/* Cost of removing one key from the sort heap, expressed as an equivalent number of bytes read. */
#define SORT_COST_BYTES (4 * MS_KEY_COST_BYTES)

bool ms_range_is_sorted(const struct ms_op *op)
{
    return op->get.target != MS_SORT_KEY || op->get.order == MS_ORDER_DESCEND;
}

/* Returns true if the read must load the values of its keys. */
static bool needs_values(const struct query *query)
{
    const struct ms_op *op = query->op;

    return op->get.target == MS_SORT_VALUE ||
           ((op->flags & MS_OP_KEYS_ONLY) == 0 && !query->options.lengths_only);
}

/* ---- sorted --------------------------------------------------------------------------------- */

/* A buffered key-value pair. The key and value bytes follow the struct in the same allocation. */
struct item {
    struct ms_heap_node node; /* node.key is from heap_key_of(), and sorts_later() breaks ties */
    struct ms_kv kv;
    size_t bytes; /* memory used by this item */
};

/*
 * One batch of a sorted range read. A batch holds the items that come next in sort order after
 * `last`, the final item of the previous batch.
 *
 * A scan collects the items in a max-heap of limited size. When the heap is full, a new item
 * replaces the largest item if the new item is smaller. After the scan, the items are sorted in
 * place and emitted. Both sorting and emitting can pause.
 */
struct batch {
    struct query *query;
    struct ms_heap heap;
    size_t bytes;
    /*
     * true if some keys did not fit into this batch of sorted results; the range must then be
     * scanned again for the next batch
     */
    bool overflowed;
    /* the last item emitted; NULL while the range is scanned for the first time */
    struct item *last;
    /* number of items that the last scan of the range collected; 0 while a scan is running */
    size_t collected;
    uint64_t pushed; /* number of items that all scans have added to the heap */
    size_t emitted;  /* number of items in the batch that have been emitted and freed */
};

static uint64_t number_of(const struct ms_kv *kv, enum ms_sort_target target)
{
    switch (target) {
    case MS_SORT_VERSION:
        return kv->version;
    case MS_SORT_CREATE:
        return kv->create_revision;
    case MS_SORT_MOD:
        return kv->mod_revision;
    case MS_SORT_KEY:
    case MS_SORT_VALUE:
        break;
    }
    return 0;
}

/*
 * Compares two key-value pairs in the requested sort order. Returns a negative value if `a` comes
 * first.
 */
static int compare_items(const struct ms_op *op, const struct ms_kv *a, const struct ms_kv *b)
{
    uint64_t left = number_of(a, op->get.target);
    uint64_t right = number_of(b, op->get.target);
    int order = (left > right) - (left < right);

    if (op->get.target == MS_SORT_KEY) {
        order = ms_key_compare(a->key, a->key_bytes, b->key, b->key_bytes);
    } else if (op->get.target == MS_SORT_VALUE) {
        order = ms_key_compare(a->value, a->value_bytes, b->value, b->value_bytes);
    }
    if (op->get.order == MS_ORDER_DESCEND) {
        order = -order;
    }
    return order != 0 ? order : ms_key_compare(a->key, a->key_bytes, b->key, b->key_bytes);
}

static struct item *item_of(const struct ms_heap_node *node)
{
    return MS_CONTAINER_OF(node, struct item, node);
}

/* Heap comparator that puts the item that sorts last at the top of the heap. */
static bool sorts_later(const void *op, const struct ms_heap_node *a, const struct ms_heap_node *b)
{
    return compare_items(op, &item_of(a)->kv, &item_of(b)->kv) > 0;
}

/* Removes the largest item from the heap and returns it. */
static struct item *pop_max(struct batch *batch)
{
    struct item *top = item_of(ms_heap_first(&batch->heap));

    ms_heap_remove(&batch->heap, &top->node);
    return top;
}

/*
 * Copies a key-value pair for sorting. If with_value is false, copies the value's length but not
 * its bytes.
 */
static int copy_item(const struct ms_kv *kv, bool with_value, struct item **out)
{
    size_t value_bytes = with_value ? kv->value_bytes : 0;
    size_t bytes = sizeof(struct item) + kv->key_bytes + value_bytes;
    struct item *item = malloc(bytes);
    uint8_t *data;

    if (item == NULL) {
        return MS_ENOMEM;
    }
    data = (uint8_t *)(item + 1);
    item->kv = *kv;
    item->kv.key = data;
    item->kv.value = data + kv->key_bytes;
    item->bytes = bytes + sizeof(struct item *);
    memcpy(data, kv->key, kv->key_bytes);
    if (value_bytes > 0) {
        memcpy(data + kv->key_bytes, kv->value, value_bytes);
    }
    *out = item;
    return MS_OK;
}

/*
 * Abbreviates the place of a new item in the sort order, so that most comparisons need only this
 * number. It never contradicts compare_items().
 */
static uint64_t heap_key_of(const struct batch *batch, const struct ms_kv *kv)
{
    const struct ms_op *op = batch->query->op;
    uint64_t rank = number_of(kv, op->get.target);
    uint8_t start[sizeof(rank)] = {0};

    if (op->get.target == MS_SORT_KEY) {
        rank = batch->pushed; /* a scan is in key order */
    } else if (op->get.target == MS_SORT_VALUE && kv->value_bytes > 0) {
        memcpy(start, kv->value, MIN(kv->value_bytes, sizeof(start)));
        rank = ms_be_get_u64(start);
    }
    return op->get.order == MS_ORDER_DESCEND ? rank : ~rank;
}

static int push(struct batch *batch, const struct ms_kv *kv)
{
    struct item *item;

    if (copy_item(kv, needs_values(batch->query), &item) != MS_OK) {
        return MS_ENOMEM;
    }
    item->node.key = heap_key_of(batch, &item->kv);
    batch->pushed++;
    if (ms_heap_add(&batch->heap, &item->node) != MS_OK) {
        free(item);
        return MS_ENOMEM;
    }
    batch->bytes += item->bytes;
    return MS_OK;
}

static bool on_sorted_key(void *ctx, const struct ms_kv *kv)
{
    struct batch *batch = ctx;
    struct query *query = batch->query;

    if (batch->last == NULL) {
        query->summary.count++; /* count keys only during the first scan */
    }
    if (!matches_filter(&query->op->get.filter, kv)) {
        return true;
    }
    if (batch->last == NULL) {
        query->matched++;
    } else if (compare_items(query->op, kv, &batch->last->kv) <= 0) {
        return true;
    }
    /*
     * Skip an item that sorts after everything in the heap, in two cases. If the heap has reached
     * the read's limit, the item is not needed. If another item has already been left out
     * (`overflowed`), adding this one could return it ahead of that item, in the wrong order.
     */
    if (batch->heap.count > 0 &&
        (batch->overflowed || batch->heap.count >= limit_remaining(query)) &&
        compare_items(query->op, kv, &item_of(ms_heap_first(&batch->heap))->kv) > 0) {
        batch->overflowed = true;
        return true;
    }
    query->rc = push(batch, kv);
    if (query->rc != MS_OK) {
        return false;
    }
    /* Evict items to stay within the limits, but always keep one item, however large. */
    while (batch->heap.count > 1 && (batch->heap.count > limit_remaining(query) ||
                                     batch->bytes > query->options.sort_bytes)) {
        struct item *evicted = pop_max(batch);

        batch->bytes -= evicted->bytes;
        free(evicted);
        batch->overflowed = true;
    }
    return true;
}

/*
 * Charges cost_bytes of upcoming work to the reader. Returns MS_EAGAIN if the read must pause
 * before it does that work.
 */
static int charge(const struct query *query, size_t cost_bytes)
{
    const struct ms_kv_reader *kv_reader = query->kv_reader;

    return kv_reader->charge != NULL ? kv_reader->charge(kv_reader->ctx, cost_bytes) : MS_OK;
}

/*
 * Emits the collected items in sort order. Saves the final item in batch->last, so that the next
 * scan can continue after it.
 */
static int emit_batch(struct batch *batch)
{
    struct query *query = batch->query;

    /* Heapsort in place: each removed maximum goes into the slot just freed at the end. */
    while (batch->heap.count > 0) {
        struct item *top;

        if (charge(query, SORT_COST_BYTES) != MS_OK) {
            return MS_EAGAIN;
        }
        top = pop_max(batch);
        batch->heap.nodes[batch->heap.count] = &top->node;
    }
    while (batch->emitted < batch->collected) {
        struct item *item = item_of(batch->heap.nodes[batch->emitted]);

        if (charge(query, item->bytes) != MS_OK) {
            return MS_EAGAIN;
        }
        (void)emit_key(query, &item->kv);
        batch->emitted++;
        batch->bytes -= item->bytes;
        free(batch->last);
        batch->last = item;
        MS_TRY(query->rc);
    }
    return MS_OK;
}

static int read_sorted(struct batch *batch, const struct ms_scan *bounds)
{
    const struct query *query = batch->query;

    for (;;) {
        if (batch->collected == 0) {
            MS_TRY(query->kv_reader->walk(query->kv_reader->ctx, bounds, on_sorted_key, batch));
            MS_TRY(query->rc);
            batch->collected = batch->heap.count;
        }
        MS_TRY(emit_batch(batch));
        if (!batch->overflowed || limit_remaining(query) == 0) {
            return MS_OK;
        }
        batch->overflowed = false;
        batch->collected = 0;
        batch->emitted = 0;
    }
}

/* ---- entry points --------------------------------------------------------------------------- */

struct ms_range_reader {
    struct query query;
    struct batch batch;
    struct ordered ordered;
};

static void add_single(struct query *query, const struct ms_kv *kv)
{
    query->summary.count = 1;
    if ((query->op->flags & MS_OP_COUNT_ONLY) == 0 && matches_filter(&query->op->get.filter, kv)) {
        query->matched = 1;
        (void)emit_key(query, kv);
    }
}

static bool on_single_key(void *ctx, const struct ms_kv *kv)
{
    struct query *query = ctx;

    if (kv->mod_revision != 0) {
        add_single(query, kv);
    }
    return false;
}

static int read_single(struct query *query)
{
    const struct ms_kv_reader *kv_reader = query->kv_reader;
    const struct ms_op *op = query->op;
    const struct ms_key_range *range = &op->range;
    struct ms_kv kv;
    int rc;

    if (range->key_bytes > MS_KEY_BYTES_MAX) {
        return MS_OK;
    }
    /*
     * If the value is not needed, look up the key with a scan, because get() always loads the
     * value. The exception is a read by the state machine, recognized by options.counts being NULL.
     * Such a read always uses get(), because the state machine allows only a limited number of
     * scans per operation (see MS_RANGE_SORT_BYTES).
     */
    if (query->options.counts != NULL &&
        ((op->flags & MS_OP_COUNT_ONLY) != 0 || !needs_values(query))) {
        uint8_t next_key[MS_KEY_BYTES_MAX + 1];
        const struct ms_scan scan = {.from = range->key,
                                     .from_bytes = range->key_bytes,
                                     .to = next_key,
                                     .to_bytes = range->key_bytes + 1,
                                     .revision = op->get.revision,
                                     .without_values = true,
                                     .include_deleted = true};

        memcpy(next_key, range->key, range->key_bytes);
        next_key[range->key_bytes] = 0;
        return kv_reader->walk(kv_reader->ctx, &scan, on_single_key, query);
    }
    rc = kv_reader->get(kv_reader->ctx, range->key, range->key_bytes, op->get.revision, &kv);
    if (rc == MS_OK) {
        add_single(query, &kv);
    }
    return rc == MS_ENOENT ? MS_OK : rc;
}

static int read_range(struct ms_range_reader *reader)
{
    struct query *query = &reader->query;
    const struct ms_op *op = query->op;
    struct ms_scan bounds;

    if (!ms_range_bounds(&op->range, &bounds)) {
        return MS_OK;
    }
    bounds.revision = op->get.revision;
    if ((op->flags & MS_OP_COUNT_ONLY) != 0) {
        bounds.keys_only = true;
        return ms_range_count(&reader->ordered, &bounds);
    }
    bounds.without_values = !needs_values(query);
    if (ms_range_is_sorted(op)) {
        return read_sorted(&reader->batch, &bounds);
    }
    bounds.read_ahead = query->options.lengths_only && (op->flags & MS_OP_KEYS_ONLY) == 0;
    if (op->get.page_bytes > 0) {
        return ms_range_read_page(&reader->ordered, &bounds);
    }
    return ms_range_read_ordered(&reader->ordered, &bounds);
}

static void reader_init(struct ms_range_reader *reader, const struct ms_op *op,
                        const struct ms_range_options *options)
{
    assert(op->kind == MS_OP_RANGE);
    reader->query = (struct query){.op = op, .options = *options};
    reader->batch =
        (struct batch){.query = &reader->query, .heap = {.break_tie = sorts_later, .ctx = op}};
    /* zero only the fields before `next`, to avoid clearing the large key buffers */
    memset(&reader->ordered, 0, offsetof(struct ordered, next));
    reader->ordered.query = &reader->query;
}

static void reader_fini(struct ms_range_reader *reader)
{
    const struct batch *batch = &reader->batch;
    const size_t end = batch->collected > 0 ? batch->collected : batch->heap.count;

    for (size_t i = batch->emitted; i < end; i++) {
        free(item_of(batch->heap.nodes[i]));
    }
    ms_heap_fini(&reader->batch.heap);
    free(reader->batch.last);
    ms_key_counter_destroy(reader->ordered.counter);
}

struct ms_range_reader *ms_range_reader_create(const struct ms_op *op,
                                               const struct ms_range_options *options)
{
    struct ms_range_reader *reader = malloc(sizeof(*reader));

    if (reader != NULL) {
        reader_init(reader, op, options);
    }
    return reader;
}

void ms_range_reader_destroy(struct ms_range_reader *reader)
{
    if (reader != NULL) {
        reader_fini(reader);
        free(reader);
    }
}

void ms_range_reader_set_ctx(struct ms_range_reader *reader, void *ctx)
{
    if (reader != NULL) {
        reader->query.options.ctx = ctx;
    }
}

size_t ms_range_reader_bytes(const struct ms_range_reader *reader)
{
    return reader != NULL ? reader->batch.bytes : 0;
}

int ms_range_reader_run(struct ms_range_reader *reader, const struct ms_kv_reader *kv_reader,
                        struct ms_range_summary *out)
{
    struct query *query = &reader->query;
    const struct ms_op *op = query->op;
    struct ms_store_meta meta;

    query->kv_reader = kv_reader;
    MS_TRY(kv_reader->meta(kv_reader->ctx, &meta));
    if (op->get.revision > meta.revision) {
        return MS_EUNAVAILABLE;
    }
    if (op->get.revision != 0 && op->get.revision < meta.compact_revision) {
        return MS_ECOMPACTED;
    }
    query->summary.revision = meta.revision;
    MS_TRY(ms_key_range_is_single(&op->range) ? read_single(query) : read_range(reader));
    MS_TRY(query->rc);
    query->summary.more = query->matched > query->summary.emitted;
    *out = query->summary;
    return MS_OK;
}

int ms_range_read(const struct ms_kv_reader *kv_reader, const struct ms_op *op, ms_range_emit *emit,
                  void *ctx, struct ms_range_summary *out)
{
    const struct ms_range_options options = {
        .emit = emit, .ctx = ctx, .sort_bytes = MS_RANGE_SORT_BYTES};
    struct ms_range_reader reader;
    int rc;

    reader_init(&reader, op, &options);
    rc = ms_range_reader_run(&reader, kv_reader, out);
    reader_fini(&reader);
    return rc;
}
