/*
 * The Watch service. On one bidirectional stream, the client creates and cancels watches and
 * receives their events.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "apid/v3/services/operation.h"
#include "apid/v3/services/services.h"
#include "apid/watch/watch.h"
#include "common/v3/proto.h"

/* Arena limit for building one response, excluding the keys and values themselves. */
#define MESSAGE_ARENA_BYTES ((size_t)512 << 20)

/* State of one Watch stream, which lives as long as the call. */
struct watcher {
    struct rpc *rpc;
    struct watch_stream stream;
};

/* ---- events ---- */

/* Storage for the messages that an Event message points to. */
struct event_kvs {
    struct v3_key_value kv;
    struct v3_key_value prev;
};

/* Converts the event at index `at` to an Event message, which points into `kvs`. */
static struct v3_event convert_event(const struct watch_message *message, size_t at,
                                     struct event_kvs *kvs)
{
    const struct ms_event *event = &message->events[at]->event;
    const struct ms_kv tombstone = {.key = event->kv.key,
                                    .key_bytes = event->kv.key_bytes,
                                    .mod_revision = event->kv.mod_revision};
    struct v3_event out = {.type = event->deleted ? V3_EVENT_DELETE : V3_EVENT_PUT, .kv = &kvs->kv};

    v3_convert_kv(event->deleted ? &tombstone : &event->kv, &kvs->kv);
    if (message->has_prev && event->has_prev) {
        v3_convert_kv(&event->prev, &kvs->prev);
        out.prev_kv = &kvs->prev;
    }
    return out;
}

/*
 * Returns the protobuf encoding of the `events` field for a message with one event. The encoding is
 * cached in the event, so that all watches that receive the event share it. Returns NULL if only
 * one watch receives the event, or if memory is exhausted.
 */
static const struct watch_encoding *shared_encoding(const struct watch_message *message)
{
    struct watch_encoding **encoding = &message->events[0]->encodings[message->has_prev];

    if (*encoding == NULL && message->events[0]->refs > 1) {
        struct event_kvs kvs;
        struct v3_event event = convert_event(message, 0, &kvs);
        const struct v3_watch_response response = {.events = {.items = &event, .count = 1}};
        const size_t len_bytes = v3_proto.max_encoded_bytes(&v3_watch_response_type, &response);

        *encoding = malloc(sizeof(**encoding) + len_bytes);
        if (*encoding != NULL) {
            (*encoding)->len_bytes =
                v3_proto.encode(&v3_watch_response_type, &response, (*encoding)->data, len_bytes);
        }
    }
    return *encoding;
}

static void send_one_event(struct rpc *rpc, const struct watch_message *message,
                           struct v3_watch_response *response)
{
    const struct watch_encoding *encoding =
        reply_is_grpc(&rpc->reply) ? shared_encoding(message) : NULL;
    struct event_kvs kvs;
    struct v3_event event;

    if (encoding != NULL) {
        rpc_send_with_fields(rpc, response, ms_bytes_of(encoding->data, encoding->len_bytes));
        return;
    }
    event = convert_event(message, 0, &kvs);
    response->events.items = &event;
    response->events.count = 1;
    rpc_send(rpc, response);
    response->events.items = NULL;
}

static void send_many_events(struct rpc *rpc, const struct watch_message *message,
                             struct v3_watch_response *response)
{
    struct v3_arena arena;
    struct event_kvs *kvs;

    v3_arena_init(&arena, MESSAGE_ARENA_BYTES);
    kvs = v3_arena_alloc(&arena, message->count * sizeof(*kvs));
    response->events.items = v3_arena_alloc(&arena, message->count * sizeof(struct v3_event));
    response->events.count = message->count;
    if (kvs != NULL && response->events.items != NULL) {
        for (size_t i = 0; i < message->count; i++) {
            response->events.items[i] = convert_event(message, i, &kvs[i]);
        }
        rpc_send(rpc, response);
    } else {
        rpc_reject(rpc, V3_ERROR_BUSY);
    }
    v3_arena_fini(&arena);
}

static void on_events(void *ctx, const struct watch_message *message)
{
    struct rpc *rpc = ((struct watcher *)ctx)->rpc;
    struct v3_watch_response response = {.header = rpc_header(rpc, message->revision),
                                         .watch_id = message->id,
                                         .fragment = message->is_fragment};

    if (message->count == 1) {
        send_one_event(rpc, message, &response);
    } else {
        send_many_events(rpc, message, &response);
    }
}

static void on_compacted(void *ctx, int64_t id, uint64_t compact_revision)
{
    struct watcher *watcher = ctx;
    const struct v3_watch_response response = {.header = rpc_header(watcher->rpc, 0),
                                               .watch_id = id,
                                               .canceled = true,
                                               .compact_revision = (int64_t)compact_revision};

    rpc_send(watcher->rpc, &response);
}

/* Tells the client that it may not watch the keys. `id` is WATCH_ALL if no watch was created. */
static void send_denial(struct rpc *rpc, int64_t id, enum v3_error error)
{
    static const char *const code_names[] = {[V3_INVALID_ARGUMENT] = "InvalidArgument",
                                             [V3_PERMISSION_DENIED] = "PermissionDenied",
                                             [V3_RESOURCE_EXHAUSTED] = "ResourceExhausted",
                                             [V3_UNAUTHENTICATED] = "Unauthenticated"};
    struct v3_watch_response response = {.header =
                                             rpc_header(rpc, store_known_revision(rpc->v3->store)),
                                         .watch_id = id,
                                         .created = id == WATCH_ALL,
                                         .canceled = true};
    char reason[160];

    /*
     * Keep this format exactly. etcd's Go client matches the text to decide whether to log in
     * again.
     */
    (void)snprintf(reason, sizeof(reason), "rpc error: code = %s desc = %s",
                   code_names[v3_error_code(error)], v3_error_text(error));
    response.cancel_reason = ms_bytes_of_text(reason);
    ms_metrics_add(rpc->v3->metrics, MS_METRIC_AUTH_DENIALS, error == V3_ERROR_PERMISSION_DENIED);
    rpc_send(rpc, &response);
}

static void on_denied(void *ctx, int64_t id, const struct store_result *denial)
{
    struct rpc *rpc = ((struct watcher *)ctx)->rpc;

    /* A client never resumes a canceled watch, but it does reopen a stream, and logs in first. */
    if (denial->code == MS_RESULT_NO_CREDENTIALS || denial->code == MS_RESULT_INVALID_TOKEN) {
        rpc_reject(rpc, V3_ERROR_LOGIN_ENDED);
    } else if (denial->code == MS_RESULT_TENANT_SUSPENDED) {
        rpc_reject(rpc, V3_ERROR_TENANT_SUSPENDED);
    } else {
        send_denial(rpc, id, v3_error_of_denial(denial));
    }
}

static void on_progress(void *ctx, int64_t id, uint64_t revision)
{
    struct watcher *watcher = ctx;
    const struct v3_watch_response response = {.header = rpc_header(watcher->rpc, revision),
                                               .watch_id = id};

    rpc_send(watcher->rpc, &response);
}

static void on_end(void *ctx, enum watch_end reason)
{
    struct watcher *watcher = ctx;

    rpc_reject(watcher->rpc, reason == WATCH_END_SHUTDOWN ? V3_ERROR_STOPPED : V3_ERROR_BUSY);
}

static size_t unsent(const void *ctx)
{
    const struct watcher *watcher = ctx;

    return http_unsent(watcher->rpc->reply.exchange);
}

/* ---- requests ---------------------------------------------------------------------------- */

static unsigned flags_of(const struct v3_watch_create_request *request)
{
    unsigned flags = (request->prev_kv ? WATCH_PREV_KV : 0u) |
                     (request->progress_notify ? WATCH_PROGRESS : 0u) |
                     (request->fragment ? WATCH_FRAGMENTS : 0u);

    for (size_t i = 0; i < request->filters.count; i++) {
        if (request->filters.items[i] == V3_FILTER_NOPUT) {
            flags |= WATCH_NO_PUTS;
        } else if (request->filters.items[i] == V3_FILTER_NODELETE) {
            flags |= WATCH_NO_DELETES;
        }
    }
    return flags;
}

/*
 * Returns true for etcd's Go client, which sends a client-api-version header. Go programs might
 * rely on receiving past events in one large message, as they do from etcd. Other clients reject
 * messages of several megabytes, so they need smaller ones.
 */
static bool accepts_large_messages(const struct rpc *rpc)
{
    return http_is_multiplexed(rpc->reply.exchange) &&
           http_header(rpc->reply.exchange, "client-api-version").data != NULL;
}

/*
 * Returns the cancel reason for a watch that could not be created, using etcd's text where one
 * exists.
 */
static const char *reason_of(int rc)
{
    switch (rc) {
    case MS_EEXIST:
        return "mvcc: duplicate watch ID provided on the WatchStream";
    case MS_ECOMPACTED:
        return v3_error_text(V3_ERROR_COMPACTED);
    case MS_EINVAL:
        return "mvcc: watcher range is empty";
    default:
        return v3_error_text(V3_ERROR_BUSY);
    }
}

static void create_watch(struct watcher *watcher, const struct v3_watch_create_request *request)
{
    static const uint8_t zero[] = {0};
    struct rpc *rpc = watcher->rpc;
    /*
     * Read the current revision once, and use it for both the watch's start and the response
     * header. The client expects to receive every event after the revision in that header.
     */
    const uint64_t current = watch_revision(rpc->v3->watches);
    /* As in etcd, an empty key means the key that consists of one zero byte. */
    const struct ms_bytes key =
        request->key.len_bytes > 0 ? request->key : ms_bytes_of(zero, sizeof(zero));
    const struct watch_request watch = {
        .range = {.key = key.data,
                  .key_bytes = key.len_bytes,
                  .end = request->range_end.data,
                  .end_bytes = request->range_end.len_bytes},
        .from = request->start_revision > 0 ? (uint64_t)request->start_revision : current + 1,
        .id = request->watch_id,
        .flags = flags_of(request) | (accepts_large_messages(rpc) ? WATCH_BATCH : 0u),
    };
    struct v3_watch_response response = {.header = rpc_header(rpc, current), .created = true};
    const int rc = request->start_revision < 0
                       ? MS_ECOMPACTED
                       : watch_add(&watcher->stream, &watch, &response.watch_id);

    if (rc != MS_OK) {
        response.watch_id = WATCH_ALL;
        response.canceled = true;
        response.cancel_reason = ms_bytes_of_text(reason_of(rc));
    }
    rpc_respond(rpc, &response);
}

static void cancel_watch(struct watcher *watcher, int64_t id)
{
    struct rpc *rpc = watcher->rpc;
    const struct v3_watch_response response = {
        .header = rpc_header(rpc, watch_revision(rpc->v3->watches)),
        .watch_id = id,
        .canceled = true};

    if (watch_cancel(&watcher->stream, id)) {
        rpc_send(rpc, &response);
    }
    rpc_done(rpc);
}

static void serve(void *ctx)
{
    struct watcher *watcher = ctx;
    struct rpc *rpc = watcher->rpc;
    const struct v3_watch_request *request = rpc->request;

    if (request->which == V3_WATCH_CREATE && request->create_request != NULL) {
        create_watch(watcher, request->create_request);
    } else if (request->which == V3_WATCH_CANCEL && request->cancel_request != NULL) {
        cancel_watch(watcher, request->cancel_request->watch_id);
    } else {
        if (request->which == V3_WATCH_PROGRESS) {
            watch_stream_request_progress(&watcher->stream);
        }
        rpc_done(rpc);
    }
}

static void on_sent(struct rpc *rpc)
{
    watch_stream_drained(&((struct watcher *)rpc->state)->stream);
}

static void on_call_end(struct rpc *rpc)
{
    struct watcher *watcher = rpc->state;

    watch_stream_fini(&watcher->stream);
}

/* Creates the stream's state when its first request arrives. */
static struct watcher *create(struct rpc *rpc)
{
    static const struct watch_calls calls = {
        .on_ready = serve,
        .on_events = on_events,
        .on_compacted = on_compacted,
        .on_denied = on_denied,
        .on_progress = on_progress,
        .on_end = on_end,
        .unsent = unsent,
    };
    struct watcher *watcher = http_alloc(rpc->reply.exchange, sizeof(*watcher));

    *watcher = (struct watcher){
        .rpc = rpc,
        .stream = {.calls = &calls,
                   .ctx = watcher,
                   .client = rpc->reply.exchange,
                   .interval = WATCH_INTERVAL_CONFIGURED},
    };
    watch_stream_init(rpc->v3->watches, &watcher->stream);
    rpc->state = watcher;
    rpc->stays_open = true;
    rpc->on_sent = on_sent;
    rpc->on_call_end = on_call_end;
    /* Detect a disconnect even if no response is ever sent. */
    http_detect_disconnect(rpc->reply.exchange);
    return watcher;
}

void v3_watch(struct rpc *rpc)
{
    struct watcher *watcher = rpc->state != NULL ? rpc->state : create(rpc);

    if (rpc->denial != V3_ERROR_NONE) {
        send_denial(rpc, WATCH_ALL, rpc->denial);
        rpc_done(rpc);
        return;
    }
    watcher->stream.user = rpc->user;
    watcher->stream.origin = rpc->origin;
    if (watch_is_ready(rpc->v3->watches)) {
        serve(watcher);
    } else {
        watch_wait(&watcher->stream);
    }
}
