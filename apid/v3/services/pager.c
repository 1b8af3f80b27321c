#include "apid/v3/services/pager.h"

#include <string.h>
#include <sys/param.h>

#include "apid/v3/services/operation.h"

/*
 * Maximum number of page reads that are in progress at once, and also the maximum number started in
 * one event loop iteration.
 */
#define READING_MAX 4

/* Minimum page size. The more paged calls are running, the smaller their pages are. */
#define PAGE_BYTES_MIN ((size_t)16 << 10)

static void set_count(struct v3 *v3, size_t count)
{
    v3->pagers.count = count;
    ms_metrics_set(v3->metrics, MS_METRIC_API_LARGE_READS, count);
}

static void end_reading(struct pager *pager)
{
    pager->rpc->v3->pagers.reading -= pager->is_reading;
    pager->is_reading = false;
}

static void wait_for_turn(struct rpc *rpc)
{
    struct pager *pager = rpc->state;

    if (!pager->is_reading && !ms_queue_is_linked(&pager->waiting)) {
        ms_queue_append(&rpc->v3->pagers.waiting, &pager->waiting);
    }
}

static void on_sent(struct rpc *rpc)
{
    struct pager *pager = rpc->state;

    pager->has_unsent_page = false;
    wait_for_turn(rpc);
}

/* Returns the memory that each call may use for unsent pages. */
static size_t share_bytes(const struct v3 *v3)
{
    /*
     * Divide a quarter of responses_max evenly among the paged calls. Paged calls and watches
     * together may use half of responses_max, so this leaves a quarter for watches.
     */
    return v3->responses_max / 4 / v3->pagers.count;
}

/*
 * Queues the read of the next page, so that it overlaps with sending the current page. Skips this
 * if an earlier page is still unsent, or if the call's share of memory cannot hold two pages.
 */
static void read_ahead(struct pager *pager)
{
    if (!pager->has_unsent_page && share_bytes(pager->rpc->v3) >= 2 * PAGER_PAGE_BYTES) {
        wait_for_turn(pager->rpc);
    }
    pager->has_unsent_page = true;
}

static void close_pager(struct rpc *rpc)
{
    struct pager *pager = rpc->state;

    if (ms_queue_is_linked(&pager->waiting)) {
        ms_queue_remove(&pager->waiting);
    }
    end_reading(pager);
    store_cursor_close(&pager->cursor);
    set_count(rpc->v3, rpc->v3->pagers.count - 1);
}

static void on_page(void *ctx, const struct store_result *result, struct store_page *page)
{
    struct pager *pager = ctx;
    struct v3_range_response response = {0};
    struct v3_arena arena;
    struct ms_kv kv;

    end_reading(pager);
    if (page == NULL) {
        pager->events->on_error(pager->rpc, result->status != STORE_OK
                                                ? v3_error_of_store(result->status)
                                                : v3_error_of_result(result->code));
        return;
    }
    /* Use a temporary arena, because the call's arena would keep every page until the call ends. */
    v3_arena_init(&arena, MS_RESULT_BODY_MAX);
    response.kvs.items = v3_arena_alloc(&arena, page->count * sizeof(*response.kvs.items));
    if (response.kvs.items == NULL) {
        pager->events->on_error(pager->rpc, V3_ERROR_BUSY);
    } else {
        while (store_page_next(page, &kv)) {
            v3_convert_kv(&kv, &response.kvs.items[response.kvs.count++]);
        }
        if (!page->is_last) {
            read_ahead(pager);
        }
        pager->events->on_page(pager->rpc, &response, page->is_last);
    }
    v3_arena_fini(&arena);
}

void *pager_begin(struct rpc *rpc, size_t size_bytes, const struct pager_events *events,
                  uint64_t revision)
{
    struct pager *pager = rpc_alloc_state(rpc, size_bytes);

    if (pager == NULL) {
        return NULL;
    }
    pager->cursor = (struct store_cursor){.store = rpc->v3->store,
                                          .done = on_page,
                                          .ctx = pager,
                                          .origin = rpc->origin,
                                          .client = rpc->reply.exchange,
                                          .user = rpc->user,
                                          .accepts_partial = rpc->read_request.accepts_partial,
                                          .timeout_ms = rpc->v3->timeout_ms,
                                          .revision = revision};
    pager->rpc = rpc;
    pager->events = events;
    rpc->on_sent = on_sent;
    rpc->on_request_end = close_pager;
    set_count(rpc->v3, rpc->v3->pagers.count + 1);
    wait_for_turn(rpc);
    return pager;
}

enum v3_error pager_add_range(struct pager *pager, const struct ms_op *range,
                              const struct ms_op_result *result, struct ms_outline *out)
{
    size_t order_bytes;

    if (result->kind != MS_OP_RANGE || ms_outline_decode(&result->kvs, out) != MS_OK) {
        return V3_ERROR_FAILED;
    }
    order_bytes = out->order.left_bytes;
    if (order_bytes > 0) {
        void *copy = v3_arena_alloc(&pager->rpc->arena, order_bytes);

        if (copy == NULL) {
            return V3_ERROR_BUSY;
        }
        out->order.at = memcpy(copy, out->order.at, order_bytes);
    }
    store_cursor_hold(&pager->cursor, range);
    return V3_ERROR_NONE;
}

size_t pager_page_bytes(const struct v3 *v3)
{
    return MAX(MIN(share_bytes(v3), PAGER_PAGE_BYTES), PAGE_BYTES_MIN);
}

void pager_read(struct pager *pager)
{
    struct v3 *v3 = pager->rpc->v3;

    pager->is_reading = true;
    v3->pagers.reading++;
    store_cursor_read(&pager->cursor, pager_page_bytes(v3));
}

bool pagers_are_due(const struct v3 *v3)
{
    return !ms_queue_is_empty(&v3->pagers.waiting) && v3->pagers.reading < READING_MAX &&
           http_streams_have_space(v3->http, 0);
}

void pagers_pump(struct v3 *v3)
{
    for (unsigned i = 0; i < READING_MAX && pagers_are_due(v3); i++) {
        struct pager *pager =
            MS_CONTAINER_OF(ms_queue_first(&v3->pagers.waiting), struct pager, waiting);

        ms_queue_remove(&pager->waiting);
        pager->events->on_turn(pager->rpc);
    }
}
