/*
 * Tells automatic compaction the oldest revision that this process's reads still need. Protecting a
 * revision in this way is called a hold.
 *
 * A pending read holds its revision until the read ends. After returning a page, a paginated read
 * holds its revision for HOLDS_PAGE_SECONDS, because the client might ask for the next page. A
 * cursor holds its revision until it is closed. apid/watch/hold.c computes the hold for watches.
 */
#include "apid/store/private.h"

#include <sys/param.h>

/*
 * Interval for recomputing the oldest revision that reads still need. The recomputation runs only
 * while at least one read is protecting a revision from automatic compaction.
 */
#define REFRESH_MS 250

static uint64_t second_of(struct ms_instant now)
{
    return now.ns / MS_CLOCK_NS_PER_MS / 1000;
}

/* Returns the oldest revision that op reads, ignoring revisions that are already compacted. */
static uint64_t oldest_revision(const struct store *store, const struct ms_op *op)
{
    const struct ms_storaged_status *storaged = &store->options.status_page->storaged;
    /*
     * Start with the store's current revision, taken from the status page. The page can lag
     * behind the store. That is harmless, because a lower revision only makes compaction keep more
     * history.
     */
    uint64_t oldest = ms_status_get(&storaged->revision);

    if (op->kind == MS_OP_TXN) {
        for (size_t i = 0; i < op->txn.success.count; i++) {
            const uint64_t revision = oldest_revision(store, &op->txn.success.ops[i]);

            oldest = MIN(oldest, revision);
        }
        for (size_t i = 0; i < op->txn.failure.count; i++) {
            const uint64_t revision = oldest_revision(store, &op->txn.failure.ops[i]);

            oldest = MIN(oldest, revision);
        }
    } else if (op->kind == MS_OP_RANGE && op->get.revision != 0 &&
               op->get.revision >= ms_status_get(&storaged->compact_revision)) {
        oldest = MIN(oldest, op->get.revision);
    }
    return oldest;
}

static bool is_page(const struct ms_op *op)
{
    return op->kind == MS_OP_RANGE && !ms_key_range_is_single(&op->range) &&
           op->get.target == MS_SORT_KEY && (op->get.limit != 0 || op->get.page_bytes != 0);
}

void holds_init(struct store *store)
{
    store->holds = (struct holds){.reads = UINT64_MAX, .watches = UINT64_MAX};
    ms_queue_init(&store->holds.pending);
    ms_status_set_hold(&store->options.own_status->hold, UINT64_MAX);
}

void holds_on_read(struct store *store, const struct store_read_request *req)
{
    struct page_hold *page;
    uint64_t second;

    if (req->op == NULL || !is_page(req->op)) {
        return;
    }
    second = second_of(ms_clock_now());
    page = &store->holds.pages[second % (HOLDS_PAGE_SECONDS + 1)];
    if (page->until_second != second + HOLDS_PAGE_SECONDS) {
        *page =
            (struct page_hold){.until_second = second + HOLDS_PAGE_SECONDS, .revision = UINT64_MAX};
    }
    page->revision = MIN(page->revision, oldest_revision(store, req->op));
    store->holds.reads = MIN(store->holds.reads, page->revision);
}

void holds_add(struct store *store, struct store_hold *hold, uint64_t revision)
{
    if (!ms_queue_is_linked(&hold->node)) {
        hold->revision = revision;
        ms_queue_append(&store->holds.pending, &hold->node);
    }
    hold->revision = MIN(hold->revision, revision);
    store->holds.reads = MIN(store->holds.reads, revision);
}

void holds_add_pending(struct store *store, struct store_read_request *req)
{
    if (req->op != NULL && !read_is_single_key(req)) {
        holds_add(store, &req->hold, oldest_revision(store, req->op));
    }
}

void holds_remove(struct store_hold *hold)
{
    if (ms_queue_is_linked(&hold->node)) {
        ms_queue_remove(&hold->node);
    }
}

void store_hold_for_watches(struct store *store, uint64_t revision)
{
    store->holds.watches = revision;
}

void holds_pump(struct store *store, struct ms_instant now)
{
    struct holds *holds = &store->holds;

    if (holds->reads != UINT64_MAX && now.ns >= holds->refresh_at.ns) {
        holds->refresh_at = ms_clock_add_ms(now, REFRESH_MS);
        holds->reads = UINT64_MAX;
        for (size_t i = 0; i <= HOLDS_PAGE_SECONDS; i++) {
            if (second_of(now) <= holds->pages[i].until_second) {
                holds->reads = MIN(holds->reads, holds->pages[i].revision);
            }
        }
        MS_QUEUE_FOR_EACH(hold, &holds->pending, struct store_hold, node) {
            holds->reads = MIN(holds->reads, hold->revision);
        }
    }
    ms_status_set_hold(&store->options.own_status->hold, MIN(holds->reads, holds->watches));
}
