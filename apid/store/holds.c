/*
 * Tells automatic compaction the oldest revision that this process's reads still need. Protecting a
 * revision in this way is called a hold.
 *
 * A pending read holds its revision until the read ends. After returning a page, a paginated read
 * holds its revision for HOLDS_PAGE_SECONDS, because the client might ask for the next page. A
 * cursor holds its revision until it is closed, and the HoldHistory call for STORE_HOLD_MINUTES.
 * apid/watch/hold.c computes the hold for watches.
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
    ms_status_set_hold(&store->options.own_status->dispatched, UINT64_MAX);
}

static void add_timed(struct store *store, struct timed_hold *hold, uint64_t until_second,
                      uint64_t revision)
{
    if (hold->until_second != until_second) {
        *hold = (struct timed_hold){.until_second = until_second, .revision = UINT64_MAX};
    }
    hold->revision = MIN(hold->revision, revision);
    store->holds.reads = MIN(store->holds.reads, hold->revision);
}

/* Returns the oldest revision among the holds that have not ended, or UINT64_MAX. */
static uint64_t oldest_timed(const struct timed_hold *holds, size_t count, struct ms_instant now)
{
    uint64_t oldest = UINT64_MAX;

    for (size_t i = 0; i < count; i++) {
        if (holds[i].until_second != 0 && second_of(now) <= holds[i].until_second) {
            oldest = MIN(oldest, holds[i].revision);
        }
    }
    return oldest;
}

void holds_on_read(struct store *store, const struct store_read_request *req)
{
    if (req->op != NULL && is_page(req->op)) {
        const uint64_t second = second_of(ms_clock_now());

        add_timed(store, &store->holds.pages[second % (HOLDS_PAGE_SECONDS + 1)],
                  second + HOLDS_PAGE_SECONDS, oldest_revision(store, req->op));
    }
}

bool store_hold_revision(struct store *store, uint64_t revision, uint64_t *spare_bytes)
{
    const struct ms_storaged_status *storaged = &store->options.status_page->storaged;
    const struct ms_history_status *history = &storaged->history;
    const uint64_t count = ms_status_get(&history->spare_count);
    const uint64_t minute = second_of(ms_clock_now()) / 60;

    if (revision < ms_status_get(&storaged->compact_revision)) {
        return false;
    }
    add_timed(store, &store->holds.calls[minute % (STORE_HOLD_MINUTES + 2)],
              (minute + STORE_HOLD_MINUTES + 1) * 60, revision);
    *spare_bytes = 0;
    for (size_t i = 0; i < MIN(count, MS_STATUS_SPARES_MAX); i++) {
        if (ms_status_get(&history->spare[i].revision) <= revision) {
            *spare_bytes = ms_status_get(&history->spare[i].bytes);
        }
    }
    return true;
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
        holds->reads = MIN(oldest_timed(holds->pages, HOLDS_PAGE_SECONDS + 1, now),
                           oldest_timed(holds->calls, STORE_HOLD_MINUTES + 2, now));
        MS_QUEUE_FOR_EACH(hold, &holds->pending, struct store_hold, node) {
            holds->reads = MIN(holds->reads, hold->revision);
        }
    }
    ms_status_set_hold(&store->options.own_status->hold, MIN(holds->reads, holds->watches));
}
