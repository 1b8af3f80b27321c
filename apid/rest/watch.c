/*
 * Streams changes to a key or a prefix as server-sent events (WHATWG HTML 9.2).
 *
 *   id: 42
 *   event: put
 *   data: {"key":"/a","value":"dg==","create_revision":42,"mod_revision":42,"version":1}
 *
 * The id field means that all events up to that revision have been sent. Only the last event of a
 * revision has an id. A client that reconnects sends its last id as Last-Event-ID and resumes
 * without a gap. The server also sends an id when the stream opens, and periodically while the
 * stream is idle.
 */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "apid/rest/list.h"
#include "apid/rest/private.h"
#include "common/base/decimal.h"

/* Buffer size for an error that contains the description of an outage. */
#define OUTAGE_TEXT_BYTES 256

struct event_stream {
    struct call call;
    struct watch_stream stream;
    bool headers_sent; /* The response headers have been sent. */
};

static const struct response event_headers = {.status = 200, .type = RESPONSE_EVENTS};

/* ---- sending events ---- */

static void finish(struct event_stream *event_stream)
{
    const struct call *call = &event_stream->call;

    watch_stream_fini(&event_stream->stream);
    ms_metrics_count_request(call->rest->metrics, MS_ROUTE_OTHER, event_headers.status);
    http_end(call->exchange, &event_headers);
}

static void send_text(struct event_stream *event_stream, const char *text)
{
    event_stream->headers_sent = true;
    http_send(event_stream->call.exchange, &event_headers, text, strlen(text));
}

/*
 * Appends one server-sent event to `text`. is_last marks the last event of its revision. Returns
 * false if memory is exhausted.
 */
static bool write_event(struct list *text, const struct ms_event *event, bool is_last)
{
    const struct ms_kv tombstone = {.key = event->kv.key,
                                    .key_bytes = event->kv.key_bytes,
                                    .mod_revision = event->kv.mod_revision};
    char id[32] = "";

    if (is_last) {
        (void)snprintf(id, sizeof(id), "id: %" PRIu64 "\n", event->kv.mod_revision);
    }
    return list_write(text, id) &&
           list_write(text, event->deleted ? "event: delete\ndata: " : "event: put\ndata: ") &&
           list_write_key(text, event->deleted ? &tombstone : &event->kv) &&
           list_write(text, "\n\n");
}

static void on_events(void *ctx, const struct watch_message *message)
{
    struct event_stream *event_stream = ctx;
    struct list text = {.text = NULL};
    bool ok = true;

    for (size_t i = 0; i < message->count && ok; i++) {
        const struct ms_event *event = &message->events[i]->event;
        const bool is_last =
            i + 1 < message->count
                ? message->events[i + 1]->event.kv.mod_revision != event->kv.mod_revision
                : !message->is_fragment;

        ok = write_event(&text, event, is_last);
    }
    if (ok) {
        http_send(event_stream->call.exchange, &event_headers, text.text, text.len_bytes);
    } else {
        /* The client will reconnect and resume from the last id that it received. */
        finish(event_stream);
    }
    list_fini(&text);
}

static void on_progress(void *ctx, int64_t id, uint64_t revision)
{
    char text[64];

    (void)id;
    (void)snprintf(text, sizeof(text), ":\nid: %" PRIu64 "\n\n", revision);
    send_text(ctx, text);
}

/*
 * Sends a `compacted` event and ends the stream. A client that retries from the same revision
 * receives 410.
 */
static void on_compacted(void *ctx, int64_t id, uint64_t compact_revision)
{
    struct event_stream *event_stream = ctx;
    char text[96];

    (void)id;
    (void)snprintf(text, sizeof(text),
                   "event: compacted\ndata: {\"compact_revision\":%" PRIu64 "}\n\n",
                   compact_revision);
    send_text(event_stream, text);
    finish(event_stream);
}

bool watch_reject_at_gate(const struct call *call)
{
    const char *reason = store_gate_reason(call->rest->store, WATCH_GATE);
    char text[OUTAGE_TEXT_BYTES];
    struct response response = {
        .status = 503, .type = RESPONSE_JSON, .body = text, .retry_after = true};

    if (reason != NULL) {
        response.body_bytes =
            (size_t)snprintf(text, sizeof(text), "{\"error\":\"%s\",\"code\":503}\n", reason);
        call_respond(call, &response);
    }
    return reason != NULL;
}

static void on_end(void *ctx, enum watch_end reason)
{
    struct event_stream *event_stream = ctx;
    const char *error = store_gate_reason(event_stream->call.rest->store, WATCH_GATE);
    char text[OUTAGE_TEXT_BYTES];

    if (!event_stream->headers_sent) {
        watch_stream_fini(&event_stream->stream);
        if (!watch_reject_at_gate(&event_stream->call)) {
            call_reject(&event_stream->call, API_ERROR_BUSY);
        }
        return;
    }
    if (reason == WATCH_END_OUTAGE && error != NULL) {
        (void)snprintf(text, sizeof(text),
                       "event: error\ndata: {\"error\":\"%s\",\"code\":503}\n\n", error);
        send_text(event_stream, text);
    }
    finish(event_stream);
}

/* Sends an `error` event and ends the stream. */
static void on_denied(void *ctx, int64_t id, const struct store_result *denial)
{
    struct event_stream *event_stream = ctx;
    const struct response error = response_error(
        denial->status != STORE_OK ? API_ERROR_BUSY : call_error_of_result(denial->code));
    char text[OUTAGE_TEXT_BYTES];

    (void)id;
    ms_metrics_add(event_stream->call.rest->metrics, MS_METRIC_AUTH_DENIALS, error.status == 403);
    (void)snprintf(text, sizeof(text), "event: error\ndata: %.*s\n", (int)error.body_bytes,
                   (const char *)error.body);
    send_text(event_stream, text);
    finish(event_stream);
}

static size_t unsent(const void *ctx)
{
    return http_unsent(((const struct event_stream *)ctx)->call.exchange);
}

/* ---- starting and ending a watch ---- */

struct ms_key_range watch_range_of(const struct call *call)
{
    const struct api_request *request = &call->request;
    struct ms_key_range range = {.key = request->key, .key_bytes = request->key_bytes};

    if (request->is_prefix) {
        uint8_t *end = http_alloc(call->exchange, request->key_bytes + 1);

        range.end = end;
        range.end_bytes = ms_key_prefix_end(request->key, request->key_bytes, end);
    }
    return range;
}

static void reject_compacted(struct event_stream *event_stream, uint64_t compact_revision)
{
    char text[128];
    const int len_bytes = snprintf(text, sizeof(text),
                                   "{\"error\":\"the requested revision has been "
                                   "compacted\",\"code\":410,\"compact_revision\":%" PRIu64 "}\n",
                                   compact_revision);
    const struct response response = {
        .status = 410, .type = RESPONSE_JSON, .body = text, .body_bytes = (size_t)len_bytes};

    watch_stream_fini(&event_stream->stream);
    call_respond(&event_stream->call, &response);
}

/*
 * Starts the watch. Called once the watch hub (apid's event dispatcher) knows the store's current
 * revision and its oldest uncompacted revision.
 */
static void start_watch(void *ctx)
{
    struct event_stream *event_stream = ctx;
    const struct api_request *request = &event_stream->call.request;
    struct watch_hub *hub = event_stream->call.rest->watches;
    const uint64_t from = request->from != 0 ? request->from : watch_revision(hub) + 1;
    struct watch_request watch = {
        .range = watch_range_of(&event_stream->call),
        .from = from,
        .flags = WATCH_PROGRESS,
    };
    int64_t id;
    char text[96];

    if (from < watch_oldest_revision(hub)) {
        reject_compacted(event_stream, watch_oldest_revision(hub));
        return;
    }
    if (watch_add(&event_stream->stream, &watch, &id) != MS_OK) {
        on_end(event_stream, WATCH_END_FAILED);
        return;
    }
    (void)snprintf(text, sizeof(text), ": watching from %" PRIu64 "\nid: %" PRIu64 "\n\n", from,
                   from - 1);
    send_text(event_stream, text);
}

static const struct watch_calls watch_calls = {
    .on_ready = start_watch,
    .on_events = on_events,
    .on_compacted = on_compacted,
    .on_denied = on_denied,
    .on_progress = on_progress,
    .on_end = on_end,
    .unsent = unsent,
};

static void on_sent(void *memory)
{
    watch_stream_drained(&((struct event_stream *)memory)->stream);
}

static void on_stalled(void *memory)
{
    send_text(memory,
              "event: error\ndata: {\"error\":\"the client stopped reading the stream\"}\n\n");
    finish(memory);
}

static void on_gone(void *memory)
{
    watch_stream_fini(&((struct event_stream *)memory)->stream);
}

/*
 * If the request has a Last-Event-ID header, sets *from to that ID plus one, which overrides the
 * `from` query parameter. Returns false if the header is malformed.
 */
static bool apply_last_event_id(const struct call *call, uint64_t *from)
{
    const struct ms_bytes id = http_header(call->exchange, "last-event-id");
    uint64_t revision;

    if (id.len_bytes == 0) {
        return true;
    }
    if (!ms_decimal_parse(ms_bytes_chars(id), id.len_bytes, &revision) || revision == UINT64_MAX) {
        return false;
    }
    *from = revision + 1;
    return true;
}

void watch_start(const struct call *call)
{
    static const struct http_stream_events events = {
        .on_sent = on_sent, .on_stalled = on_stalled, .on_gone = on_gone};
    struct watch_hub *hub = call->rest->watches;
    struct call resumed = *call;
    struct event_stream *event_stream;

    if (!apply_last_event_id(call, &resumed.request.from)) {
        call_reject(call, API_ERROR_BAD_EVENT_ID);
        return;
    }
    if (http_is_head(call->exchange)) {
        call_respond(call, &event_headers);
        return;
    }
    event_stream = http_stream(call->exchange, sizeof(*event_stream), &events);
    event_stream->call = resumed;
    if (!http_admit_long_lived(call->exchange, HTTP_SHARE_WAITING)) {
        call_reject(call, API_ERROR_STREAMS);
        return;
    }
    event_stream->stream = (struct watch_stream){.calls = &watch_calls,
                                                 .ctx = event_stream,
                                                 .interval = WATCH_INTERVAL_KEEPALIVE,
                                                 .ends_in_outage = true,
                                                 .client = call->exchange,
                                                 .user = call->user,
                                                 .origin = call->origin};
    watch_stream_init(hub, &event_stream->stream);
    if (watch_is_ready(hub)) {
        start_watch(event_stream);
    } else {
        watch_wait(&event_stream->stream);
    }
}
