/*
 * Implements cursors. For ascending key order, each page is a range read that starts after the
 * previous page's last key. For any other order, the sorted keys are already listed in the result's
 * outline (common/read/outline.h). Each page is then a read-only transaction that looks up the next
 * keys in that list.
 */
#include "apid/store/cursor.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "apid/store/private.h"

/*
 * A page of page_bytes holds at most about page_bytes / KEY_SHARE_BYTES keys. The number of keys is
 * limited because even a tiny key has a fixed overhead.
 */
#define KEY_SHARE_BYTES 128

/*
 * Limits on the number and total size of the keys that are looked up for one page of a sorted
 * range. The request must fit in the IPC ring buffer.
 */
#define LOOKUPS_MAX          512
#define LOOKUP_KEY_BYTES_MAX ((size_t)32 << 10)

bool store_page_next(struct store_page *page, struct ms_kv *out)
{
    struct ms_op_result lookup;

    while (!ms_kv_list_next(&page->kvs, out)) {
        if (!ms_result_list_next(&page->lookups, &lookup)) {
            return false;
        }
        page->kvs = lookup.kvs;
    }
    return true;
}

static uint64_t revision_of(const struct store_cursor *cursor, const struct ms_op *range)
{
    return range->get.revision != 0 ? range->get.revision : cursor->revision;
}

void store_cursor_hold(struct store_cursor *cursor, const struct ms_op *range)
{
    holds_add(cursor->store, &cursor->hold, revision_of(cursor, range));
}

void store_cursor_seek(struct store_cursor *cursor, const struct ms_op *range,
                       const struct ms_outline *outline)
{
    cursor->rest = (struct ms_op){
        .kind = MS_OP_RANGE,
        .flags = range->flags,
        .range = range->range,
        .get = {.revision = revision_of(cursor, range), .filter = range->get.filter},
    };
    if (outline != NULL) {
        cursor->keys_left = outline->keys;
        cursor->order = outline->order;
    } else {
        cursor->keys_left = UINT64_MAX;
        cursor->order.count = 0;
    }
}

/* ---- results ---- */

static void fail(const struct store_cursor *cursor, enum store_status status)
{
    cursor->done(cursor->ctx, &(struct store_result){.status = status}, NULL);
}

/* Counts the keys of a page, and moves the start of the remaining range past the last one. */
static size_t skip_page(struct store_cursor *cursor, struct store_page page)
{
    struct ms_kv last = {0};
    size_t count = 0;

    while (store_page_next(&page, &last)) {
        count++;
    }
    if (count > 0) {
        /* Appending a zero byte gives the smallest key that sorts after this one. */
        memmove(cursor->next_key, last.key, last.key_bytes);
        cursor->next_key[last.key_bytes] = 0;
        cursor->rest.range.key = cursor->next_key;
        cursor->rest.range.key_bytes = last.key_bytes + 1;
    }
    return count;
}

static void deliver(struct store_cursor *cursor, const struct store_result *result)
{
    const bool has_more = cursor->order.count > 0 || (result->op->flags & MS_OP_RESULT_MORE) != 0;
    struct store_page page = {.kvs = result->op->kvs, .lookups = result->op->list};

    page.count = skip_page(cursor, page);
    if (cursor->keys_left == UINT64_MAX) {
        page.is_last = !has_more;
    } else if (page.count == cursor->keys_left || (page.count < cursor->keys_left && has_more)) {
        cursor->keys_left -= page.count;
        page.is_last = cursor->keys_left == 0;
    } else {
        /*
         * The page does not have the number of keys that the initial read (the outline) counted.
         * This happens if this member's data has been repaired since that read.
         */
        fail(cursor, STORE_FAILED);
        return;
    }
    cursor->done(cursor->ctx, result, &page);
}

static void start_read(struct store_cursor *cursor, bool serializable);

static void on_page(void *ctx, const struct store_result *result)
{
    struct store_cursor *cursor = ctx;

    if (result->op != NULL) {
        deliver(cursor, result);
    } else if (result->code == MS_RESULT_FUTURE_REVISION && cursor->request.serializable) {
        /*
         * The cursor's revision is not available yet, because storaged is replaying the log after a
         * restart. Retry as a linearizable read, which waits for the replay.
         */
        start_read(cursor, false);
    } else {
        cursor->done(cursor->ctx, result, NULL);
    }
}

/* ---- requests ---- */

static void start_read(struct store_cursor *cursor, bool serializable)
{
    cursor->request = (struct store_read_request){
        .call = {.done = on_page,
                 .ctx = cursor,
                 .origin = cursor->origin,
                 .client = cursor->client,
                 .deadline = ms_clock_add_ms(ms_clock_now(), cursor->timeout_ms)},
        .op = &cursor->page_op,
        .user = cursor->user,
        .serializable = serializable,
        .accepts_partial = cursor->accepts_partial,
        .has_no_scan_deadline = true,
    };
    store_read(cursor->store, &cursor->request);
}

/* Builds the transaction that looks up the next keys of a sorted range. */
static void prepare_lookups(struct store_cursor *cursor, size_t page_bytes)
{
    size_t count = 0;
    size_t key_bytes = 0;
    size_t value_bytes = 0;
    struct ms_kv kv;

    while (count < LOOKUPS_MAX && key_bytes < LOOKUP_KEY_BYTES_MAX &&
           key_bytes + value_bytes < page_bytes && ms_kv_list_next(&cursor->order, &kv)) {
        cursor->lookups[count] = cursor->rest;
        cursor->lookups[count++].range =
            (struct ms_key_range){.key = kv.key, .key_bytes = kv.key_bytes};
        key_bytes += kv.key_bytes;
        value_bytes += ms_outline_value_bytes(&kv);
    }
    cursor->page_op =
        (struct ms_op){.kind = MS_OP_TXN, .txn.success = {.ops = cursor->lookups, .count = count}};
}

void store_cursor_read(struct store_cursor *cursor, size_t page_bytes)
{
    if (cursor->order.count == 0) {
        cursor->page_op = cursor->rest;
        cursor->page_op.get.page_bytes = page_bytes;
        cursor->page_op.get.limit = MIN(cursor->keys_left, page_bytes / KEY_SHARE_BYTES + 1);
    } else {
        if (cursor->lookups == NULL) {
            cursor->lookups = malloc(LOOKUPS_MAX * sizeof(*cursor->lookups));
        }
        if (cursor->lookups == NULL) {
            fail(cursor, STORE_BUSY);
            return;
        }
        prepare_lookups(cursor, page_bytes);
    }
    start_read(cursor, true);
}

void store_cursor_close(struct store_cursor *cursor)
{
    if (cursor->request.call.store != NULL) {
        store_cancel(&cursor->request.call);
    }
    holds_remove(&cursor->hold);
    free(cursor->lookups);
    cursor->lookups = NULL;
}
