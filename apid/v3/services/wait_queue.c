#include "apid/v3/services/wait_queue.h"

#include <string.h>

bool wait_queue_key_range(struct rpc *rpc, struct ms_bytes name, struct ms_key_range *out)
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

struct ms_op wait_queue_first_op(const struct ms_key_range *keys)
{
    return (struct ms_op){.kind = MS_OP_RANGE,
                          .range = *keys,
                          .get = {.limit = 1, .order = MS_ORDER_ASCEND, .target = MS_SORT_CREATE}};
}

void wait_queue_refresh(struct wait_queue *queue)
{
    for (; queue->watch_count > 0; queue->watch_count--) {
        (void)watch_cancel(&queue->stream, queue->watch_count);
    }
    watch_wait(&queue->stream);
}

bool wait_queue_watch(struct wait_queue *queue, const struct watch_request *request)
{
    struct watch_request with_id = *request;

    with_id.id = queue->watch_count + 1;
    if (watch_add(&queue->stream, &with_id, &queue->watch_count) != MS_OK) {
        rpc_reject(queue->rpc, V3_ERROR_BUSY);
        return false;
    }
    return true;
}

static void on_ready(void *ctx)
{
    const struct wait_queue *queue = ctx;

    queue->rpc->started = ms_clock_now();
    queue->read(queue->rpc);
}

static void on_events(void *ctx, const struct watch_message *message)
{
    struct wait_queue *queue = ctx;

    for (size_t i = 0; i < message->count && queue->watch_count > 0; i++) {
        if (queue->on_event == NULL || !queue->on_event(queue->rpc, &message->events[i]->event)) {
            wait_queue_refresh(queue);
        }
    }
}

static void on_compacted(void *ctx, int64_t id, uint64_t compact_revision)
{
    (void)id;
    (void)compact_revision;
    wait_queue_refresh(ctx);
}

static void on_denied(void *ctx, int64_t id, const struct store_result *denial)
{
    (void)id;
    rpc_reject(((struct wait_queue *)ctx)->rpc, v3_error_of_denial(denial));
}

static void on_end(void *ctx, enum watch_end reason)
{
    rpc_reject(((struct wait_queue *)ctx)->rpc,
               reason == WATCH_END_SHUTDOWN ? V3_ERROR_STOPPED : V3_ERROR_BUSY);
}

static size_t unsent(const void *ctx)
{
    return http_unsent(((const struct wait_queue *)ctx)->rpc->reply.exchange);
}

void wait_queue_init(struct wait_queue *queue)
{
    static const struct watch_calls calls = {
        .on_ready = on_ready,
        .on_events = on_events,
        .on_compacted = on_compacted,
        .on_denied = on_denied,
        .on_end = on_end,
        .unsent = unsent,
    };

    queue->stream = (struct watch_stream){.calls = &calls,
                                          .ctx = queue,
                                          .client = queue->rpc->reply.exchange,
                                          .user = queue->rpc->user,
                                          .origin = queue->rpc->origin};
    watch_stream_init(queue->rpc->v3->watches, &queue->stream);
    http_detect_disconnect(queue->rpc->reply.exchange);
}

void wait_queue_fini(struct wait_queue *queue)
{
    watch_stream_fini(&queue->stream);
}
