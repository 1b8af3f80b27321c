#include "common/read/size_scan.h"

#include <string.h>

#include "common/read/events.h"

/* A page of live keys ends at either limit. */
#define PAGE_KEYS  1000
#define PAGE_BYTES ((size_t)128 << 10)

struct item_header {
    uint32_t size_bytes;
    uint16_t key_bytes;
    uint16_t is_history;
};

struct scan {
    struct ms_size_cursor *cursor;
    struct ms_result_writer *page;
    size_t visited;
    int status;
};

void ms_size_scan_begin(struct ms_size_cursor *cursor, struct ms_bytes prefix)
{
    *cursor = (struct ms_size_cursor){.prefix_bytes = (uint32_t)prefix.len_bytes,
                                      .key_bytes = prefix.len_bytes};
    if (prefix.len_bytes > 0) {
        memcpy(cursor->key, prefix.data, prefix.len_bytes);
    }
}

static int add_item(const struct scan *scan, const struct ms_kv *kv, size_t size_bytes,
                    bool is_history)
{
    const struct item_header header = {(uint32_t)size_bytes, (uint16_t)kv->key_bytes, is_history};

    MS_TRY(ms_result_bytes(scan->page, (const uint8_t *)&header, sizeof(header)));
    return ms_result_bytes(scan->page, kv->key, kv->key_bytes);
}

static int on_event(void *ctx, const struct ms_event *event)
{
    const size_t tombstone_bytes = event->deleted ? event->kv.key_bytes : 0;

    return event->has_prev
               ? add_item(ctx, &event->kv,
                          event->kv.key_bytes + event->prev.value_bytes + tombstone_bytes, true)
               : MS_OK;
}

static int read_history(const struct ms_kv_reader *reader, struct scan *scan)
{
    struct ms_size_cursor *cursor = scan->cursor;
    uint8_t end[MS_KEY_BYTES_MAX];
    const struct ms_key_range range = {
        .key = cursor->key,
        .key_bytes = cursor->prefix_bytes,
        .end = end,
        .end_bytes = ms_key_prefix_end(cursor->key, cursor->prefix_bytes, end)};
    struct ms_key_span span = ms_key_span_of(&range, MS_WANT_CHANGES | MS_WANT_PREV_KV);
    struct ms_key_filter keys = {0};
    const struct ms_events_request request = {.keys = &keys, .from = cursor->next};
    struct ms_events_page page = {0};
    int rc;

    MS_TRY_GOTO(out, ms_key_filter_build(&keys, &span, 1));
    rc = ms_events_read(reader, &request, on_event, scan, &page);
out:
    ms_key_filter_fini(&keys);
    if (rc != MS_OK && rc != MS_ECOMPACTED) {
        return rc;
    }
    cursor->revision = cursor->revision != 0 ? cursor->revision : page.revision;
    cursor->next =
        rc == MS_OK ? page.next : (struct ms_history_pos){.revision = page.compact_revision};
    if (cursor->next.revision > cursor->revision || (rc == MS_OK && !page.more)) {
        cursor->phase = MS_SIZE_FIRST_KEYS;
    }
    return MS_OK;
}

static bool on_key(void *ctx, const struct ms_kv *kv)
{
    struct scan *scan = ctx;

    if (kv->mod_revision != 0) {
        scan->status = add_item(scan, kv, kv->key_bytes + kv->value_bytes, false);
    }
    if (scan->status == MS_OK && ++scan->visited < PAGE_KEYS && scan->page->used < PAGE_BYTES) {
        return true;
    }
    scan->cursor->phase = MS_SIZE_MORE_KEYS;
    scan->cursor->key_bytes = kv->key_bytes;
    memcpy(scan->cursor->key, kv->key, kv->key_bytes);
    return false;
}

static int read_keys(const struct ms_kv_reader *reader, struct scan *scan)
{
    const struct ms_size_cursor start = *scan->cursor;
    /* Deleted keys are visited too, so that they count toward the limit of the page. */
    const struct ms_scan range = {.from = start.key_bytes > 0 ? start.key : NULL,
                                  .from_bytes = start.key_bytes,
                                  .after = start.phase == MS_SIZE_MORE_KEYS,
                                  .prefix = start.prefix_bytes > 0 ? start.key : NULL,
                                  .prefix_bytes = start.prefix_bytes,
                                  .without_values = true,
                                  .include_deleted = true};

    scan->cursor->phase = MS_SIZE_DONE;
    MS_TRY(reader->walk(reader->ctx, &range, on_key, scan));
    return scan->status;
}

int ms_size_scan_read(const struct ms_kv_reader *reader, struct ms_size_cursor *cursor,
                      struct ms_result_writer *page)
{
    struct scan scan = {.cursor = cursor, .page = page};

    if (cursor->key_bytes > MS_KEY_BYTES_MAX || cursor->prefix_bytes > cursor->key_bytes) {
        return MS_EPROTO;
    }
    page->used = 0;
    page->limit = MS_RESULT_BODY_MAX;
    MS_TRY(cursor->phase == MS_SIZE_HISTORY ? read_history(reader, &scan)
                                            : read_keys(reader, &scan));
    return ms_result_bytes(page, (const uint8_t *)cursor, sizeof(*cursor));
}

int ms_size_scan_add(struct ms_usage *usage, const uint8_t *page, size_t page_bytes,
                     struct ms_size_cursor *cursor)
{
    while (page_bytes > sizeof(*cursor)) {
        struct item_header header;

        memcpy(&header, page, sizeof(header));
        if (sizeof(header) + header.key_bytes > page_bytes) {
            return MS_ECORRUPT;
        }
        (void)ms_usage_add_key(
            usage,
            &(struct v3_usage_row){.name = {page + sizeof(header), header.key_bytes},
                                   .keys = !header.is_history,
                                   .live_bytes = header.is_history ? 0 : header.size_bytes,
                                   .history_bytes = header.is_history ? header.size_bytes : 0});
        page += sizeof(header) + header.key_bytes;
        page_bytes -= sizeof(header) + header.key_bytes;
    }
    if (page_bytes != sizeof(*cursor)) {
        return MS_ECORRUPT;
    }
    memcpy(cursor, page, sizeof(*cursor));
    return MS_OK;
}
