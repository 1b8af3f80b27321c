/*
 * line: see line.h.
 */
#include "apid/v3/line.h"

#include <string.h>

bool line_keys(struct rpc *rpc, struct v3_span name, struct ms_key_range *out)
{
    const size_t len_bytes = name.len_bytes + 1;
    uint8_t *key = v3_arena_alloc(&rpc->arena, 2 * len_bytes);

    if (key == NULL || name.len_bytes == 0) {
        rpc_reject(rpc, key == NULL ? V3_ERROR_BUSY : V3_ERROR_EMPTY_KEY);
        return false;
    }
    memcpy(key, name.data, name.len_bytes);
    key[name.len_bytes] = '/';
    memcpy(key + len_bytes, name.data, name.len_bytes);
    key[len_bytes + name.len_bytes] = '/' + 1;
    *out = (struct ms_key_range){
        .key = key, .key_bytes = len_bytes, .end = key + len_bytes, .end_bytes = len_bytes};
    return true;
}

struct ms_op line_first(const struct ms_key_range *keys)
{
    return (struct ms_op){.kind = MS_OP_RANGE,
                          .range = *keys,
                          .get = {.limit = 1, .order = MS_ORDER_ASCEND, .target = MS_SORT_CREATE}};
}

void line_look(struct line *line)
{
    for (; line->watches > 0; line->watches--) {
        (void)watch_cancel(&line->stream, line->watches);
    }
    watch_wait(&line->stream);
}

bool line_watch(struct line *line, const struct watch_request *request)
{
    struct watch_request named = *request;

    named.id = line->watches + 1;
    if (watch_add(&line->stream, &named, &line->watches) != MS_OK) {
        rpc_reject(line->rpc, V3_ERROR_BUSY);
        return false;
    }
    return true;
}

static void on_ready(void *ctx)
{
    const struct line *line = ctx;

    line->rpc->started = ms_clock_now();
    line->read(line->rpc);
}

static void on_events(void *ctx, const struct watch_message *message)
{
    struct line *line = ctx;

    for (size_t i = 0; i < message->count && line->watches > 0; i++) {
        if (line->on_event == NULL || !line->on_event(line->rpc, &message->events[i]->event)) {
            line_look(line);
        }
    }
}

static void on_compacted(void *ctx, int64_t id, uint64_t compact_revision)
{
    (void)id;
    (void)compact_revision;
    line_look(ctx);
}

static void on_end(void *ctx, enum watch_end why)
{
    rpc_reject(((struct line *)ctx)->rpc, why == WATCH_STOPS ? V3_ERROR_STOPPED : V3_ERROR_BUSY);
}

static size_t unsent(const void *ctx)
{
    return http_unsent(((const struct line *)ctx)->rpc->reply.exchange);
}

void line_init(struct line *line)
{
    static const struct watch_calls calls = {
        .on_ready = on_ready,
        .on_events = on_events,
        .on_compacted = on_compacted,
        .on_end = on_end,
        .unsent = unsent,
    };

    line->stream = (struct watch_stream){.calls = &calls, .ctx = line};
    watch_stream_init(line->rpc->v3->watches, &line->stream);
    http_mind_client(line->rpc->reply.exchange);
}

void line_fini(struct line *line)
{
    watch_stream_fini(&line->stream);
}
