/*
 * Life cycle of watch streams, and progress notifications.
 */
#include "apid/watch/private.h"

#include <sys/param.h>

#define KEEPALIVE_INTERVAL_MS 15000

static struct watch *watch_of(struct ms_queue_node *node)
{
    return MS_CONTAINER_OF(node, struct watch, node);
}

static struct watch_stream *stream_of(struct ms_queue_node *node)
{
    return MS_CONTAINER_OF(node, struct watch_stream, node);
}

/* ---- watches --------------------------------------------------------------------------------- */

/* Destroys a watch without notifying the client. */
static void end_watch(struct watch *watch)
{
    if (watch->is_unsynced) {
        unsynced_remove(watch);
    } else if (watch->open != NULL) {
        message_destroy(watch->open);
    }
    watches_destroy(watch);
}

bool watch_cancel(struct watch_stream *stream, int64_t id)
{
    struct watch *watch = watches_find(stream, id);

    if (watch == NULL) {
        return false;
    }
    messages_discard(stream, id);
    end_watch(watch);
    return true;
}

/* ---- streams --------------------------------------------------------------------------------- */

void streams_init(struct watch_hub *hub)
{
    for (int i = 0; i < WATCH_INTERVAL_COUNT; i++) {
        ms_queue_init(&hub->streams[i]);
    }
    ms_queue_init(&hub->progress_requests);
}

static uint64_t interval_ms(const struct watch_hub *hub, enum watch_interval_kind kind)
{
    return kind == WATCH_INTERVAL_KEEPALIVE ? KEEPALIVE_INTERVAL_MS : hub->options.progress_ms;
}

static void schedule_progress_check(struct watch_stream *stream, struct ms_instant now)
{
    stream->progress_due = ms_clock_add_ms(now, interval_ms(stream->hub, stream->interval));
    ms_queue_append(&stream->hub->streams[stream->interval], &stream->node);
}

void watch_stream_init(struct watch_hub *hub, struct watch_stream *stream)
{
    *stream = (struct watch_stream){.calls = stream->calls,
                                    .ctx = stream->ctx,
                                    .interval = stream->interval,
                                    .ends_in_outage = stream->ends_in_outage,
                                    .client = stream->client,
                                    .user = stream->user,
                                    .origin = stream->origin,
                                    .hub = hub};
    ms_queue_init(&stream->watches);
    ms_queue_init(&stream->parked);
    ms_queue_init(&stream->messages);
    ms_queue_init(&stream->deferred);
    hub->stream_count++;
    schedule_progress_check(stream, ms_clock_now());
}

void watch_stream_fini(struct watch_stream *stream)
{
    struct watch_hub *hub = stream->hub;
    struct ms_queue_node *node;

    messages_discard(stream, WATCH_ALL);
    while ((node = ms_queue_first(&stream->watches)) != NULL) {
        end_watch(watch_of(node));
    }
    if (ms_queue_is_linked(&stream->progress_request)) {
        ms_queue_remove(&stream->progress_request);
    }
    if (ms_queue_is_linked(&stream->waiting)) {
        ms_queue_remove(&stream->waiting);
    }
    ms_queue_remove(&stream->node);
    hub->failed_count -= stream->has_failed;
    hub->stream_count--;
}

/* ---- progress -------------------------------------------------------------------------------- */

/* Returns the highest revision whose events have all been dispatched to the synced watches. */
static uint64_t dispatched_revision(const struct watch_hub *hub)
{
    return hub->next.revision - 1;
}

uint64_t watch_revision(const struct watch_hub *hub)
{
    store_refresh_revision(hub->options.store);
    return MAX(store_known_revision(hub->options.store), dispatched_revision(hub));
}

void watch_stream_request_progress(struct watch_stream *stream)
{
    /* Refresh only now. Under constant writes, the response would otherwise never catch up. */
    store_refresh_revision(stream->hub->options.store);
    if (!ms_queue_is_linked(&stream->progress_request)) {
        ms_queue_append(&stream->hub->progress_requests, &stream->progress_request);
    }
}

/*
 * Returns true if the watch's start revision is greater than the next revision that this member
 * will send to watches.
 *
 * Such a watch must get no progress notifications, because they could cause duplicate events. A
 * notification would report a revision before the watch's start. After reconnecting, the client
 * would resume from that revision, and could get events that another member has already sent it.
 */
static bool is_ahead(const struct watch *watch)
{
    return watch->from > watch->stream->hub->next.revision;
}

static bool has_watch_ahead(struct watch_stream *stream)
{
    MS_QUEUE_FOR_EACH(watch, &stream->watches, struct watch, node) {
        if (is_ahead(watch)) {
            return true;
        }
    }
    return false;
}

static void serve_progress_requests(struct watch_hub *hub)
{
    struct ms_queue_node *node = ms_queue_first(&hub->progress_requests);

    while (node != NULL && dispatched_revision(hub) >= store_known_revision(hub->options.store)) {
        struct watch_stream *stream = MS_CONTAINER_OF(node, struct watch_stream, progress_request);
        const struct watch all = {.stream = stream, .id = WATCH_ALL};
        struct message *message;

        node = ms_queue_next(&hub->progress_requests, node);
        if (stream->unsynced_count > 0) {
            continue;
        }
        ms_queue_remove(&stream->progress_request);
        if (has_watch_ahead(stream)) {
            continue;
        }
        message = message_create(&all, MESSAGE_PROGRESS, dispatched_revision(hub));
        if (message != NULL) {
            message_ready(message);
        } else {
            stream_fail(stream);
        }
    }
}

/*
 * Queues progress notifications for a stream's watches. If the stream uses the configured interval
 * (WATCH_INTERVAL_CONFIGURED), only idle watches are notified.
 */
static void notify_progress(struct watch_stream *stream)
{
    struct watch_hub *hub = stream->hub;

    MS_QUEUE_FOR_EACH(watch, &stream->watches, struct watch, node) {
        struct message *message = NULL;

        if ((watch->flags & WATCH_PROGRESS) != 0 && !watch->is_unsynced &&
            (stream->interval == WATCH_INTERVAL_KEEPALIVE ||
             (!watch->had_events && !is_ahead(watch)))) {
            message = message_create(watch, MESSAGE_PROGRESS,
                                     is_ahead(watch) ? watch->from - 1 : dispatched_revision(hub));
            if (message == NULL) {
                stream_fail(stream);
                return;
            }
            message_ready(message);
        }
        watch->had_events = false;
    }
}

void streams_pump(struct watch_hub *hub, struct ms_instant now)
{
    serve_progress_requests(hub);
    for (int i = 0; i < WATCH_INTERVAL_COUNT; i++) {
        struct ms_queue_node *node;

        while ((node = ms_queue_first(&hub->streams[i])) != NULL &&
               stream_of(node)->progress_due.ns <= now.ns) {
            ms_queue_remove(node);
            if (hub->is_ready) {
                notify_progress(stream_of(node));
            }
            schedule_progress_check(stream_of(node), now);
        }
    }
}

bool streams_next_due(const struct watch_hub *hub, struct ms_instant *out)
{
    bool is_due = false;

    for (int i = 0; i < WATCH_INTERVAL_COUNT; i++) {
        struct ms_queue_node *node = ms_queue_first(&hub->streams[i]);

        if (node != NULL && (!is_due || stream_of(node)->progress_due.ns < out->ns)) {
            *out = stream_of(node)->progress_due;
            is_due = true;
        }
    }
    return is_due;
}

/* ---- permissions ---- */

/*
 * Cancels each watch whose keys the stream's user is no longer allowed to read, and calls on_denied
 * for it. If that callback closes the stream, hub->sending becomes NULL and the loop ends.
 */
static void authorize_stream(struct watch_hub *hub, struct watch_stream *stream)
{
    struct ms_queue_node *node = ms_queue_first(&stream->watches);

    for (hub->sending = stream; hub->sending != NULL && node != NULL;) {
        const struct watch *watch = watch_of(node);
        const struct ms_key_range range = watch_range(watch);
        const int64_t id = watch->id;
        struct store_result denial;

        node = ms_queue_next(&stream->watches, node);
        if (!store_authorize_range(hub->options.store, stream->user, &range, &denial)) {
            store_audit_denial(stream->origin, &(struct ms_op){.kind = MS_OP_RANGE, .range = range},
                               &denial);
            /*
             * Omit the denied key from the error. That key is stored in the watch, which is freed
             * next.
             */
            denial.body_bytes = 0;
            (void)watch_cancel(stream, id);
            stream->calls->on_denied(stream->ctx, id, &denial);
        }
    }
    hub->sending = NULL;
}

/* A stream from before its user's tenant would escape the limits, so its client must resume it. */
static void end_unbound_streams(struct watch_hub *hub)
{
    for (int i = 0; i < WATCH_INTERVAL_COUNT; i++) {
        MS_QUEUE_FOR_EACH(stream, &hub->streams[i], struct watch_stream, node) {
            const uint32_t id = store_tenant_id(hub->options.store, stream->user);

            if (id != 0 && stream->tenant != &hub->tenants[id] &&
                !ms_queue_is_empty(&stream->watches)) {
                stream->must_resume = true;
                stream_fail(stream);
            }
        }
    }
}

void streams_authorize(struct watch_hub *hub)
{
    const struct ms_auth *auth = store_auth(hub->options.store);
    const bool was_disabled = hub->is_auth_disabled;

    hub->is_auth_disabled = auth != NULL && !auth->is_enabled;
    if (auth != NULL && auth->tenant_count > 0 && auth->index != hub->bound_index) {
        hub->bound_index = auth->index;
        end_unbound_streams(hub);
    }
    if (auth == NULL || !auth->is_enabled ||
        (auth->revoked_revision == hub->revoked_revision && !hub->must_authorize)) {
        return;
    }
    hub->revoked_revision = auth->revoked_revision;
    hub->must_authorize = false;
    for (int i = 0; i < WATCH_INTERVAL_COUNT; i++) {
        struct ms_queue_node *node = ms_queue_first(&hub->streams[i]);

        while (node != NULL) {
            struct watch_stream *stream = stream_of(node);

            node = ms_queue_next(&hub->streams[i], node);
            /*
             * Disabling authentication has ended all tokens. Some clients, such as Patroni, log in
             * again only when their watch fails.
             */
            stream->user = store_current_user(hub->options.store, stream->client,
                                              was_disabled ? MS_USER_ANONYMOUS : stream->user);
            authorize_stream(hub, stream);
        }
    }
}

/* ---- ending streams ---- */

/*
 * Calls on_end for each stream that must end. A callback removes only its own stream from the
 * queue, so the loop can safely continue with the next stream.
 */
void streams_end(struct watch_hub *hub)
{
    const bool was_in_outage = hub->is_in_outage;

    hub->is_in_outage = store_gate(hub->options.store, WATCH_GATE).rejects != GATE_OPEN;
    if (hub->is_in_outage == was_in_outage && hub->failed_count == 0 &&
        (!hub->is_draining || hub->stream_count == 0)) {
        return;
    }
    for (int i = 0; i < WATCH_INTERVAL_COUNT; i++) {
        struct ms_queue_node *node = ms_queue_first(&hub->streams[i]);

        while (node != NULL) {
            struct watch_stream *stream = stream_of(node);

            node = ms_queue_next(&hub->streams[i], node);
            if (stream->has_failed || hub->is_draining) {
                stream->calls->on_end(stream->ctx, stream->has_failed && !stream->must_resume
                                                       ? WATCH_END_FAILED
                                                       : WATCH_END_SHUTDOWN);
            } else if (hub->is_in_outage && stream->ends_in_outage) {
                stream->calls->on_end(stream->ctx, WATCH_END_OUTAGE);
            }
        }
    }
}
