/*
 * Queues the watches that are behind (unsynced watches), and groups those that are about equally
 * far behind, so that they share a history reader.
 */
#include <assert.h>
#include <stdlib.h>
#include <sys/param.h>

#include "apid/watch/private.h"

/* A watch that is at most this far behind is nearly current. The first reader serves no others. */
#define NEAR_REVISIONS 16

/* A watch joins one that is at most this many times as far behind as itself, or as near. */
#define LAG_RATIO 8

/* Maximum number of watches of one reader, which bounds the work for one page. */
#define GROUP_MAX 16384

/*
 * Long replays that began within this time merge, because the clients of a failed member do not all
 * come back at once. The one that is ahead then waits, so an older replay is left alone.
 */
#define MERGE_MS 1000

/* After a replay from far behind has begun, the next one waits this long for more watches. */
#define GATHER_MS 10

void unsynced_init(struct watch_hub *hub)
{
    ms_queue_init(&hub->unsynced_near);
    ms_queue_init(&hub->unsynced_far);
    ms_queue_init(&hub->heavy_tenants);
    for (int i = 0; i < READERS; i++) {
        hub->readers[i].hub = hub;
        ms_queue_init(&hub->readers[i].watches);
        ms_queue_init(&hub->readers[i].to_serve);
    }
}

/* ---- waiting for a reader ---- */

/* Returns how far a revision is behind the hub, and at least 1. */
static uint64_t lag_at(const struct watch_hub *hub, uint64_t revision)
{
    return hub->next.revision > revision ? hub->next.revision - revision : 1;
}

static uint64_t lag_of(const struct watch *watch)
{
    return lag_at(watch->stream->hub, watch->from);
}

static bool are_similar(uint64_t lag, uint64_t other)
{
    return MAX(lag, other) / LAG_RATIO <= MIN(lag, other);
}

static void wait_for_reader(struct unsynced *unsynced)
{
    struct watch_hub *hub = unsynced->watch->stream->hub;
    struct watch_tenant *tenant = unsynced->watch->stream->tenant;

    if (stream_is_heavy(unsynced->watch->stream)) {
        if (!ms_queue_is_linked(&tenant->node)) {
            ms_queue_init(&tenant->waiting);
            ms_queue_append(&hub->heavy_tenants, &tenant->node);
        }
        ms_queue_append(&tenant->waiting, &unsynced->node);
        return;
    }
    ms_queue_append(lag_of(unsynced->watch) <= NEAR_REVISIONS ? &hub->unsynced_near
                                                              : &hub->unsynced_far,
                    &unsynced->node);
}

/* Queues a watch for a reader, or pauses it if its stream has too much unsent data. */
static void enqueue(struct unsynced *unsynced)
{
    struct watch_stream *stream = unsynced->watch->stream;

    if (stream_has_capacity(stream)) {
        wait_for_reader(unsynced);
    } else {
        ms_queue_append(&stream->parked, &unsynced->node);
    }
}

void unsynced_add(struct watch *watch, uint64_t from)
{
    struct unsynced *unsynced = calloc(1, sizeof(*unsynced));

    watch->from = from;
    if (unsynced == NULL) {
        stream_fail(watch->stream);
        return;
    }
    assert(!watch->is_unsynced && watch->open == NULL);
    unsynced->watch = watch;
    watch->unsynced = unsynced;
    watch->is_unsynced = true;
    watch->stream->unsynced_count++;
    watch->stream->hub->unsynced_count++;
    if (watch->stream->tenant != NULL) {
        watch->stream->tenant->unsynced_count++;
    }
    hold_on_unsynced(watch);
    enqueue(unsynced);
}

void watch_stream_drained(struct watch_stream *stream)
{
    struct unsynced *unsynced;

    if (stream->unsynced_count > 0) {
        stream->progressed_at = ms_clock_now();
    }
    while ((unsynced = MS_QUEUE_FIRST(&stream->parked, struct unsynced, node)) != NULL) {
        ms_queue_remove(&unsynced->node);
        if (unsynced->reader != NULL) {
            ms_queue_append(&unsynced->reader->to_serve, &unsynced->node);
        } else {
            wait_for_reader(unsynced);
        }
    }
}

/* ---- joining and leaving a reader ---- */

static void join(struct reader *reader, struct unsynced *unsynced)
{
    unsynced->reader = reader;
    unsynced->must_be_alone = false;
    ms_queue_append(&reader->watches, &unsynced->reader_node);
    if (reader->watch_count++ == 0 && reader->tenant != NULL) {
        reader->tenant->reader_count++;
    }
}

/* Returns the heavy tenant whose watches the reader may take next, or NULL. */
static struct watch_tenant *next_heavy(const struct reader *reader)
{
    const struct watch_hub *hub = reader->hub;

    if (reader < hub->readers + READERS - HEAVY_READERS) {
        return NULL;
    }
    MS_QUEUE_FOR_EACH(tenant, &hub->heavy_tenants, struct watch_tenant, node) {
        if (!ms_queue_is_empty(&tenant->waiting) && tenant->reader_count < HEAVY_READERS / 2 &&
            hub_has_share(hub, tenant)) {
            return tenant;
        }
    }
    return NULL;
}

/* Returns the queue that a reader takes watches from, and sets reader->tenant. */
static struct ms_queue *choose_queue(struct reader *reader)
{
    struct watch_hub *hub = reader->hub;

    reader->tenant = next_heavy(reader);
    if (reader->tenant != NULL) {
        ms_queue_remove(&reader->tenant->node);
        ms_queue_append(&hub->heavy_tenants, &reader->tenant->node);
        return &reader->tenant->waiting;
    }
    return ms_queue_is_empty(&hub->unsynced_near) ? &hub->unsynced_far : &hub->unsynced_near;
}

struct ms_instant groups_form_at(const struct reader *reader)
{
    const struct watch_hub *hub = reader->hub;
    const bool is_urgent = !ms_queue_is_empty(&hub->unsynced_near) || next_heavy(reader) != NULL;
    const bool has_far = reader != hub->readers && !ms_queue_is_empty(&hub->unsynced_far);

    if (reader->watch_count > 0 || !(is_urgent || has_far) || !hub_has_capacity(hub)) {
        return (struct ms_instant){.ns = UINT64_MAX};
    }
    return (struct ms_instant){.ns = is_urgent ? 0 : hub->gather_until.ns};
}

void groups_form(struct reader *reader, struct ms_instant now)
{
    struct watch_hub *hub = reader->hub;
    struct ms_queue *waiting = choose_queue(reader);
    struct ms_queue_node *node = ms_queue_first(waiting);
    const struct unsynced *first = MS_CONTAINER_OF(node, struct unsynced, node);
    const bool is_alone = first->must_be_alone;
    const unsigned batch_flag = first->watch->flags & WATCH_BATCH;
    const uint64_t lag = lag_of(first->watch);

    while (node != NULL && reader->watch_count < (is_alone ? 1 : GROUP_MAX)) {
        struct unsynced *unsynced = MS_CONTAINER_OF(node, struct unsynced, node);
        const struct watch *watch = unsynced->watch;

        node = ms_queue_next(waiting, node);
        if (unsynced != first &&
            (unsynced->must_be_alone || (watch->flags & WATCH_BATCH) != batch_flag ||
             !are_similar(lag_of(watch), lag))) {
            continue;
        }
        ms_queue_remove(&unsynced->node);
        if (reader->tenant == NULL && stream_is_heavy(watch->stream)) {
            wait_for_reader(unsynced);
        } else if (stream_has_capacity(watch->stream)) {
            watch->stream->has_replay_turn = true;
            join(reader, unsynced);
        } else {
            ms_queue_append(&watch->stream->parked, &unsynced->node);
        }
    }
    if (waiting == &hub->unsynced_far && !is_alone && reader->watch_count > 0) {
        hub->gather_until = ms_clock_add_ms(now, GATHER_MS);
    }
    reader->is_batch = batch_flag != 0;
    reader->has_filter = false;
    reader->history.request = (struct ms_events_request){.is_long = lag > NEAR_REVISIONS};
    reader->page = (struct ms_events_page){0};
    reader->merge_until.ns =
        is_alone || reader == hub->readers ? 0 : ms_clock_add_ms(now, MERGE_MS).ns;
    reader->wait_until = ms_clock_add_ms(now, READER_WAIT_MS);
}

/* Cancels a reader's read, and discards its events and its filter. */
static void clear_reader(struct reader *reader)
{
    if (reader->is_reading) {
        store_cancel(&reader->read_request.call);
        reader->is_reading = false;
    }
    if (reader->hub->large_reader == reader) {
        reader->hub->large_reader = NULL;
    }
    reader->sent_fragment = false;
    replayed_fini(&reader->replayed);
    ms_key_filter_fini(&reader->keys);
}

void groups_detach(struct unsynced *unsynced)
{
    struct reader *reader = unsynced->reader;
    const bool was_queued = ms_queue_is_linked(&unsynced->node);

    if (was_queued) {
        ms_queue_remove(&unsynced->node);
    }
    if (reader == NULL) {
        return;
    }
    reader->unserved_count -= was_queued;
    unsynced->reader = NULL;
    unsynced->watch->flags &= (uint8_t)~WATCH_BATCH;
    ms_queue_remove(&unsynced->reader_node);
    reader->has_filter = false;
    if (--reader->watch_count == 0) {
        if (reader->tenant != NULL) {
            reader->tenant->reader_count--;
        }
        clear_reader(reader);
    }
}

static bool may_merge(const struct reader *reader, struct ms_instant now)
{
    return reader->watch_count > 0 && reader->page.more && !reader->sent_fragment &&
           now.ns < reader->merge_until.ns;
}

void groups_merge(struct reader *reader, struct ms_instant now)
{
    struct watch_hub *hub = reader->hub;

    for (struct reader *other = hub->readers; other < hub->readers + READERS; other++) {
        if (other == reader || !may_merge(reader, now) || !may_merge(other, now) ||
            other->is_batch != reader->is_batch || other->tenant != reader->tenant ||
            other->watch_count + reader->watch_count > GROUP_MAX ||
            !are_similar(lag_at(hub, other->page.next.revision),
                         lag_at(hub, reader->page.next.revision))) {
            continue;
        }
        while (other->watch_count > 0) {
            struct unsynced *unsynced =
                MS_QUEUE_FIRST(&other->watches, struct unsynced, reader_node);

            groups_detach(unsynced);
            join(reader, unsynced);
        }
        /* The events so far lack the keys of the new watches, so begin again at the oldest need. */
        clear_reader(reader);
        reader->has_filter = false;
        reader->history.request.from = (struct ms_history_pos){0};
        reader->merge_until.ns = MIN(reader->merge_until.ns, other->merge_until.ns);
    }
}

void groups_requeue(struct unsynced *unsynced)
{
    groups_detach(unsynced);
    enqueue(unsynced);
}

void unsynced_remove(struct watch *watch)
{
    struct watch_tenant *tenant = watch->stream->tenant;

    groups_detach(watch->unsynced);
    if (tenant != NULL && --tenant->unsynced_count == 0) {
        tenant->replayed_bytes = 0;
        if (ms_queue_is_linked(&tenant->node)) {
            ms_queue_remove(&tenant->node);
        }
    }
    free(watch->unsynced);
    watch->stream->unsynced_count--;
    watch->stream->hub->unsynced_count--;
    watch->is_unsynced = false;
    watch->open = NULL;
}

void groups_for_each(struct reader *reader, void (*visit)(struct unsynced *unsynced))
{
    for (struct ms_queue_node *node = ms_queue_first(&reader->watches); node != NULL;) {
        struct unsynced *unsynced = MS_CONTAINER_OF(node, struct unsynced, reader_node);

        node = ms_queue_next(&reader->watches, node);
        visit(unsynced);
    }
}
