/*
 * Reads each new event from the store once, and dispatches it to the synced (up-to-date) watches
 * that match its key.
 */
#include <assert.h>
#include <limits.h>
#include <stdlib.h>
#include <sys/param.h>

#include "apid/watch/private.h"

/* Delay before retrying a failed read of new events. */
#define RETRY_MS 10

/* Maximum number of pages of new events read per event loop iteration. */
#define PAGES_PER_ITERATION 4

/*
 * Limit on the bytes of events that are sent in one event loop iteration. Each watch gets its own
 * copy of an event, so one large event can produce hundreds of megabytes of output. Sending
 * it all in one iteration could make the supervisor consider apid hung.
 */
#define SEND_BYTES_PER_ITERATION ((size_t)8 << 20)

/* Adding this many watches to a key filter costs less than reading one page. */
#define FILTER_WATCHES_PER_PAGE 256

/* ---- matching ---- */

static bool has_key(const struct watch *watch, const struct ms_kv *kv)
{
    return ms_key_compare(watch->data, watch->key_bytes, kv->key, kv->key_bytes) == 0;
}

/*
 * Searches the hash chain that starts at `node` for a watch on exactly this key. Returns the first
 * match, or NULL.
 */
static struct watch *next_of_key(struct ms_hash_node *node, const struct ms_kv *kv)
{
    for (; node != NULL; node = node->next) {
        struct watch *watch = MS_CONTAINER_OF(node, struct watch, by_key);

        if (has_key(watch, kv)) {
            return watch;
        }
    }
    return NULL;
}

static struct watch *first_of_key(const struct watch_hub *hub, const struct ms_kv *kv)
{
    const struct ms_hash_table *table = &hub->by_key;

    if (table->count == 0) {
        return NULL; /* The table is empty, so avoid the cost of hashing the key. */
    }
    return next_of_key(ms_hash_table_find(table, ms_hash_table_hash(table, kv->key, kv->key_bytes)),
                       kv);
}

static bool stop_at_range(void *ctx, struct interval_tree_node *node)
{
    (void)ctx;
    (void)node;
    return false;
}

static bool is_wanted(void *ctx, const uint8_t *key, size_t key_bytes)
{
    const struct watch_hub *hub = ctx;
    const struct ms_kv kv = {.key = key, .key_bytes = key_bytes};

    return first_of_key(hub, &kv) != NULL ||
           !interval_tree_find(&hub->ranges, key, key_bytes, stop_at_range, NULL);
}

/* ---- dispatching ---- */

/* State for dispatching one event to all matching watches. */
struct dispatch {
    struct watch_hub *hub;
    const struct ms_event *event;
    struct watch_event *copy; /* Shared copy of the event, created for the first matching watch. */
};

/*
 * Marks a watch as unsynced (lagging). The watch then reads its events from history, starting at
 * `revision`.
 */
static void mark_unsynced(struct watch *watch, uint64_t revision)
{
    if (watch->open != NULL) {
        message_destroy(watch->open);
        watch->open = NULL;
    }
    /* The next filter leaves this watch out. */
    watch->stream->hub->backlog_pages = 0;
    watch->stream->hub->has_filter = false;
    unsynced_add(watch, revision);
}

/*
 * Adds the event to the watch's outgoing message for the current revision. Returns false if out of
 * memory.
 */
static bool add_event(struct dispatch *dispatch, struct watch *watch)
{
    const uint64_t revision = dispatch->event->kv.mod_revision;

    if (dispatch->copy == NULL) {
        dispatch->copy = event_create(dispatch->event);
    }
    if (dispatch->copy != NULL && watch->open == NULL) {
        watch->open = message_create(watch, MESSAGE_EVENTS, revision);
        if (watch->open != NULL) {
            watch->open->watch = watch;
            ms_queue_append(&dispatch->hub->open, &watch->open->node);
            ms_queue_append(&watch->stream->messages, &watch->open->stream_node);
        }
    }
    return dispatch->copy != NULL && watch->open != NULL &&
           message_add(watch->open, dispatch->copy) == MS_OK;
}

static bool can_queue_event(const struct watch *watch, const struct ms_event *event)
{
    const size_t held_bytes = stream_bytes(watch->stream);

    if (watch->open == NULL ? held_bytes >= STREAM_BYTES_MAX
                            : watch->open->bytes > MESSAGE_BYTES_MAX) {
        return false;
    }
    return hub_has_share(watch->stream->hub, watch->stream->tenant) &&
           (held_bytes + event_bytes(event) <= STREAM_BYTES_GUARANTEED ||
            hub_has_capacity(watch->stream->hub));
}

static void dispatch_to_watch(struct dispatch *dispatch, struct watch *watch)
{
    const uint64_t revision = dispatch->event->kv.mod_revision;

    if (watch->is_unsynced || revision < watch->from || watch_ignores(watch, dispatch->event)) {
        return;
    }
    /*
     * Make the watch read this event from history in two cases: the event cannot be queued, or it
     * lacks the previous value that the watch requested. If that previous value has been compacted,
     * the watch learns this from the history read.
     */
    if (watch_lacks_prev(watch, dispatch->event) || !can_queue_event(watch, dispatch->event)) {
        mark_unsynced(watch, revision);
    } else if (!add_event(dispatch, watch)) {
        stream_fail(watch->stream);
    } else {
        watch->had_events = true;
    }
}

static bool dispatch_to_range(void *ctx, struct interval_tree_node *node)
{
    dispatch_to_watch(ctx, MS_CONTAINER_OF(node, struct watch_interval, node)->watch);
    return true;
}

/*
 * Finishes the watch messages that are being built for the current revision, and marks them as
 * ready to send. Called once all events of that revision have been dispatched.
 */
static void close_revision(struct watch_hub *hub)
{
    struct ms_queue_node *node;

    while ((node = ms_queue_first(&hub->open)) != NULL) {
        struct message *message = MS_CONTAINER_OF(node, struct message, node);

        message->watch->open = NULL;
        message_ready(message);
    }
}

static int dispatch_event(void *ctx, const struct ms_event *event)
{
    struct watch_hub *hub = ctx;
    struct dispatch dispatch = {.hub = hub, .event = event};
    struct watch *watch;

    if (event->kv.mod_revision != hub->open_revision) {
        close_revision(hub);
        hub->open_revision = event->kv.mod_revision;
    }
    for (watch = first_of_key(hub, &event->kv); watch != NULL;
         watch = next_of_key(watch->by_key.next, &event->kv)) {
        dispatch_to_watch(&dispatch, watch);
    }
    (void)interval_tree_find(&hub->ranges, event->kv.key, event->kv.key_bytes, dispatch_to_range,
                             &dispatch);
    event_release(dispatch.copy);
    return MS_OK;
}

/* ---- reading new events ---- */

/*
 * Makes every watch catch up from history. Called when compaction has removed the next revision to
 * dispatch. Each watch finds out from its own history read whether it has missed events.
 */
static void mark_all_unsynced(struct watch_hub *hub)
{
    for (int i = 0; i < WATCH_INTERVAL_COUNT; i++) {
        MS_QUEUE_FOR_EACH(stream, &hub->streams[i], struct watch_stream, node) {
            MS_QUEUE_FOR_EACH(watch, &stream->watches, struct watch, node) {
                if (!watch->is_unsynced) {
                    mark_unsynced(watch, watch->from > hub->next.revision ? watch->from
                                                                          : hub->next.revision);
                }
            }
        }
    }
}

static void notify_waiting(struct watch_hub *hub)
{
    struct ms_queue_node *node;

    while (hub->is_ready && (node = ms_queue_first(&hub->waiting)) != NULL) {
        struct watch_stream *stream = MS_CONTAINER_OF(node, struct watch_stream, waiting);

        ms_queue_remove(node);
        stream->calls->on_ready(stream->ctx);
    }
}

static void on_page(void *ctx, const struct store_result *result)
{
    struct watch_hub *hub = ctx;
    const struct ms_events_page *page = result->events;

    hub->is_reading = false;
    hub->repeats_for_prev = false;
    if (result->status != STORE_OK) {
        hub->retry_at = ms_clock_add_ms(ms_clock_now(), RETRY_MS);
        return;
    }
    hub->applied = page->more ? 0 : page->applied;
    hub->backlog_pages = page->more ? hub->backlog_pages + 1 : 0;
    hub->oldest = page->compact_revision;
    if (!hub->is_ready || result->code != MS_RESULT_OK) {
        if (hub->is_ready) {
            mark_all_unsynced(hub);
        }
        hub->next = (struct ms_history_pos){.revision = page->revision + 1};
        hub->is_ready = true;
        return;
    }
    /*
     * If all events of a revision have now been dispatched, queue the messages that hold those
     * events for sending. The messages must be queued before any progress notification for that
     * revision.
     */
    if (page->next.revision > hub->open_revision) {
        close_revision(hub);
    }
    if (!page->more) {
        hub->commit_at.ns = ms_status_get(&hub->options.status_page->storaged.commit_started_ns);
    }
    /*
     * Never move backward in the event history. A store that is being rebuilt can report an earlier
     * position than the one already reached.
     */
    if (ms_history_precedes(hub->next, page->next)) {
        hub->next = page->next;
    }
}

static int build_filter(struct watch_hub *hub)
{
    struct ms_key_span *spans = calloc(hub->watch_count + 1, sizeof(*spans));
    size_t count = 0;
    int rc;

    if (spans == NULL) {
        return MS_ENOMEM;
    }
    for (int i = 0; i < WATCH_INTERVAL_COUNT; i++) {
        MS_QUEUE_FOR_EACH(stream, &hub->streams[i], struct watch_stream, node) {
            MS_QUEUE_FOR_EACH(watch, &stream->watches, struct watch, node) {
                if (!watch->is_unsynced) {
                    spans[count++] = watch_span(watch);
                }
            }
        }
    }
    rc = ms_key_filter_build(&hub->keys, spans, count);
    free(spans);
    return rc;
}

/*
 * Returns the keys of the synced watches, or NULL to read all keys. A read that waits for a write
 * has no filter, because new watches would outdate it. In a backlog, such as a large delete, a
 * filter is built once the pages so far have cost as much as building it.
 */
static const struct ms_key_filter *choose_filter(struct watch_hub *hub)
{
    if (hub->backlog_pages <= (hub->watch_count + hub->stream_count) / FILTER_WATCHES_PER_PAGE) {
        hub->has_filter = false;
    } else if (!hub->has_filter) {
        hub->has_filter = build_filter(hub) == MS_OK;
    }
    return hub->has_filter ? &hub->keys : NULL;
}

/*
 * Starts reading the next page of new events. If the starting position in history is not known yet,
 * the read fetches only the current revision.
 */
static void read_next_page(struct watch_hub *hub)
{
    const struct ms_history_pos end_of_history = {.revision = UINT64_MAX};

    hub->is_reading = true;
    hub->history = (struct store_history){
        .request = {.keys = choose_filter(hub),
                    .from = hub->is_ready ? hub->next : end_of_history,
                    .prev_kv = hub->prev_count > 0 || hub->repeats_for_prev,
                    .filter = is_wanted},
        .index = hub->applied + 1,
        .emit = dispatch_event,
    };
    hub->read_request = (struct store_read_request){
        .call = {.done = on_page, .ctx = hub, .deadline = {.ns = UINT64_MAX}},
        .history = &hub->history};
    store_read(hub->options.store, &hub->read_request);
}

/* ---- event loop ---- */

bool watch_is_ready(const struct watch_hub *hub)
{
    return hub->is_ready;
}

void watch_wait(struct watch_stream *stream)
{
    if (!ms_queue_is_linked(&stream->waiting)) {
        ms_queue_append(&stream->hub->waiting, &stream->waiting);
    }
}

/* A stream changes its tenant only while it has nothing that counts for one. */
static void set_tenant(struct watch_stream *stream, const struct ms_tenant *tenant)
{
    if (tenant != NULL && ms_queue_is_empty(&stream->watches) && stream->queued_bytes == 0) {
        stream->tenant = &stream->hub->tenants[tenant->settings.id];
        stream->tenant->id = tenant->settings.id;
    }
}

/* Without a jump, the changes at first_revision were made before the tenant existed. */
static uint64_t first_own_change(const struct ms_tenant *tenant)
{
    return MAX(tenant->settings.first_revision, tenant->settings.jumped_from + 1);
}

/* Ends a new watch as compacted. The earlier changes are not its tenant's, or are elsewhere. */
static int cancel_early(struct watch *watch, uint64_t first_revision)
{
    struct message *message = message_create(watch, MESSAGE_COMPACTED, first_revision);

    watches_destroy(watch);
    if (message == NULL) {
        return MS_EFULL;
    }
    message_ready(message);
    return MS_OK;
}

int watch_add(struct watch_stream *stream, const struct watch_request *request, int64_t *id)
{
    const struct ms_key_range *range = &request->range;
    struct watch_hub *hub = stream->hub;
    const struct ms_tenant *tenant = store_tenant(hub->options.store, stream->user);
    struct store_result denial;
    struct watch *watch;

    assert(hub->is_ready && request->from > 0);
    if (range->key_bytes > MS_KEY_BYTES_MAX || range->end_bytes > MS_RANGE_END_BYTES_MAX ||
        (!ms_key_range_is_single(range) && !ms_key_range_is_open(range) &&
         ms_key_compare(range->key, range->key_bytes, range->end, range->end_bytes) >= 0)) {
        return MS_EINVAL;
    }
    if (request->id == WATCH_ALL ||
        (request->id != 0 && watches_find(stream, request->id) != NULL)) {
        return MS_EEXIST;
    }
    set_tenant(stream, tenant);
    watch = watches_create(stream, request);
    if (watch == NULL) {
        return MS_EFULL;
    }
    *id = watch->id;
    if (tenant != NULL && request->from < first_own_change(tenant)) {
        return cancel_early(watch, first_own_change(tenant));
    }
    if ((watch->flags & WATCH_PREV_KV) != 0 && hub->is_reading && !hub->history.request.prev_kv) {
        hub_cancel_read(hub);
        hub->repeats_for_prev = true;
    }
    if (hub_has_passed(hub, request->from)) {
        unsynced_add(watch, request->from);
    } else {
        watch->flags &= (uint8_t)~WATCH_BATCH;
        hub_drop_filter(hub);
    }
    if (store_requires_credentials(hub->options.store) &&
        !store_authorize_range(hub->options.store, stream->user, range, &denial)) {
        hub->must_authorize = true;
    }
    watch->from = request->from;
    return MS_OK;
}

uint64_t watch_oldest_revision(const struct watch_hub *hub)
{
    return hub->oldest;
}

static bool is_needed(const struct watch_hub *hub)
{
    return hub->stream_count > 0;
}

/*
 * Stops reading events from the store. Called when no watch streams remain, so that writes to the
 * store no longer wake apid.
 */
static void go_idle(struct watch_hub *hub)
{
    hub_cancel_read(hub);
    messages_free_spare(hub);
    hub->is_ready = false;
    hub->applied = 0;
    hub->backlog_pages = 0;
}

void watch_pump(struct watch_hub *hub, struct ms_instant now)
{
    if (!is_needed(hub)) {
        if (hub->is_ready || hub->is_reading) {
            go_idle(hub);
            hold_update(hub, now);
        }
        return;
    }
    for (int i = 0; i < PAGES_PER_ITERATION && !hub->is_reading && hub->retry_at.ns <= now.ns;
         i++) {
        read_next_page(hub);
    }
    unsynced_pump(hub, now);
    notify_waiting(hub);
    streams_pump(hub, now);
    hold_update(hub, now);
}

void watch_send(struct watch_hub *hub)
{
    const bool has_new_events = hub->commit_at.ns != 0 && !ms_queue_is_empty(&hub->ready);
    size_t sent_bytes = 0;

    streams_authorize(hub);
    while (sent_bytes < SEND_BYTES_PER_ITERATION && messages_send_next(hub, &sent_bytes)) {
    }
    if (has_new_events) {
        ms_metrics_observe(hub->options.metrics, MS_HISTOGRAM_WATCH_DELAY,
                           ms_clock_elapsed_ns(hub->commit_at, ms_clock_now()));
    }
    hub->commit_at.ns = 0;
    streams_end(hub);
    ms_status_set(&hub->options.own_status->watches, hub->watch_count);
    ms_metrics_set(hub->options.metrics, MS_METRIC_WATCH_STREAMS, hub->stream_count);
    ms_metrics_set(hub->options.metrics, MS_METRIC_WATCHES_UNSYNCED, hub->unsynced_count);
}

int watch_next_due_ms(const struct watch_hub *hub, struct ms_instant now)
{
    struct ms_instant due = {.ns = UINT64_MAX};
    uint64_t left_ms;

    if (!is_needed(hub)) {
        return -1;
    }
    (void)streams_next_due(hub, &due);
    due.ns = MIN(due.ns, unsynced_next_due(hub).ns);
    if (!hub->is_reading && hub->retry_at.ns < due.ns) {
        due = hub->retry_at;
    }
    if (hub->unsynced_hold != UINT64_MAX && hub->hold_scan_at.ns < due.ns) {
        due = hub->hold_scan_at;
    }
    if (due.ns <= now.ns || !ms_queue_is_empty(&hub->ready) ||
        (hub->is_ready && !ms_queue_is_empty(&hub->waiting))) {
        return 0;
    }
    /* Round up, so that the timer never fires early. */
    left_ms = ms_clock_elapsed_ms(now, due) + 1;
    return left_ms < INT_MAX ? (int)left_ms : INT_MAX;
}

void watch_drain(struct watch_hub *hub)
{
    hub->is_draining = true;
}

/* ---- creation and destruction ---- */

int watch_create(const struct watch_options *options, struct watch_hub **out, struct ms_err *err)
{
    struct watch_hub *hub = calloc(1, sizeof(*hub));

    if (hub == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "cannot allocate memory for the registry of watches");
    }
    hub->options = *options;
    hub->unsynced_hold = UINT64_MAX;
    ms_queue_init(&hub->open);
    ms_queue_init(&hub->ready);
    ms_queue_init(&hub->waiting);
    watches_init(hub);
    streams_init(hub);
    unsynced_init(hub);
    *out = hub;
    return MS_OK;
}

void watch_destroy(struct watch_hub *hub)
{
    if (hub == NULL) {
        return;
    }
    messages_free_spare(hub);
    ms_key_filter_fini(&hub->keys);
    ms_hash_table_fini(&hub->by_key);
    ms_hash_table_fini(&hub->by_id);
    free(hub);
}
