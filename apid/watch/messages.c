/*
 * The ordered queue of outgoing watch messages, and the reference-counted events that they share.
 */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "apid/watch/private.h"

/* ---- events ---------------------------------------------------------------------------------- */

/*
 * Copies the key and value to dst and points kv at the copies. Returns the address after the copied
 * bytes.
 */
static uint8_t *copy_kv(struct ms_kv *kv, uint8_t *dst)
{
    memcpy(dst, kv->key, kv->key_bytes);
    if (kv->value_bytes > 0) {
        memcpy(dst + kv->key_bytes, kv->value, kv->value_bytes);
    }
    kv->key = dst;
    kv->value = dst + kv->key_bytes;
    return dst + kv->key_bytes + kv->value_bytes;
}

size_t event_bytes(const struct ms_event *event)
{
    return event->kv.key_bytes + (event->deleted ? 0 : event->kv.value_bytes) +
           (event->has_prev ? event->prev.key_bytes + event->prev.value_bytes : 0);
}

struct watch_event *event_create(const struct ms_event *event)
{
    struct watch_event *copy = malloc(sizeof(*copy) + event_bytes(event));
    uint8_t *end;

    if (copy == NULL) {
        return NULL;
    }
    copy->event = *event;
    copy->refs = 1;
    copy->encodings[0] = NULL;
    copy->encodings[1] = NULL;
    if (event->deleted) {
        copy->event.kv.value_bytes = 0;
    }
    end = copy_kv(&copy->event.kv, copy->data);
    if (event->has_prev) {
        (void)copy_kv(&copy->event.prev, end);
    }
    return copy;
}

void event_release(struct watch_event *event)
{
    if (event != NULL && --event->refs == 0) {
        free(event->encodings[0]);
        free(event->encodings[1]);
        free(event);
    }
}

/* ---- messages -------------------------------------------------------------------------------- */

struct message *message_create(const struct watch *watch, enum message_kind kind, uint64_t revision)
{
    struct watch_hub *hub = watch->stream->hub;
    struct message *message =
        hub->spare_count > 0 ? hub->spare_messages[--hub->spare_count] : malloc(sizeof(*message));

    if (message != NULL) {
        *message = (struct message){.stream = watch->stream,
                                    .kind = kind,
                                    .id = watch->id,
                                    .flags = watch->flags,
                                    .revision = revision,
                                    .capacity = 1,
                                    .events = &message->inline_event};
    }
    return message;
}

static void count_queued(struct watch_stream *stream, size_t bytes)
{
    stream->queued_bytes += bytes;
    stream->hub->queued_bytes += bytes;
    if (stream->tenant != NULL) {
        stream->tenant->queued_bytes += bytes;
    }
}

static void unqueue(struct message *message)
{
    ms_queue_remove(&message->node);
    ms_queue_remove(&message->stream_node);
    message->stream->queued_bytes -= message->bytes;
    message->stream->hub->queued_bytes -= message->bytes;
    if (message->stream->tenant != NULL) {
        message->stream->tenant->queued_bytes -= message->bytes;
    }
}

/* Like message_destroy(), but does not free the struct itself. */
static void message_fini(struct message *message)
{
    if (ms_queue_is_linked(&message->node)) {
        unqueue(message);
    }
    message_truncate(message, 0);
    if (message->capacity > 1) {
        free(message->events);
    }
}

void message_destroy(struct message *message)
{
    message_fini(message);
    free(message);
}

/* Destroys a message that has been sent. Its memory may be kept for reuse by a later message. */
static void message_recycle(struct watch_hub *hub, struct message *message)
{
    message_fini(message);
    if (hub->spare_count < SPARE_MESSAGES_MAX) {
        hub->spare_messages[hub->spare_count++] = message;
    } else {
        free(message);
    }
}

void messages_free_spare(struct watch_hub *hub)
{
    while (hub->spare_count > 0) {
        free(hub->spare_messages[--hub->spare_count]);
    }
}

int message_add(struct message *message, struct watch_event *event)
{
    const size_t bytes = sizeof(*event) + event_bytes(&event->event);

    if (message->count == message->capacity) {
        const size_t capacity = 2 * message->capacity;
        struct watch_event **events = realloc(message->capacity > 1 ? message->events : NULL,
                                              capacity * sizeof(struct watch_event *));

        if (events == NULL) {
            return MS_ENOMEM;
        }
        if (message->capacity == 1) {
            events[0] = message->inline_event;
        }
        message->events = events;
        message->capacity = capacity;
    }
    event->refs++;
    message->events[message->count++] = event;
    message->bytes += bytes;
    if (ms_queue_is_linked(&message->node)) {
        count_queued(message->stream, bytes);
    }
    return MS_OK;
}

void message_truncate(struct message *message, size_t count)
{
    while (message->count > count) {
        struct watch_event *event = message->events[--message->count];

        message->bytes -= sizeof(*event) + event_bytes(&event->event);
        event_release(event);
    }
}

void message_ready(struct message *message)
{
    struct watch_stream *stream = message->stream;

    if (ms_queue_is_linked(&message->node)) {
        ms_queue_remove(&message->node);
    } else {
        count_queued(stream, message->bytes);
        ms_queue_append(&stream->messages, &message->stream_node);
    }
    message->watch = NULL;
    ms_queue_append(&stream->hub->ready, &message->node);
}

/* ---- sending ---- */

/*
 * Returns the number of events in the next fragment of a message that is being split. `first` is
 * the array index of the fragment's first event.
 */
static size_t fragment_length(const struct message *message, size_t first)
{
    size_t bytes = 0;
    size_t count = 0;

    if ((message->flags & WATCH_FRAGMENTS) == 0) {
        return message->count - first;
    }
    for (; first + count < message->count; count++) {
        bytes += sizeof(struct watch_event) + event_bytes(&message->events[first + count]->event);
        if (count > 0 && bytes > MESSAGE_BYTES_MAX) {
            break;
        }
    }
    return count;
}

static void send_events(struct watch_hub *hub, const struct message *message)
{
    struct watch_stream *stream = message->stream;

    for (size_t at = 0; at < message->count && hub->sending != NULL;) {
        const size_t count = fragment_length(message, at);
        const struct watch_message part = {
            .id = message->id,
            .revision = message->revision,
            .events = message->events + at,
            .count = count,
            .has_prev = (message->flags & WATCH_PREV_KV) != 0,
            .is_fragment = message->is_fragment || at + count < message->count,
        };

        if (hub->options.on_sending != NULL) {
            hub->options.on_sending(hub->options.ctx, stream, &part);
        }
        stream->calls->on_events(stream->ctx, &part);
        at += count;
    }
    ms_metrics_add_unshared(hub->options.metrics, MS_METRIC_WATCH_EVENTS, message->count);
}

static void send_message(struct watch_hub *hub, const struct message *message)
{
    struct watch_stream *stream = message->stream;

    switch (message->kind) {
    case MESSAGE_EVENTS:
        send_events(hub, message);
        break;
    case MESSAGE_COMPACTED:
        stream->calls->on_compacted(stream->ctx, message->id, message->revision);
        break;
    case MESSAGE_PROGRESS:
        stream->calls->on_progress(stream->ctx, message->id, message->revision);
        break;
    }
}

/*
 * Called after the last fragment of a revision whose events were split across several messages. The
 * stream's other messages were deferred until now. Moves them to the front of the send queue.
 */
static void end_fragments(struct watch_stream *stream)
{
    stream->is_fragmented = false;
    ms_queue_append_all(&stream->deferred, &stream->hub->ready);
    ms_queue_append_all(&stream->hub->ready, &stream->deferred);
}

bool messages_send_next(struct watch_hub *hub, size_t *sent_bytes)
{
    struct ms_queue_node *node = ms_queue_first(&hub->ready);
    struct message *message;
    struct watch_stream *stream;

    if (node == NULL) {
        return false;
    }
    message = MS_CONTAINER_OF(node, struct message, node);
    stream = message->stream;
    if (stream->is_fragmented && message->id != stream->fragmented_id) {
        ms_queue_remove(node);
        ms_queue_append(&stream->deferred, node);
        return true;
    }
    unqueue(message);
    *sent_bytes += message->bytes;
    if (message->is_fragment) {
        stream->is_fragmented = true;
        stream->fragmented_id = message->id;
    } else if (stream->is_fragmented) {
        end_fragments(stream);
    }
    hub->sending = stream;
    send_message(hub, message);
    hub->sending = NULL;
    message_recycle(hub, message);
    return true;
}

void messages_discard(struct watch_stream *stream, int64_t id)
{
    struct ms_queue_node *node = ms_queue_first(&stream->messages);

    if (stream->hub->sending == stream && id == WATCH_ALL) {
        stream->hub->sending = NULL;
    }
    if (stream->is_fragmented && (id == WATCH_ALL || id == stream->fragmented_id)) {
        end_fragments(stream);
    }
    while (node != NULL) {
        struct message *message = MS_CONTAINER_OF(node, struct message, stream_node);

        node = ms_queue_next(&stream->messages, node);
        if (id == WATCH_ALL || message->id == id) {
            if (message->watch != NULL) {
                message->watch->open = NULL;
            }
            message_destroy(message);
        }
    }
}

/* ---- stream backlog ---- */

size_t stream_bytes(const struct watch_stream *stream)
{
    return stream->queued_bytes + stream->calls->unsent(stream->ctx);
}

bool stream_has_capacity(const struct watch_stream *stream)
{
    return stream_bytes(stream) < STREAM_BYTES_MAX;
}

void stream_fail(struct watch_stream *stream)
{
    stream->hub->failed_count += !stream->has_failed;
    stream->has_failed = true;
}
