/*
 * Reads a page of events in two passes. The first pass scans history and copies the changes that
 * match the range. The second pass looks up previous versions and emits the events.
 */
#include "common/read/events.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/queue.h"

struct item {
    struct ms_queue_node node;
    struct ms_change change; /* the change's key and value are stored consecutively in data[] */
    uint8_t data[];
};

struct page {
    const struct ms_events_request *request;
    void *ctx; /* passed to the filter and emit callbacks */
    struct ms_queue items;
    size_t bytes;
    unsigned scanned;
    struct ms_history_pos next; /* position in history after the last change that was scanned */
    bool full;
    int rc;
};

static bool matches_request(const struct page *page, const struct ms_kv *kv)
{
    const struct ms_events_request *request = page->request;

    return ms_key_range_has(&request->range, kv->key, kv->key_bytes) &&
           (request->filter == NULL || request->filter(page->ctx, kv->key, kv->key_bytes));
}

static int append_copy(struct page *page, const struct ms_change *change)
{
    const struct ms_kv *kv = &change->kv;
    struct item *item = malloc(sizeof(*item) + kv->key_bytes + kv->value_bytes);

    if (item == NULL) {
        return MS_ENOMEM;
    }
    item->node = (struct ms_queue_node){0};
    item->change = *change;
    item->change.kv.key = item->data;
    item->change.kv.value = item->data + kv->key_bytes;
    memcpy(item->data, kv->key, kv->key_bytes);
    if (kv->value_bytes > 0) {
        memcpy(item->data + kv->key_bytes, kv->value, kv->value_bytes);
    }
    ms_queue_append(&page->items, &item->node);
    page->bytes += kv->key_bytes + kv->value_bytes;
    return MS_OK;
}

static bool on_change(void *ctx, const struct ms_change *change)
{
    const struct ms_kv *kv = &change->kv;
    struct page *page = ctx;
    const bool wanted = matches_request(page, kv);

    if (page->scanned == MS_EVENTS_SCAN_MAX ||
        (wanted && !ms_queue_is_empty(&page->items) &&
         page->bytes + kv->key_bytes + kv->value_bytes > MS_EVENTS_PAGE_BYTES)) {
        page->full = true;
        return false;
    }
    if (wanted) {
        page->rc = append_copy(page, change);
    }
    page->scanned++;
    page->next = (struct ms_history_pos){kv->mod_revision, kv->sub + 1};
    return page->rc == MS_OK;
}

/*
 * Looks up the previous version of the event's key, if a previous version exists and has not been
 * compacted.
 */
static int find_prev(const struct ms_kv_reader *reader, const struct ms_store_meta *meta,
                     struct ms_event *event)
{
    uint64_t before = event->kv.mod_revision - 1;
    int rc;

    if ((!event->deleted && event->kv.create_revision == event->kv.mod_revision) ||
        before < meta->compact_revision || before == 0) {
        return MS_OK;
    }
    rc = reader->get(reader->ctx, event->kv.key, event->kv.key_bytes, before, &event->prev);
    event->has_prev = rc == MS_OK;
    return rc == MS_ENOENT ? MS_OK : rc;
}

/*
 * Passes the collected events to the emit callback. An event can include the previous version of
 * its key. The page ends early if these previous versions would total more than
 * MS_EVENTS_PAGE_BYTES.
 */
static int emit_page(const struct ms_kv_reader *reader, struct page *page,
                     const struct ms_store_meta *meta, ms_event_emit *emit)
{
    size_t prev_bytes = 0;

    MS_QUEUE_FOR_EACH(item, &page->items, const struct item, node) {
        struct ms_event event = {.kv = item->change.kv, .deleted = item->change.tombstone};

        if (page->request->prev_kv) {
            MS_TRY(find_prev(reader, meta, &event));
            prev_bytes += event.has_prev ? event.prev.key_bytes + event.prev.value_bytes : 0;
        }
        if (prev_bytes > MS_EVENTS_PAGE_BYTES && &item->node != ms_queue_first(&page->items)) {
            page->next = (struct ms_history_pos){event.kv.mod_revision, event.kv.sub};
            page->full = true;
            break;
        }
        MS_TRY(emit(page->ctx, &event));
    }
    return MS_OK;
}

static int read_page(const struct ms_kv_reader *reader, struct page *page,
                     const struct ms_store_meta *meta, ms_event_emit *emit)
{
    if (page->request->from.revision < meta->compact_revision) {
        return MS_ECOMPACTED;
    }
    MS_TRY(reader->history(reader->ctx, &page->request->from, on_change, page));
    MS_TRY(page->rc);
    if (!page->full && page->next.revision <= meta->revision) {
        page->next = (struct ms_history_pos){.revision = meta->revision + 1};
    }
    return emit_page(reader, page, meta, emit);
}

int ms_events_read(const struct ms_kv_reader *reader, const struct ms_events_request *request,
                   ms_event_emit *emit, void *ctx, struct ms_events_page *out)
{
    struct page page = {.request = request, .ctx = ctx, .next = request->from, .rc = MS_OK};
    struct ms_store_meta meta;
    int rc;

    MS_TRY(reader->meta(reader->ctx, &meta));
    ms_queue_init(&page.items);
    rc = read_page(reader, &page, &meta, emit);
    if (rc == MS_ECOMPACTED && request->from.revision >= meta.compact_revision) {
        /*
         * Compaction can also remove changes at the compact revision itself, for example tombstones
         * when the store is full. The requested revision is then incomplete, so report the next one
         * as the oldest readable revision.
         */
        meta.compact_revision = request->from.revision + 1;
    }
    if (rc == MS_OK || rc == MS_ECOMPACTED) {
        *out = (struct ms_events_page){.next = page.next,
                                       .more = page.full,
                                       .revision = meta.revision,
                                       .compact_revision = meta.compact_revision,
                                       .applied = meta.applied,
                                       .scanned = page.scanned};
    }
    for (struct ms_queue_node *node = ms_queue_first(&page.items); node != NULL;) {
        struct item *item = MS_CONTAINER_OF(node, struct item, node);

        node = ms_queue_next(&page.items, node);
        free(item);
    }
    return rc;
}
