/*
 * watch: what happens to a key, or to all below a prefix, as server-sent events (WHATWG HTML 9.2).
 *
 *   id: 42
 *   event: put
 *   data: {"key":"/a","value":"dg==","create_revision":42,"mod_revision":42,"version":1}
 *
 * The id is the revision up to which everything has been said, so of several events of one revision
 * the last one has it. A client that lost the connection names it, and goes on without a gap; hence
 * it gets one as soon as it is connected, and now and then while nothing happens.
 */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "apid/rest/list.h"
#include "apid/rest/private.h"
#include "common/decimal.h"

struct follower {
    struct call call;
    struct watch_stream stream;
    bool has_begun; /* the head is sent */
};

static const struct response events_head = {.status = 200, .type = RESPONSE_EVENTS};

/* ---- what is said ---------------------------------------------------------------------------- */

static void finish(struct follower *follower)
{
    const struct call *call = &follower->call;

    watch_stream_fini(&follower->stream);
    ms_metrics_count_request(call->rest->metrics, MS_ROUTE_OTHER, events_head.status);
    http_end(call->exchange, &events_head);
}

static void send_text(struct follower *follower, const char *text)
{
    follower->has_begun = true;
    http_send(follower->call.exchange, &events_head, text, strlen(text));
}

/* False: out of memory. */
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
    struct follower *follower = ctx;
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
        http_send(follower->call.exchange, &events_head, text.text, text.len_bytes);
    } else {
        finish(follower); /* the client comes again, and goes on where this has ended */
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

/* A client that asks again from there gets 410. */
static void on_compacted(void *ctx, int64_t id, uint64_t compact_revision)
{
    struct follower *follower = ctx;
    char text[96];

    (void)id;
    (void)snprintf(text, sizeof(text),
                   "event: compacted\ndata: {\"compact_revision\":%" PRIu64 "}\n\n",
                   compact_revision);
    send_text(follower, text);
    finish(follower);
}

static void on_end(void *ctx, enum watch_end why)
{
    struct follower *follower = ctx;

    (void)why;
    if (follower->has_begun) {
        finish(follower);
    } else {
        watch_stream_fini(&follower->stream);
        call_reject(&follower->call, API_ERROR_BUSY);
    }
}

static size_t unsent(const void *ctx)
{
    return http_unsent(((const struct follower *)ctx)->call.exchange);
}

/* ---- beginning and end ----------------------------------------------------------------------- */

static void reject_compacted(struct follower *follower, uint64_t compact_revision)
{
    char text[128];
    const int len_bytes = snprintf(
        text, sizeof(text),
        "{\"error\":\"the revision was compacted\",\"code\":410,\"compact_revision\":%" PRIu64
        "}\n",
        compact_revision);
    const struct response response = {
        .status = 410, .type = RESPONSE_JSON, .body = text, .body_bytes = (size_t)len_bytes};

    watch_stream_fini(&follower->stream);
    call_respond(&follower->call, &response);
}

/* The watches know where history stands. */
static void begin(void *ctx)
{
    struct follower *follower = ctx;
    const struct api_request *request = &follower->call.request;
    struct watch_hub *hub = follower->call.rest->watches;
    const uint64_t from = request->from != 0 ? request->from : watch_revision(hub) + 1;
    uint8_t end[MS_KEY_BYTES_MAX + 1];
    struct watch_request wanted = {
        .range = {.key = request->key, .key_bytes = request->key_bytes, .end = end},
        .from = from,
        .flags = WATCH_PROGRESS,
    };
    int64_t id;
    char text[96];

    if (from < watch_oldest_revision(hub)) {
        reject_compacted(follower, watch_oldest_revision(hub));
        return;
    }
    if (request->is_prefix) {
        wanted.range.end_bytes = list_prefix_end(request->key, request->key_bytes, end);
    }
    if (watch_add(&follower->stream, &wanted, &id) != MS_OK) {
        on_end(follower, WATCH_FAILS);
        return;
    }
    (void)snprintf(text, sizeof(text), ": watching from %" PRIu64 "\nid: %" PRIu64 "\n\n", from,
                   from - 1);
    send_text(follower, text);
}

static const struct watch_calls watch_calls = {
    .on_ready = begin,
    .on_events = on_events,
    .on_compacted = on_compacted,
    .on_progress = on_progress,
    .on_end = on_end,
    .unsent = unsent,
};

static void on_sent(void *memory)
{
    watch_stream_drained(&((struct follower *)memory)->stream);
}

static void on_stalled(void *memory)
{
    send_text(memory, "event: error\ndata: {\"error\":\"the stream was not read for too long\"}\n\n");
    finish(memory);
}

static void on_gone(void *memory)
{
    watch_stream_fini(&((struct follower *)memory)->stream);
}

/* The last event that the client has got counts more than where it wanted to begin. */
static bool apply_last_event_id(const struct call *call, uint64_t *from)
{
    const struct request_text id = http_header(call->exchange, "last-event-id");
    uint64_t revision;

    if (id.len_bytes == 0) {
        return true;
    }
    if (!ms_decimal_parse(id.data, id.len_bytes, &revision) || revision == UINT64_MAX) {
        return false;
    }
    *from = revision + 1;
    return true;
}

void watch_start(const struct call *call)
{
    static const struct http_stream_events events = {
        .on_sent = on_sent, .on_stalled = on_stalled, .on_gone = on_gone};
    struct http_exchange exchange = call->exchange;
    struct watch_hub *hub = call->rest->watches;
    struct call known = *call;
    struct follower *follower;

    if (!apply_last_event_id(call, &known.request.from)) {
        call_reject(call, API_ERROR_BAD_EVENT_ID);
        return;
    }
    if (http_is_head(exchange)) {
        call_respond(call, &events_head);
        return;
    }
    follower = http_stream(&exchange, sizeof(*follower), &events);
    follower->call = known;
    follower->call.exchange = exchange;
    follower->stream =
        (struct watch_stream){.calls = &watch_calls, .ctx = follower, .pace = WATCH_OFTEN};
    watch_stream_init(hub, &follower->stream);
    if (watch_is_ready(hub)) {
        begin(follower);
    } else {
        watch_wait(&follower->stream);
    }
}
