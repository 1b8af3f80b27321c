/*
 * Replays history to the watches that are behind (unsynced watches).
 *
 * A history reader takes all waiting watches that are about equally far behind, and reads each page
 * once for all of them. It reads the next page when they all have their events, but goes on without
 * those whose clients keep it waiting. Once a watch has caught up, it is synced and gets new events
 * directly from the hub.
 *
 * To limit memory, only one reader at a time is allowed to hold many events. All readers together
 * thus use little more than options.catch_up_bytes_max.
 */
#include <stdlib.h>
#include <sys/param.h>

#include "apid/watch/private.h"

/* Maximum number of pages that one reader reads per event loop iteration. */
#define PAGES_PER_ITERATION 2

/* Delay before retrying a failed read. */
#define RETRY_MS 10

/*
 * For watches with the WATCH_BATCH flag, pages of history are combined into one message until one
 * of these limits is reached. The first is per watch, and the second for all of them.
 */
#define BATCH_EVENTS 1000
#define BATCH_BYTES  ((size_t)16 << 20)

#define MIB_BITS 20

/* ---- passing events to a watch ---- */

/* Ends the watch's stream. The client must reconnect. */
static void fail(struct unsynced *unsynced)
{
    stream_fail(unsynced->watch->stream);
    groups_detach(unsynced);
}

static void count_replayed(const struct watch *watch, size_t bytes)
{
    struct watch_hub *hub = watch->stream->hub;
    const uint64_t before = hub->replayed_bytes >> MIB_BITS;

    hub->replayed_bytes += bytes;
    if (hub->replayed_bytes >> MIB_BITS > before && hub->options.on_replay != NULL) {
        hub->options.on_replay(hub->options.ctx, watch->stream,
                               ms_bytes_of(watch->data, watch->key_bytes),
                               (hub->replayed_bytes >> MIB_BITS) - before);
    }
}

static void cancel_compacted(struct unsynced *unsynced, uint64_t compact_revision)
{
    struct watch *watch = unsynced->watch;
    struct message *message = message_create(watch, MESSAGE_COMPACTED, compact_revision);

    if (message == NULL) {
        fail(unsynced);
        return;
    }
    unsynced_remove(watch);
    watches_destroy(watch);
    message_ready(message);
}

/*
 * Compaction keeps the events at the compact revision, but removes their previous values. Returns
 * true if the watch needs one of those values.
 */
static bool needs_compacted_prev(const struct watch *watch, const struct message *message,
                                 uint64_t compact_revision)
{
    for (size_t i = 0;
         i < message->count && message->events[i]->event.kv.mod_revision <= compact_revision; i++) {
        if (watch_lacks_prev(watch, &message->events[i]->event)) {
            return true;
        }
    }
    return false;
}

/* Returns a message with the watch's events in `slice`, or NULL if it has left its reader. */
static struct message *select_events(struct unsynced *unsynced, struct replayed_slice slice)
{
    struct reader *reader = unsynced->reader;
    const struct watch *watch = unsynced->watch;
    struct message *message = message_create(watch, MESSAGE_EVENTS, reader->page.revision);

    if (message == NULL || replayed_select(&reader->replayed, slice, watch, message) != MS_OK) {
        fail(unsynced);
    } else if (needs_compacted_prev(watch, message, reader->page.compact_revision)) {
        cancel_compacted(unsynced, reader->page.compact_revision + 1);
    } else {
        return message;
    }
    if (message != NULL) {
        message_destroy(message);
    }
    return NULL;
}

static void queue_events(struct watch *watch, struct message *message)
{
    if (message->count == 0) {
        message_destroy(message);
        return;
    }
    count_replayed(watch, message->bytes);
    if (watch->stream->tenant != NULL) {
        watch->stream->tenant->replayed_bytes += message->bytes;
    }
    message_ready(message);
    watch->had_events = true;
    watch->stream->has_replay_turn = false;
}

/* Returns true if the watch's tenant must not keep this reader, or not share it with others. */
static bool must_leave(const struct reader *reader, const struct watch_stream *stream)
{
    return reader->tenant != NULL ? !hub_has_share(reader->hub, reader->tenant)
                                  : stream_is_heavy(stream);
}

/* Gives a watch its events of the complete revisions, unless it has to wait for its client. */
static void serve(struct unsynced *unsynced)
{
    struct reader *reader = unsynced->reader;
    const struct ms_events_page *page = &reader->page;
    struct watch *watch = unsynced->watch;
    struct watch_stream *stream = watch->stream;
    struct watch_hub *hub = reader->hub;
    const struct replayed_slice slice = watch->from < page->next.revision
                                            ? replayed_find(&reader->replayed, watch)
                                            : (struct replayed_slice){0};

    if (slice.begin < slice.end) {
        struct message *message;

        if (!reader->sent_fragment && must_leave(reader, stream)) {
            groups_requeue(unsynced);
            return;
        }
        if (!reader->sent_fragment && !stream->has_replay_turn && !stream_has_capacity(stream)) {
            ms_queue_append(&stream->parked, &unsynced->node);
            reader->unserved_count++;
            return;
        }
        message = select_events(unsynced, slice);
        if (message == NULL) {
            return;
        }
        queue_events(watch, message);
        reader->sent_fragment = false;
    }
    watch->from = MAX(watch->from, page->next.revision);
    if (page->more) {
        return;
    }
    if (hub_has_passed(hub, page->next.revision)) {
        return;
    }
    unsynced_remove(watch);
    hub_drop_filter(hub);
}

/* The last fragment cannot wait for capacity, because other messages may be waiting for it. */
static bool can_serve(const struct reader *reader)
{
    return !ms_queue_is_empty(&reader->to_serve) &&
           (reader->sent_fragment || hub_has_capacity(reader->hub));
}

static bool is_large(const struct reader *reader)
{
    return reader->sent_fragment || reader->replayed.bytes > MESSAGE_BYTES_MAX;
}

static void serve_watches(struct reader *reader)
{
    while (can_serve(reader)) {
        struct unsynced *unsynced = MS_QUEUE_FIRST(&reader->to_serve, struct unsynced, node);

        ms_queue_remove(&unsynced->node);
        reader->unserved_count--;
        serve(unsynced);
    }
    if (reader->unserved_count == 0 && reader->replayed.offered > 0) {
        replayed_drop_offered(&reader->replayed, NULL);
        reader->is_batch = false;
    }
    if (reader->hub->large_reader == reader && !is_large(reader)) {
        reader->hub->large_reader = NULL;
    }
}

/* ---- revisions that are too large to hold ---- */

/*
 * Queues a partial message (a fragment) with the events that have been read so far, except the last
 * one. That event is kept for the next message, so that the revision's last message is never empty.
 */
static void queue_fragment(struct unsynced *unsynced)
{
    struct reader *reader = unsynced->reader;
    struct message *part =
        select_events(unsynced, replayed_find(&reader->replayed, unsynced->watch));

    if (part == NULL) {
        return;
    }
    replayed_drop_offered(&reader->replayed,
                          part->count > 0 ? part->events[part->count - 1] : NULL);
    message_truncate(part, part->count > 0 ? part->count - 1 : 0);
    part->flags |= WATCH_FRAGMENTS;
    part->is_fragment = true;
    reader->sent_fragment |= part->count > 0;
    queue_events(unsynced->watch, part);
}

/* Fragments of two watches must not alternate on a stream, so such a watch needs its own reader. */
static void leave_if_affected(struct unsynced *unsynced)
{
    const struct reader *reader = unsynced->reader;
    const struct replayed_slice slice = replayed_find(&reader->replayed, unsynced->watch);

    if (slice.begin < slice.end && unsynced->watch->from <= reader->page.next.revision) {
        unsynced->must_be_alone = true;
        groups_requeue(unsynced);
    }
}

/* ---- reading ---- */

static int collect_event(void *ctx, const struct ms_event *event)
{
    return replayed_add(&((struct reader *)ctx)->replayed, event);
}

static void on_read_failed(struct reader *reader)
{
    reader->hub->retry_at = ms_clock_add_ms(ms_clock_now(), RETRY_MS);
    /* Reading a revision again after part of it was sent would send duplicate events. */
    groups_for_each(reader, reader->sent_fragment ? fail : groups_requeue);
}

static void on_compacted(struct unsynced *unsynced)
{
    const uint64_t compact_revision = unsynced->reader->page.compact_revision;

    if (unsynced->watch->from < compact_revision) {
        cancel_compacted(unsynced, compact_revision);
    } else {
        groups_requeue(unsynced);
    }
}

static void offer_page(struct unsynced *unsynced)
{
    ms_queue_append(&unsynced->reader->to_serve, &unsynced->node);
    unsynced->reader->unserved_count++;
}

static void on_events_read(struct reader *reader)
{
    const size_t bytes_max = reader->hub->options.catch_up_bytes_max;
    const struct ms_events_page *page = &reader->page;
    struct replayed *replayed = &reader->replayed;
    const bool is_too_large = replayed->count > 1 && replayed->bytes > bytes_max &&
                              replayed->events[0]->event.kv.mod_revision == page->next.revision;

    if (page->more && reader->is_batch && replayed->count < BATCH_EVENTS * reader->watch_count &&
        replayed->bytes < MIN(BATCH_BYTES, bytes_max)) {
        return;
    }
    if (replayed_offer(replayed, is_too_large ? UINT64_MAX : page->next.revision) != MS_OK) {
        on_read_failed(reader);
    } else if (!is_too_large) {
        groups_for_each(reader, offer_page);
        serve_watches(reader);
    } else if (reader->watch_count == 1) {
        groups_for_each(reader, queue_fragment);
    } else {
        groups_for_each(reader, leave_if_affected);
        replayed_drop_offered(replayed, NULL);
    }
}

static void on_page(void *ctx, const struct store_result *result)
{
    struct reader *reader = ctx;

    reader->is_reading = false;
    if (result->status != STORE_OK) {
        on_read_failed(reader);
        return;
    }
    reader->page = *result->events;
    if (result->code != MS_RESULT_OK) {
        groups_for_each(reader, on_compacted);
        return;
    }
    reader->history.request.from = reader->page.next;
    /* The last page must be read in order with the hub's, or the hub would always be ahead of it.
     */
    reader->history.request.is_long = reader->page.more;
    if (reader->page.more) {
        count_replayed(MS_QUEUE_FIRST(&reader->watches, struct unsynced, reader_node)->watch,
                       MS_EVENTS_PAGE_BYTES);
    }
    on_events_read(reader);
}

/* Limits the next reads to the keys and the revisions that the reader's watches need. */
static int update_filter(struct reader *reader)
{
    struct ms_key_span *spans = calloc(reader->watch_count, sizeof(*spans));
    struct ms_events_request *request = &reader->history.request;
    uint64_t from = UINT64_MAX;
    size_t count = 0;
    int rc;

    if (spans == NULL) {
        return MS_ENOMEM;
    }
    MS_QUEUE_FOR_EACH(unsynced, &reader->watches, const struct unsynced, reader_node) {
        spans[count++] = watch_span(unsynced->watch);
        from = MIN(from, unsynced->watch->from);
    }
    if (from > request->from.revision) {
        request->from = (struct ms_history_pos){.revision = from};
    }
    request->keys = &reader->keys;
    rc = ms_key_filter_build(&reader->keys, spans, count);
    reader->has_filter = rc == MS_OK;
    free(spans);
    return rc;
}

/*
 * Returns true if a reader is allowed to read another page. One that holds many events waits if
 * another reader does too, or if there is too much unsent output.
 *
 * Messages queued for the reader's own stream do not count as unsent output here. They might be
 * waiting for this reader's last fragment, so counting them could cause a deadlock.
 */
static bool may_continue(const struct reader *reader)
{
    const struct watch_hub *hub = reader->hub;
    const struct unsynced *first = MS_QUEUE_FIRST(&reader->watches, struct unsynced, reader_node);

    return first != NULL && !reader->is_reading && reader->unserved_count == 0 &&
           (!is_large(reader) ||
            ((hub->large_reader == NULL || hub->large_reader == reader) &&
             hub->options.has_capacity(hub->options.ctx,
                                       hub->queued_bytes - first->watch->stream->queued_bytes)));
}

static void read_next_page(struct reader *reader)
{
    if (!reader->has_filter && update_filter(reader) != MS_OK) {
        on_read_failed(reader);
        return;
    }
    if (is_large(reader)) {
        reader->hub->large_reader = reader;
    }
    reader->is_reading = true;
    reader->history.emit = collect_event;
    reader->read_request = (struct store_read_request){
        .call = {.done = on_page, .ctx = reader, .deadline = {.ns = UINT64_MAX}},
        .history = &reader->history};
    store_read(reader->hub->options.store, &reader->read_request);
}

/* ---- event loop ---- */

static bool waits_for_clients(const struct reader *reader)
{
    return reader->unserved_count > 0 && ms_queue_is_empty(&reader->to_serve);
}

/* The watch stays paused, and gets another reader once its client has read. */
static void leave_if_parked(struct unsynced *unsynced)
{
    if (ms_queue_is_linked(&unsynced->node)) {
        groups_requeue(unsynced);
    }
}

static void pump_reader(struct reader *reader, struct ms_instant now)
{
    struct watch_hub *hub = reader->hub;

    if (waits_for_clients(reader) && now.ns >= reader->wait_until.ns) {
        reader->wait_until = ms_clock_add_ms(now, READER_WAIT_MS);
        groups_for_each(reader, leave_if_parked);
    }
    serve_watches(reader);
    for (int i = 0; i < PAGES_PER_ITERATION && hub->retry_at.ns <= now.ns; i++) {
        while (groups_form_at(reader).ns <= now.ns) {
            groups_form(reader, now);
        }
        if (may_continue(reader)) {
            groups_merge(reader, now);
            read_next_page(reader);
        }
    }
}

void unsynced_pump(struct watch_hub *hub, struct ms_instant now)
{
    for (int i = 0; i < READERS && hub->unsynced_count > 0; i++) {
        pump_reader(&hub->readers[i], now);
    }
}

struct ms_instant unsynced_next_due(const struct watch_hub *hub)
{
    struct ms_instant due = {.ns = UINT64_MAX};

    for (int i = 0; i < READERS && hub->unsynced_count > 0; i++) {
        const struct reader *reader = &hub->readers[i];

        if (can_serve(reader) || may_continue(reader)) {
            due.ns = MIN(due.ns, hub->retry_at.ns);
        } else if (waits_for_clients(reader)) {
            due.ns = MIN(due.ns, reader->wait_until.ns);
        } else {
            due.ns = MIN(due.ns, MAX(groups_form_at(reader).ns, hub->retry_at.ns));
        }
    }
    return due;
}
