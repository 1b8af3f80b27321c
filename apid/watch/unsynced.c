/*
 * Replays history, one page at a time, to the watches that are behind (unsynced watches).
 *
 * A fixed number of history readers is shared by all unsynced watches. A reader works on one watch
 * until it has queued a complete revision for sending, and then takes the next watch. A watch is
 * paused while its stream has too much unsent data. Once a watch has caught up, it is synced and
 * gets new events directly from the hub.
 *
 * To limit memory, only one reader at a time is allowed to build a large message. All readers
 * together thus use little more than options.catch_up_bytes_max.
 */
#include <assert.h>
#include <stdlib.h>
#include <sys/param.h>

#include "apid/watch/private.h"

/* Maximum number of history pages read per event loop iteration. */
#define PAGES_PER_ITERATION 16

/* Delay before retrying a failed read. */
#define RETRY_MS 10

/*
 * For a watch with the WATCH_BATCH flag, pages of history are combined into one message until one
 * of these limits is reached.
 */
#define BATCH_EVENTS 1000
#define BATCH_BYTES  ((size_t)16 << 20)

void unsynced_init(struct watch_hub *hub)
{
    ms_queue_init(&hub->unsynced);
    for (int i = 0; i < READERS; i++) {
        hub->readers[i].hub = hub;
    }
}

/*
 * Adds an unsynced watch to the queue for a history reader. If the watch's stream has too much
 * unsent data, pauses the watch instead.
 */
static void enqueue(struct unsynced *unsynced)
{
    struct watch_stream *stream = unsynced->watch->stream;

    ms_queue_append(stream_has_capacity(stream) ? &stream->hub->unsynced : &stream->parked,
                    &unsynced->node);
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
    hold_on_unsynced(watch);
    enqueue(unsynced);
}

/* Detaches a reader from its watch, canceling any read and discarding unsent events. */
static void release_reader(struct reader *reader)
{
    if (reader->is_reading) {
        store_cancel(&reader->read_request.call);
        reader->is_reading = false;
    }
    if (reader->message != NULL) {
        message_destroy(reader->message);
        reader->message = NULL;
    }
    if (reader->hub->large_reader == reader) {
        reader->hub->large_reader = NULL;
    }
    reader->unsynced->watch->flags &= (uint8_t)~WATCH_BATCH;
    reader->unsynced->reader = NULL;
    reader->unsynced = NULL;
}

void unsynced_remove(struct watch *watch)
{
    struct unsynced *unsynced = watch->unsynced;

    if (unsynced->reader != NULL) {
        release_reader(unsynced->reader);
    }
    if (ms_queue_is_linked(&unsynced->node)) {
        ms_queue_remove(&unsynced->node);
    }
    watch->stream->unsynced_count--;
    watch->stream->hub->unsynced_count--;
    watch->is_unsynced = false;
    watch->open = NULL;
    free(unsynced);
}

void watch_stream_drained(struct watch_stream *stream)
{
    if (stream->unsynced_count > 0) {
        stream->progressed_at = ms_clock_now();
    }
    ms_queue_append_all(&stream->hub->unsynced, &stream->parked);
}

/* ---- reading --------------------------------------------------------------------------------- */

/*
 * Takes the events that a history reader has collected, and queues the first `count` of them for
 * sending. Discards the rest.
 */
static void queue_events(struct reader *reader, size_t count, uint64_t revision)
{
    struct message *message = reader->message;

    message_truncate(message, count);
    message->revision = revision;
    message_ready(message);
    reader->message = NULL;
    reader->unsynced->watch->had_events = true;
}

static int collect_event(void *ctx, const struct ms_event *event)
{
    struct reader *reader = ctx;
    struct watch_event *copy;
    int rc;

    if (event->kv.mod_revision != reader->last_revision) {
        reader->complete_count = reader->message->count;
        reader->last_revision = event->kv.mod_revision;
    }
    if (watch_ignores(reader->unsynced->watch, event)) {
        return MS_OK;
    }
    if (reader->bare_revision == 0 && watch_lacks_prev(reader->unsynced->watch, event)) {
        reader->bare_revision = event->kv.mod_revision;
    }
    copy = event_create(event);
    rc = copy != NULL ? message_add(reader->message, copy) : MS_ENOMEM;
    event_release(copy);
    return rc;
}

/*
 * Marks the watch of this history reader as synced, which means that the watch has caught up. The
 * watch then receives new events directly, starting at revision `from`.
 */
static void mark_synced(struct reader *reader, uint64_t from)
{
    struct watch *watch = reader->unsynced->watch;

    unsynced_remove(watch);
    watch->from = from;
}

/*
 * Releases a history reader for other work and requeues its watch. The watch will resume at
 * revision `from`.
 */
static void requeue(struct reader *reader, uint64_t from)
{
    struct unsynced *unsynced = reader->unsynced;

    unsynced->watch->from = from;
    release_reader(reader);
    enqueue(unsynced);
}

static void on_compacted(struct reader *reader, uint64_t compact_revision)
{
    struct watch *watch = reader->unsynced->watch;
    struct message *message = message_create(watch, MESSAGE_COMPACTED, compact_revision);

    if (message == NULL) {
        stream_fail(watch->stream);
        return;
    }
    unsynced_remove(watch);
    watches_destroy(watch);
    message_ready(message);
}

/*
 * Marks the stream that this history reader is serving as failed, and releases the reader for other
 * work. The client must reconnect.
 */
static void fail_reader(struct reader *reader)
{
    stream_fail(reader->unsynced->watch->stream);
    release_reader(reader);
}

/*
 * Queues a partial message (a fragment) for a very large revision. The fragment holds the events
 * that have been read so far, except the last one. That event is kept for the next message, so that
 * the revision's final message is never empty.
 */
static void queue_fragment(struct reader *reader, uint64_t revision)
{
    struct message *part = reader->message;
    struct message *rest = message_create(reader->unsynced->watch, MESSAGE_EVENTS, 0);

    if (rest == NULL) {
        fail_reader(reader);
        return;
    }
    /*
     * This call cannot fail, because the message `rest` is still empty and adding the first event
     * to a message allocates no memory.
     */
    (void)message_add(rest, part->events[part->count - 1]);
    part->flags |= WATCH_FRAGMENTS;
    part->is_fragment = true;
    queue_events(reader, part->count - 1, revision);
    reader->message = rest;
    reader->sent_fragment = true;
}

/*
 * Handles a page of history that is not the last. Queues for sending only the revisions whose
 * events have all been read. A partly read revision after them is read again later. If no revision
 * has been fully read yet, the reader continues with the next page.
 */
static void on_more(struct reader *reader, const struct ms_events_page *page)
{
    const bool is_complete = page->next.revision > reader->last_revision;
    const size_t count = is_complete ? reader->message->count : reader->complete_count;
    const size_t bytes_max = reader->hub->options.catch_up_bytes_max;

    if ((reader->unsynced->watch->flags & WATCH_BATCH) != 0 && count < BATCH_EVENTS &&
        reader->message->bytes < MIN(BATCH_BYTES, bytes_max)) {
        return;
    }
    if (count > 0) {
        queue_events(reader, count, page->revision);
        requeue(reader, is_complete ? page->next.revision : reader->last_revision);
    } else if (reader->message->bytes > bytes_max && reader->message->count > 1) {
        queue_fragment(reader, page->revision);
    }
}

static void on_page(void *ctx, const struct store_result *result)
{
    struct reader *reader = ctx;
    struct watch_hub *hub = reader->hub;
    const struct ms_events_page *page = result->events;

    reader->is_reading = false;
    if (result->status != STORE_OK && reader->sent_fragment) {
        /*
         * Fail the stream, because the read failed after part of a revision was sent. Reading that
         * revision again would send duplicate events.
         */
        fail_reader(reader);
        return;
    }
    if (result->status != STORE_OK) {
        hub->retry_at = ms_clock_add_ms(ms_clock_now(), RETRY_MS);
        requeue(reader, reader->unsynced->watch->from);
        return;
    }
    if (result->code != MS_RESULT_OK) {
        on_compacted(reader, page->compact_revision);
        return;
    }
    /*
     * Compaction keeps the events at the compact revision, but removes their previous values. If
     * the watch needs one of those values, report that its revision has been compacted.
     */
    if (reader->bare_revision != 0 && reader->bare_revision <= page->compact_revision) {
        on_compacted(reader, page->compact_revision + 1);
        return;
    }
    reader->history.request.from = page->next;
    if (page->more) {
        on_more(reader, page);
        return;
    }
    if (reader->message->count > 0) {
        queue_events(reader, reader->message->count, page->revision);
    }
    if (hub_has_passed(hub, page->next.revision)) {
        requeue(reader, page->next.revision);
    } else {
        mark_synced(reader, page->next.revision);
    }
}

static bool is_large(const struct reader *reader)
{
    return reader->sent_fragment || reader->message->bytes > MESSAGE_BYTES_MAX;
}

/*
 * Returns true if a history reader is allowed to read another page. A reader that is building a
 * small message never waits. A reader that is building a large message waits if another reader is
 * building one too, or if there is too much unsent output.
 *
 * Messages queued for the reader's own stream do not count as unsent output here. They might be
 * waiting for this reader's last fragment, so counting them could cause a deadlock.
 */
static bool may_continue(const struct reader *reader)
{
    const struct watch_hub *hub = reader->hub;
    const size_t own_bytes = reader->unsynced->watch->stream->queued_bytes;

    return !is_large(reader) ||
           ((hub->large_reader == NULL || hub->large_reader == reader) &&
            hub->options.has_capacity(hub->options.ctx, hub->queued_bytes - own_bytes));
}

static void read_next_page(struct reader *reader)
{
    if (is_large(reader)) {
        reader->hub->large_reader = reader;
    }
    reader->is_reading = true;
    reader->read_request = (struct store_read_request){
        .call = {.done = on_page, .ctx = reader, .deadline = {.ns = UINT64_MAX}},
        .history = &reader->history};
    store_read(reader->hub->options.store, &reader->read_request);
}

/* Assigns an unsynced watch to an idle reader. Returns false if out of memory. */
static bool assign_reader(struct reader *reader, struct unsynced *unsynced)
{
    const struct watch *watch = unsynced->watch;

    reader->message = message_create(watch, MESSAGE_EVENTS, 0);
    if (reader->message == NULL) {
        stream_fail(watch->stream);
        return false;
    }
    reader->unsynced = unsynced;
    unsynced->reader = reader;
    reader->complete_count = 0;
    reader->last_revision = 0;
    reader->bare_revision = 0;
    reader->sent_fragment = false;
    reader->history = (struct store_history){
        .request = {.range = watch_range(watch),
                    .from = {.revision = watch->from},
                    .prev_kv = (watch->flags & WATCH_PREV_KV) != 0},
        .emit = collect_event,
    };
    return true;
}

static bool can_assign_reader(const struct watch_hub *hub)
{
    return !ms_queue_is_empty(&hub->unsynced) && hub_has_capacity(hub);
}

/*
 * Assigns the next waiting watch to a history reader if the reader is idle. Returns true if the
 * reader now has a watch.
 */
static bool acquire_watch(struct reader *reader)
{
    if (reader->unsynced != NULL) {
        return true;
    }
    while (can_assign_reader(reader->hub)) {
        struct unsynced *unsynced = MS_QUEUE_FIRST(&reader->hub->unsynced, struct unsynced, node);

        ms_queue_remove(&unsynced->node);
        if (stream_has_capacity(unsynced->watch->stream)) {
            return assign_reader(reader, unsynced);
        }
        /*
         * Pause the watch. While it was waiting for its turn to read past events, its stream
         * reached the limit on unsent data.
         */
        enqueue(unsynced);
    }
    return false;
}

void unsynced_pump(struct watch_hub *hub, struct ms_instant now)
{
    int pages = 0;

    for (int i = 0; i < READERS; i++) {
        struct reader *reader = &hub->readers[i];

        while (pages < PAGES_PER_ITERATION && hub->retry_at.ns <= now.ns && !reader->is_reading &&
               acquire_watch(reader) && may_continue(reader)) {
            pages++;
            read_next_page(reader);
        }
    }
}

bool unsynced_has_work(const struct watch_hub *hub)
{
    for (int i = 0; i < READERS; i++) {
        const struct reader *reader = &hub->readers[i];

        if (!reader->is_reading &&
            (reader->unsynced != NULL ? may_continue(reader) : can_assign_reader(hub))) {
            return true;
        }
    }
    return false;
}
