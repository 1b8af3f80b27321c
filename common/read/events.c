/*
 * Reads a page of events. It alternates between listing a batch of changes by their keys alone, and
 * loading and emitting the changes of that batch.
 *
 * There are two ways to list changes. A scan of the history costs as much as all keys have changed.
 * The index by key costs as much as the filter has keys. Neither amount is known in advance, so the
 * two take turns with a growing budget, and a page costs a small multiple of the cheaper one.
 */
#include "common/read/events.h"

#include <stdlib.h>
#include <string.h>

/* The budget of the first turn, in rows, and its growth up to MS_EVENTS_SCAN_MAX. */
#define FIRST_BUDGET  64u
#define BUDGET_GROWTH 8u

/* The index gets a turn only if a scan wants less than this share (one Nth) of its changes. */
#define SPARSE_SHARE 4

/* The space for a batch: its number of changes in a scan, and the average size of their keys. */
#define SCAN_BATCH     128
#define BATCH_KEY_SIZE 128

/* An event takes this much of a page in addition to its keys and values. */
#define EVENT_OVERHEAD_BYTES 128

struct page {
    const struct ms_kv_reader *reader;
    const struct ms_events_request *request;
    ms_event_emit *emit;
    void *ctx; /* passed to the filter and emit callbacks */
    struct ms_store_meta meta;
    struct ms_history_pos next; /* all wanted changes before this position have been emitted */
    size_t bytes;
    unsigned scanned;
    unsigned emitted;
};

struct item {
    struct ms_change change;
    bool needs_load;
    bool wants_prev;
};

/* All wanted changes in [query.from, query.before). */
struct batch {
    struct page *page;
    struct ms_change_query query;
    unsigned scanned_max; /* the listing stops when page->scanned reaches this */
    struct item *items;
    size_t count;
    size_t capacity;
    uint8_t *free_keys; /* the unused part of the buffer for the items' keys */
    size_t free_bytes;
    bool is_incomplete; /* true if a listing from the index has stopped early */
};

/* ---- loading ---- */

static bool has_prev(const struct page *page, const struct ms_event *event)
{
    const uint64_t before = event->kv.mod_revision - 1;

    return (event->deleted || event->kv.create_revision != event->kv.mod_revision) &&
           before >= page->meta.compact_revision && before != 0;
}

static int emit_event(struct page *page, const struct ms_event *event)
{
    page->emitted++;
    page->bytes += EVENT_OVERHEAD_BYTES + event->kv.key_bytes + event->kv.value_bytes +
                   (event->has_prev ? event->prev.key_bytes + event->prev.value_bytes : 0);
    return page->emit(page->ctx, event);
}

static int emit_with_prev(struct page *page, struct ms_event event)
{
    const struct ms_kv_reader *reader = page->reader;
    uint8_t *copy = NULL;
    int rc;

    /* The lookup ends the life of the loaded value. */
    if (!reader->is_mapped && !event.deleted) {
        copy = malloc(event.kv.value_bytes + 1);
        if (copy == NULL) {
            return page->emitted > 0 ? MS_EAGAIN : MS_ENOMEM; /* a retry would repeat the others */
        }
        event.kv.value =
            event.kv.value_bytes > 0 ? memcpy(copy, event.kv.value, event.kv.value_bytes) : copy;
    }
    rc = reader->get(reader->ctx, event.kv.key, event.kv.key_bytes, event.kv.mod_revision - 1,
                     &event.prev);
    event.has_prev = rc == MS_OK;
    if (rc == MS_OK || rc == MS_ENOENT) {
        rc = emit_event(page, &event);
    }
    free(copy);
    return rc;
}

/* Returns MS_EAGAIN if the page ends within the batch. */
static int emit_batch(const struct batch *batch)
{
    struct page *page = batch->page;

    for (size_t i = 0; i < batch->count; i++) {
        const struct item *item = &batch->items[i];
        struct ms_event event = {.kv = item->change.kv, .deleted = item->change.tombstone};

        page->next = ms_history_pos_of(&event.kv);
        if (page->bytes >= MS_EVENTS_PAGE_BYTES) {
            return MS_EAGAIN;
        }
        if (item->needs_load) {
            MS_TRY(page->reader->load(page->reader->ctx, &event.kv));
        }
        MS_TRY(item->wants_prev && has_prev(page, &event) ? emit_with_prev(page, event)
                                                          : emit_event(page, &event));
    }
    page->next = batch->query.before;
    return MS_OK;
}

/* ---- listing ---- */

static unsigned wants_of(const struct page *page, const struct ms_kv *kv)
{
    const struct ms_events_request *request = page->request;

    if (request->filter != NULL && !request->filter(page->ctx, kv->key, kv->key_bytes)) {
        return 0;
    }
    return request->keys != NULL
               ? ms_key_filter_wants(request->keys, ms_bytes_of(kv->key, kv->key_bytes))
               : MS_WANT_CHANGES | (request->prev_kv ? MS_WANT_PREV_KV : 0u);
}

/* Adds a change to the batch if it is wanted. Returns false if there is no space for it. */
static bool add_if_wanted(struct batch *batch, const struct ms_change *change)
{
    const struct ms_kv *kv = &change->kv;
    const unsigned wants = wants_of(batch->page, kv);
    struct item *item;

    if ((wants & (change->tombstone ? MS_WANT_DELETES : MS_WANT_PUTS)) == 0) {
        return true;
    }
    if (batch->count == batch->capacity || kv->key_bytes > batch->free_bytes) {
        return false;
    }
    item = &batch->items[batch->count++];
    *item = (struct item){.change = *change, .wants_prev = (wants & MS_WANT_PREV_KV) != 0};
    if (!batch->page->reader->is_mapped || batch->query.keys != NULL) {
        item->change.kv = (struct ms_kv){.key = memcpy(batch->free_keys, kv->key, kv->key_bytes),
                                         .key_bytes = kv->key_bytes,
                                         .value = batch->free_keys,
                                         .mod_revision = kv->mod_revision,
                                         .sub = kv->sub};
        item->needs_load = !change->tombstone;
        batch->free_keys += kv->key_bytes;
        batch->free_bytes -= kv->key_bytes;
    }
    return true;
}

static struct ms_change_query query_for_rest(const struct page *page)
{
    return (struct ms_change_query){.from = page->next,
                                    .before = {.revision = page->meta.revision + 1}};
}

static bool on_scanned(void *ctx, const struct ms_change *change)
{
    struct batch *batch = ctx;

    if (batch->page->scanned == batch->scanned_max || !add_if_wanted(batch, change)) {
        batch->query.before = ms_history_pos_of(&change->kv);
        return false;
    }
    batch->page->scanned++;
    return true;
}

static int read_from_scan(struct page *page, unsigned scanned_max)
{
    struct item items[SCAN_BATCH];
    uint8_t keys[SCAN_BATCH * BATCH_KEY_SIZE];
    struct batch batch = {.page = page,
                          .query = query_for_rest(page),
                          .scanned_max = scanned_max,
                          .items = items,
                          .capacity = SCAN_BATCH,
                          .free_keys = keys,
                          .free_bytes = sizeof(keys)};

    static_assert(sizeof(keys) >= MS_KEY_BYTES_MAX, "a batch must hold at least one change");
    MS_TRY(page->reader->changes(page->reader->ctx, &batch.query, on_scanned, &batch));
    return emit_batch(&batch);
}

static int compare_items(const void *left, const void *right)
{
    const struct ms_history_pos a = ms_history_pos_of(&((const struct item *)left)->change.kv);
    const struct ms_history_pos b = ms_history_pos_of(&((const struct item *)right)->change.kv);

    return ms_history_precedes(b, a) - ms_history_precedes(a, b);
}

static bool on_indexed(void *ctx, const struct ms_change *change)
{
    const struct ms_history_pos position = ms_history_pos_of(&change->kv);
    struct batch *batch = ctx;

    /* A full batch leaves its later half, and all that follows, for the next turn. */
    if (batch->count == batch->capacity) {
        qsort(batch->items, batch->count, sizeof(*batch->items), compare_items);
        batch->count /= 2;
        batch->query.before = ms_history_pos_of(&batch->items[batch->count].change.kv);
    }
    batch->is_incomplete =
        ++batch->page->scanned > batch->scanned_max ||
        (!ms_history_precedes(position, batch->query.from) &&
         ms_history_precedes(position, batch->query.before) && !add_if_wanted(batch, change));
    return !batch->is_incomplete;
}

static int list_from_index(struct batch *batch)
{
    const struct ms_key_filter *filter = batch->page->request->keys;
    const struct ms_kv_reader *reader = batch->page->reader;
    struct ms_scan keys;
    int rc = MS_OK;

    batch->query.keys = &keys;
    for (size_t i = 0; i < filter->count && !batch->is_incomplete; i++) {
        const struct ms_key_span *span = &filter->spans[i];

        keys = (struct ms_scan){.from = span->first.data,
                                .from_bytes = span->first.len_bytes,
                                .to = span->end.len_bytes > 0 ? span->end.data : NULL,
                                .to_bytes = span->end.len_bytes};
        batch->page->scanned++;
        MS_TRY_GOTO(out, reader->changes(reader->ctx, &batch->query, on_indexed, batch));
    }
out:
    batch->query.keys = NULL;
    return rc;
}

/* Emits nothing if the filter's keys have more rows in the index than the budget allows. */
static int read_from_index(struct page *page, unsigned budget)
{
    const size_t capacity = budget / 2;
    const size_t keys_bytes = (size_t)budget * BATCH_KEY_SIZE;
    struct item *items = malloc(capacity * sizeof(*items) + keys_bytes);
    struct batch batch = {.page = page,
                          .query = query_for_rest(page),
                          .scanned_max = page->scanned + budget,
                          .items = items,
                          .capacity = capacity,
                          .free_bytes = keys_bytes};
    int rc;

    if (items == NULL) {
        return MS_OK; /* the scan needs no memory */
    }
    batch.free_keys = (uint8_t *)(items + capacity);
    MS_TRY_GOTO(out, list_from_index(&batch));
    if (!batch.is_incomplete) {
        qsort(items, batch.count, sizeof(*items), compare_items);
        rc = emit_batch(&batch);
    }
out:
    free(items);
    return rc;
}

/* ---- pages ---- */

static bool may_continue(const struct page *page)
{
    return page->next.revision <= page->meta.revision && page->bytes < MS_EVENTS_PAGE_BYTES;
}

static int read_page(struct page *page)
{
    const struct ms_key_filter *keys = page->request->keys;

    if (page->next.revision < page->meta.compact_revision) {
        return MS_ECOMPACTED;
    }
    for (unsigned budget = keys != NULL ? FIRST_BUDGET : MS_EVENTS_SCAN_MAX;
         budget <= MS_EVENTS_SCAN_MAX; budget *= BUDGET_GROWTH) {
        const unsigned scanned_max = page->scanned + budget;
        const unsigned emitted_before = page->emitted;

        while (may_continue(page) && page->scanned < scanned_max) {
            MS_TRY(read_from_scan(page, scanned_max));
        }
        if (may_continue(page) && keys != NULL && keys->count <= budget / 2 &&
            page->emitted - emitted_before < budget / SPARSE_SHARE) {
            MS_TRY(read_from_index(page, budget));
        }
    }
    return MS_OK;
}

int ms_events_read(const struct ms_kv_reader *reader, const struct ms_events_request *request,
                   ms_event_emit *emit, void *ctx, struct ms_events_page *out)
{
    struct page page = {
        .reader = reader, .request = request, .emit = emit, .ctx = ctx, .next = request->from};
    int rc;

    MS_TRY(reader->meta(reader->ctx, &page.meta));
    rc = read_page(&page);
    if (rc == MS_EAGAIN) {
        rc = MS_OK;
    }
    if (rc == MS_ECOMPACTED && request->from.revision >= page.meta.compact_revision) {
        /*
         * Compaction can also remove changes at the compact revision itself, for example tombstones
         * when the store is full. The requested revision is then incomplete, so report the next one
         * as the oldest readable revision.
         */
        page.meta.compact_revision = request->from.revision + 1;
    }
    if (rc == MS_OK || rc == MS_ECOMPACTED) {
        *out =
            (struct ms_events_page){.next = page.next,
                                    .more = rc == MS_OK && page.next.revision <= page.meta.revision,
                                    .revision = page.meta.revision,
                                    .compact_revision = page.meta.compact_revision,
                                    .applied = page.meta.applied,
                                    .scanned = page.scanned};
    }
    return rc;
}
