/*
 * Serves STORE_LIST requests by writing one page of keys directly into the ring.
 */
#include <assert.h>
#include <string.h>

#include "common/ipc/list_codec.h"
#include "common/kv/op.h"
#include "storaged/api/reads_private.h"

/* The payload of a STORE_KEYS message while it is being filled. */
struct page {
    uint8_t *dst;
    size_t capacity_bytes; /* space available for entries */
    size_t used_bytes;
    uint32_t count;
    uint32_t limit;
    bool is_full;         /* an entry did not fit, or the limit was reached */
    uint64_t needs_bytes; /* size of the first entry, if that entry did not fit */
    /* length of `last`: the last key added, or the first key if it did not fit */
    size_t last_bytes;
    uint8_t last[MS_KEY_BYTES_MAX];
};

static bool add_entry(void *ctx, const struct ms_kv *kv)
{
    struct page *page = ctx;
    uint64_t bytes = ms_list_codec_entry_bytes(kv);

    if (bytes > page->capacity_bytes - page->used_bytes) {
        page->is_full = true;
        if (page->count == 0) {
            page->needs_bytes = bytes;
            memcpy(page->last, kv->key, kv->key_bytes);
            page->last_bytes = kv->key_bytes;
        }
        return false;
    }
    ms_list_codec_entry_put(page->dst + page->used_bytes, kv);
    page->used_bytes += bytes;
    memcpy(page->last, kv->key, kv->key_bytes);
    page->last_bytes = kv->key_bytes;
    page->count++;
    page->is_full = page->count == page->limit;
    return !page->is_full;
}

/* The bounds of a request, copied out of the ring. */
struct bounds {
    struct ms_scan range; /* points into data */
    uint8_t data[MS_KEY_BYTES_MAX + MS_RANGE_END_BYTES_MAX];
};

static int copy_bounds(const struct ms_store_list *request, const struct ms_ipc_message *message,
                       struct bounds *out)
{
    if (message->payload_bytes > sizeof(out->data)) {
        return MS_EPROTO;
    }
    memcpy(out->data, message->payload, message->payload_bytes);
    return ms_list_codec_range(request, out->data, message->payload_bytes, &out->range);
}

/*
 * Reserves a STORE_KEYS message with payload_bytes of payload and fills it with entries. Stores the
 * engine's status in *status.
 */
static int fill_page(struct api_reads *reads, const struct ms_scan *range, struct ms_link *link,
                     size_t payload_bytes, struct page *page, struct engine_page *scan, int *status)
{
    struct ms_err err = {.status = MS_OK};
    void *body;
    void *payload;
    int rc = ms_link_begin(link, MS_IPC_STORE_KEYS, payload_bytes, &body, &payload);

    if (rc != MS_OK) {
        return rc;
    }
    page->dst = payload;
    /* reserve space for the continuation key */
    page->capacity_bytes = payload_bytes - MS_KEY_BYTES_MAX;
    page->used_bytes = 0;
    page->count = 0;
    page->last_bytes = 0;
    page->is_full = false;
    page->needs_bytes = 0;
    scan->budget = API_READS_PAGE_KEYS;
    *status = engine_page(reads->engine, range, scan, add_entry, page, &err);
    return is_client_status(*status) ? MS_OK : engine_failed(reads, *status, &err);
}

/* Shrinks the reserved message to the bytes used and publishes it. */
static void send_page(const struct api_reads *reads, struct ms_link *link,
                      const struct ms_store_list *request, const struct page *page,
                      const struct engine_page *scan, int status)
{
    struct ms_store_meta meta;
    const uint8_t *next = NULL;
    size_t next_bytes = 0;
    struct ms_store_keys *keys;
    void *body;
    void *payload;
    int rc;

    engine_meta(reads->engine, &meta);
    if (status == MS_OK && scan->truncated) {
        next = scan->last;
        next_bytes = scan->last_bytes;
    } else if (status == MS_ERANGE || (status == MS_OK && page->is_full)) {
        next = page->last;
        next_bytes = page->last_bytes;
    }
    /*
     * Reserving a shorter message returns the same ring position, so the written entries are kept.
     */
    rc = ms_link_begin(link, MS_IPC_STORE_KEYS, page->used_bytes + next_bytes, &body, &payload);
    assert(rc == MS_OK && payload == page->dst);
    (void)rc;
    keys = body;
    *keys = (struct ms_store_keys){
        .request = request->request,
        .revision = status != MS_OK && status != MS_ERANGE ? 0
                    : request->revision != 0               ? request->revision
                                                           : meta.revision,
        .store_revision = meta.revision,
        .count = page->count,
        .next_bytes = (uint32_t)next_bytes,
        .status = status,
    };
    if (next_bytes > 0) {
        memcpy((uint8_t *)payload + page->used_bytes, next, next_bytes);
    }
    ms_link_commit(link);
}

int api_reads_list(struct api_reads *reads, const struct ms_ipc_message *message,
                   struct ms_link *link, size_t *work)
{
    size_t payload_max = ms_link_payload_max(link, MS_IPC_STORE_KEYS);
    size_t payload_bytes = API_READS_PAGE_BYTES < payload_max ? API_READS_PAGE_BYTES : payload_max;
    struct engine_page scan = {.budget = 0};
    struct ms_store_list request;
    struct bounds bounds;
    struct page page;
    int status = MS_OK;
    int rc;

    memcpy(&request, message->body, sizeof(request));
    rc = copy_bounds(&request, message, &bounds);
    if (rc != MS_OK) {
        return rc;
    }
    page.limit = request.limit;
    rc = fill_page(reads, &bounds.range, link, payload_bytes, &page, &scan, &status);
    if (rc == MS_OK && page.needs_bytes > 0) {
        /* The first entry is larger than a page. Send it alone if it fits in a message. */
        if (page.needs_bytes + MS_KEY_BYTES_MAX > payload_max) {
            status = MS_ERANGE;
        } else {
            rc = fill_page(reads, &bounds.range, link, page.needs_bytes + MS_KEY_BYTES_MAX, &page,
                           &scan, &status);
        }
    }
    if (rc != MS_OK) {
        return rc;
    }
    if (status != MS_OK) {
        page.used_bytes = 0;
        page.count = 0;
    }
    send_page(reads, link, &request, &page, &scan, status);
    *work += 1 + (API_READS_PAGE_KEYS - scan.budget) + page.used_bytes / WORK_BYTES;
    return MS_OK;
}
