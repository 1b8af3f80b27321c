/*
 * streams: clients' streams, and their watches from beginning to end.
 */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include <xxhash.h>

#include "apid/watch/private.h"

#define OFTEN_MS 15000

static struct watch *watch_of(struct ms_queue_node *node)
{
    return MS_QUEUE_OWNER(node, struct watch, node);
}

static struct watch_stream *stream_of(struct ms_queue_node *node)
{
    return MS_QUEUE_OWNER(node, struct watch_stream, node);
}

/* ---- watches --------------------------------------------------------------------------------- */

static uint64_t hash_id(const struct watch_stream *stream, int64_t id)
{
    const uint64_t name[] = {(uintptr_t)stream, (uint64_t)id};

    return XXH3_64bits_withSeed(name, sizeof(name), stream->hub->seed);
}

static uint64_t hash_by_id(const struct table_node *node)
{
    const struct watch *watch = MS_QUEUE_OWNER(node, const struct watch, by_id);

    return hash_id(watch->stream, watch->id);
}

static uint64_t hash_by_key(const struct table_node *node)
{
    const struct watch *watch = MS_QUEUE_OWNER(node, const struct watch, by_key);

    return hub_hash_key(watch->stream->hub, watch->data, watch->key_bytes);
}

void streams_init(struct watch_hub *hub)
{
    pool_init(&hub->pool);
    table_init(&hub->by_key, hash_by_key);
    table_init(&hub->by_id, hash_by_id);
    for (int i = 0; i < WATCH_PACES; i++) {
        ms_queue_init(&hub->streams[i]);
    }
    ms_queue_init(&hub->asking);
}

static struct watch *find(const struct watch_stream *stream, int64_t id)
{
    struct table_node *node = table_find(&stream->hub->by_id, hash_id(stream, id));

    for (; node != NULL; node = node->next) {
        struct watch *watch = MS_QUEUE_OWNER(node, struct watch, by_id);

        if (watch->stream == stream && watch->id == id) {
            return watch;
        }
    }
    return NULL;
}

static size_t bytes_of(const struct watch *watch)
{
    return WATCH_BYTES(watch->key_bytes, watch->end_bytes);
}

/* Makes it found by its keys. MS_ENOMEM. */
static int add_keys(struct watch_hub *hub, struct watch *watch)
{
    const struct ms_key_range range = watch_range(watch);

    if (ms_key_range_is_single(&range)) {
        return table_add(&hub->by_key, &watch->by_key);
    }
    watch->range = malloc(sizeof(*watch->range));
    if (watch->range == NULL) {
        return MS_ENOMEM;
    }
    *watch->range = (struct range_of_watch){.node.range = range, .watch = watch};
    ranges_add(&hub->ranges, &watch->range->node);
    return MS_OK;
}

static void remove_keys(struct watch_hub *hub, struct watch *watch)
{
    if (watch->end_bytes == 0) {
        table_remove(&hub->by_key, &watch->by_key);
    } else {
        ranges_remove(&hub->ranges, &watch->range->node);
        free(watch->range);
    }
}

static struct watch *create(struct watch_stream *stream, const struct watch_request *request,
                            int64_t id)
{
    const struct ms_key_range *range = &request->range;
    const size_t bytes = WATCH_BYTES(range->key_bytes, range->end_bytes);
    struct watch_hub *hub = stream->hub;
    struct watch *watch;

    if (bytes > WATCHES_BYTES_MAX - hub->bytes || (watch = pool_take(&hub->pool, bytes)) == NULL) {
        return NULL;
    }
    memset(watch, 0, offsetof(struct watch, data)); /* the struct may be longer than the memory */
    watch->stream = stream;
    watch->id = id;
    watch->key_bytes = (uint16_t)range->key_bytes;
    watch->end_bytes = (uint16_t)range->end_bytes;
    watch->flags = (uint8_t)request->flags;
    memcpy(watch->data, range->key, range->key_bytes);
    if (range->end_bytes > 0) {
        memcpy(watch->data + range->key_bytes, range->end, range->end_bytes);
    }
    if (add_keys(hub, watch) != MS_OK) {
        pool_give(&hub->pool, watch, bytes);
        return NULL;
    }
    if (table_add(&hub->by_id, &watch->by_id) != MS_OK) {
        remove_keys(hub, watch);
        pool_give(&hub->pool, watch, bytes);
        return NULL;
    }
    return watch;
}

static int64_t free_id(struct watch_stream *stream)
{
    while (find(stream, stream->next_id) != NULL) {
        stream->next_id++;
    }
    return stream->next_id++;
}

int watch_add(struct watch_stream *stream, const struct watch_request *request, int64_t *id)
{
    const struct ms_key_range *range = &request->range;
    struct watch_hub *hub = stream->hub;
    struct watch *watch;
    uint64_t from = request->from;

    assert(hub->is_ready);
    if (range->key_bytes > MS_KEY_BYTES_MAX || range->end_bytes > MS_RANGE_END_BYTES_MAX ||
        (!ms_key_range_is_single(range) && !ms_key_range_is_open(range) &&
         ms_key_compare(range->key, range->key_bytes, range->end, range->end_bytes) >= 0)) {
        return MS_EINVAL;
    }
    if (request->id == WATCH_ALL || (request->id != 0 && find(stream, request->id) != NULL)) {
        return MS_EEXIST;
    }
    watch = create(stream, request, request->id != 0 ? request->id : free_id(stream));
    if (watch == NULL) {
        return MS_EFULL;
    }
    ms_queue_append(&stream->watches, &watch->node);
    hub->watch_count++;
    if ((watch->flags & WATCH_PREV_KV) != 0 && hub->prev_count++ == 0) {
        hub_ask_anew(hub);
    }
    hub->bytes += bytes_of(watch);
    from = from != 0 ? from : watch_revision(hub) + 1;
    if (hub_has_passed(hub, from)) {
        behind_add(watch, from);
    } else {
        watch->flags &= (uint8_t)~WATCH_BATCH;
    }
    watch->from = from;
    *id = watch->id;
    return MS_OK;
}

void watch_remove(struct watch *watch)
{
    struct watch_hub *hub = watch->stream->hub;

    if (watch->is_behind) {
        behind_remove(watch);
    } else if (watch->open != NULL) {
        message_destroy(watch->open);
    }
    table_remove(&hub->by_id, &watch->by_id);
    remove_keys(hub, watch);
    ms_queue_remove(&watch->node);
    hub->watch_count--;
    hub->prev_count -= (watch->flags & WATCH_PREV_KV) != 0;
    hub->bytes -= bytes_of(watch);
    pool_give(&hub->pool, watch, bytes_of(watch));
}

bool watch_cancel(struct watch_stream *stream, int64_t id)
{
    struct watch *watch = find(stream, id);

    if (watch == NULL) {
        return false;
    }
    messages_forget(stream, id);
    watch_remove(watch);
    return true;
}

bool watch_ignores(const struct watch *watch, const struct ms_event *event)
{
    return (watch->flags & (event->deleted ? WATCH_NO_DELETES : WATCH_NO_PUTS)) != 0;
}

/* ---- streams --------------------------------------------------------------------------------- */

static uint64_t pace_ms(const struct watch_hub *hub, enum watch_pace pace)
{
    return pace == WATCH_OFTEN ? OFTEN_MS : hub->options.progress_ms;
}

static void look_later(struct watch_stream *stream, struct ms_instant now)
{
    stream->look_at = ms_clock_add_ms(now, pace_ms(stream->hub, stream->pace));
    ms_queue_append(&stream->hub->streams[stream->pace], &stream->node);
}

void watch_stream_init(struct watch_hub *hub, struct watch_stream *stream)
{
    *stream = (struct watch_stream){
        .calls = stream->calls, .ctx = stream->ctx, .pace = stream->pace, .hub = hub};
    ms_queue_init(&stream->watches);
    ms_queue_init(&stream->parked);
    ms_queue_init(&stream->messages);
    hub->stream_count++;
    look_later(stream, ms_clock_now());
}

void watch_stream_fini(struct watch_stream *stream)
{
    struct watch_hub *hub = stream->hub;
    struct ms_queue_node *node;

    messages_forget(stream, WATCH_ALL);
    while ((node = ms_queue_first(&stream->watches)) != NULL) {
        watch_remove(watch_of(node));
    }
    if (ms_queue_holds(&stream->asking)) {
        ms_queue_remove(&stream->asking);
    }
    if (ms_queue_holds(&stream->waiting)) {
        ms_queue_remove(&stream->waiting);
    }
    ms_queue_remove(&stream->node);
    hub->failed_count -= stream->has_failed;
    hub->stream_count--;
}

void stream_fail(struct watch_stream *stream)
{
    stream->hub->failed_count += !stream->has_failed;
    stream->has_failed = true;
}

size_t stream_bytes(const struct watch_stream *stream)
{
    return stream->queued_bytes + stream->calls->unsent(stream->ctx);
}

bool stream_has_room(const struct watch_stream *stream)
{
    return stream_bytes(stream) < STREAM_BYTES_MAX;
}

/* ---- progress -------------------------------------------------------------------------------- */

void watch_stream_ask_progress(struct watch_stream *stream)
{
    if (!ms_queue_holds(&stream->asking)) {
        ms_queue_append(&stream->hub->asking, &stream->asking);
    }
}

/* Everything up to this revision was given out. */
static uint64_t given_out(const struct watch_hub *hub)
{
    return hub->next.revision - 1;
}

static void answer_asking(struct watch_hub *hub)
{
    struct ms_queue_node *node = ms_queue_first(&hub->asking);

    while (node != NULL && given_out(hub) >= watch_revision(hub)) {
        struct watch_stream *stream = MS_QUEUE_OWNER(node, struct watch_stream, asking);
        const struct watch all = {.stream = stream, .id = WATCH_ALL};
        struct message *message;

        node = ms_queue_next(&hub->asking, node);
        if (stream->behind > 0) {
            continue;
        }
        ms_queue_remove(&stream->asking);
        message = message_create(&all, MESSAGE_PROGRESS, given_out(hub));
        if (message != NULL) {
            message_ready(message);
        } else {
            stream_fail(stream);
        }
    }
}

/* Tells watches how far they have come: at the configured pace only those that heard nothing. */
static void tell_progress(struct watch_stream *stream)
{
    struct watch_hub *hub = stream->hub;
    struct ms_queue_node *node = ms_queue_first(&stream->watches);

    for (; node != NULL; node = ms_queue_next(&stream->watches, node)) {
        struct watch *watch = watch_of(node);
        struct message *message = NULL;

        if ((watch->flags & WATCH_PROGRESS) != 0 && !watch->is_behind &&
            (!watch->was_told || stream->pace == WATCH_OFTEN)) {
            message = message_create(watch, MESSAGE_PROGRESS, given_out(hub));
            if (message == NULL) {
                stream_fail(stream);
                return;
            }
            message_ready(message);
        }
        watch->was_told = false;
    }
}

void streams_pump(struct watch_hub *hub, struct ms_instant now)
{
    answer_asking(hub);
    for (int i = 0; i < WATCH_PACES; i++) {
        struct ms_queue_node *node;

        while ((node = ms_queue_first(&hub->streams[i])) != NULL &&
               stream_of(node)->look_at.ns <= now.ns) {
            ms_queue_remove(node);
            if (hub->is_ready) {
                tell_progress(stream_of(node));
            }
            look_later(stream_of(node), now);
        }
    }
}

bool streams_next_due(const struct watch_hub *hub, struct ms_instant *out)
{
    bool is_due = false;

    for (int i = 0; i < WATCH_PACES; i++) {
        struct ms_queue_node *node = ms_queue_first(&hub->streams[i]);

        if (node != NULL && (!is_due || stream_of(node)->look_at.ns < out->ns)) {
            *out = stream_of(node)->look_at;
            is_due = true;
        }
    }
    return is_due;
}

/* ---- the end --------------------------------------------------------------------------------- */

/* on_end takes a stream out of its queue, and no other one. */
void streams_end(struct watch_hub *hub)
{
    if (hub->failed_count == 0 && (!hub->is_draining || hub->stream_count == 0)) {
        return;
    }
    for (int i = 0; i < WATCH_PACES; i++) {
        struct ms_queue_node *node = ms_queue_first(&hub->streams[i]);

        while (node != NULL) {
            struct watch_stream *stream = stream_of(node);

            node = ms_queue_next(&hub->streams[i], node);
            if (stream->has_failed || hub->is_draining) {
                stream->calls->on_end(stream->ctx, stream->has_failed ? WATCH_FAILS : WATCH_STOPS);
            }
        }
    }
}
