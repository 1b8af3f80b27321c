/*
 * behind: watches that get the past out of history, page by page.
 *
 * Some read at a time, the others wait for their turn. A page is sent as soon as it has a revision
 * as a whole, and then it is the next one's turn; a watch whose client has not read what there is
 * waits aside. One that has reached what is new is live from then on.
 */
#include <assert.h>
#include <stdlib.h>

#include "apid/watch/private.h"

/* Pages of history in one turn of the loop. */
#define PAGES_PER_ITERATION 16

/* The pause before the next read, when the store could not answer. */
#define RETRY_MS 10

/* A longer message goes out in parts, also where the client did not say that it takes them. */
#define REVISION_BYTES_MAX ((size_t)64 << 20)

/* With WATCH_BATCH, pages are gathered until there is so much. */
#define BATCH_EVENTS 1000
#define BATCH_BYTES  ((size_t)16 << 20)

static struct unsynced *unsynced_of(struct ms_queue_node *node)
{
    return node == NULL ? NULL : MS_QUEUE_OWNER(node, struct unsynced, node);
}

void unsynced_init(struct watch_hub *hub)
{
    ms_queue_init(&hub->unsynced);
    for (int i = 0; i < READERS; i++) {
        hub->readers[i].hub = hub;
    }
}

/* Its turn comes, or it waits until the client has read what there is. */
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
    enqueue(unsynced);
}

/* The reader rests, and what it has found is forgotten. */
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
    ms_queue_append_all(&stream->hub->unsynced, &stream->parked);
}

/* ---- reading --------------------------------------------------------------------------------- */

/* Gives what was found to the client, but for the events behind the first ones. */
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
    copy = event_create(event);
    rc = copy != NULL ? message_add(reader->message, copy) : MS_ENOMEM;
    event_release(copy);
    return rc;
}

/* Nothing is left that the watch has missed. */
static void mark_synced(struct reader *reader, uint64_t from)
{
    struct watch *watch = reader->unsynced->watch;

    unsynced_remove(watch);
    watch->from = from;
}

/* Its next turn begins with that revision. */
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

/* The client has to come again: the watch reads no more. */
static void fail_reader(struct reader *reader)
{
    stream_fail(reader->unsynced->watch->stream);
    release_reader(reader);
}

/* Of a very long revision a part goes out, marked as such. One event stays for the last part. */
static void queue_fragment(struct reader *reader, uint64_t revision)
{
    struct message *part = reader->message;
    struct message *rest = message_create(reader->unsynced->watch, MESSAGE_EVENTS, 0);

    if (rest == NULL) {
        fail_reader(reader);
        return;
    }
    (void)message_add(rest, part->events[part->count - 1]); /* the first needs no memory */
    part->flags |= WATCH_FRAGMENTS;
    part->is_fragment = true;
    queue_events(reader, part->count - 1, revision);
    reader->message = rest;
    reader->sent_fragment = true;
}

/*
 * A page that is not the last: revisions that are there as a whole go out, what is behind them is
 * read again. As long as there is none the reader goes on.
 */
static void on_more(struct reader *reader, const struct ms_events_page *page)
{
    const bool is_complete = page->next.revision > reader->last_revision;
    const size_t count = is_complete ? reader->message->count : reader->complete_count;

    if ((reader->unsynced->watch->flags & WATCH_BATCH) != 0 && count < BATCH_EVENTS &&
        reader->message->bytes < BATCH_BYTES) {
        return;
    }
    if (count > 0) {
        queue_events(reader, count, page->revision);
        requeue(reader, is_complete ? page->next.revision : reader->last_revision);
    } else if (reader->message->bytes > REVISION_BYTES_MAX) {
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
        fail_reader(reader); /* to begin the revision again would repeat that part */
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

static void read_next_page(struct reader *reader)
{
    reader->is_reading = true;
    reader->read_request = (struct store_read_request){
        .call = {.done = on_page, .ctx = reader, .deadline = {.ns = UINT64_MAX}},
        .history = &reader->history};
    store_read(reader->hub->options.store, &reader->read_request);
}

/* False: no memory. */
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

/* Whether there is anything to read for. */
static bool acquire_watch(struct reader *reader)
{
    if (reader->unsynced != NULL) {
        return true;
    }
    while (can_assign_reader(reader->hub)) {
        struct unsynced *unsynced = unsynced_of(ms_queue_first(&reader->hub->unsynced));

        ms_queue_remove(&unsynced->node);
        if (stream_has_capacity(unsynced->watch->stream)) {
            return assign_reader(reader, unsynced);
        }
        enqueue(unsynced); /* other watches of its stream have taken the room meanwhile */
    }
    return false;
}

void unsynced_pump(struct watch_hub *hub, struct ms_instant now)
{
    int pages = 0;

    for (int i = 0; i < READERS; i++) {
        struct reader *reader = &hub->readers[i];

        while (pages < PAGES_PER_ITERATION && hub->retry_at.ns <= now.ns && !reader->is_reading &&
               acquire_watch(reader)) {
            pages++;
            read_next_page(reader);
        }
    }
}

bool unsynced_has_work(const struct watch_hub *hub)
{
    for (int i = 0; i < READERS; i++) {
        const struct reader *reader = &hub->readers[i];

        if (!reader->is_reading && (reader->unsynced != NULL || can_assign_reader(hub))) {
            return true;
        }
    }
    return false;
}
