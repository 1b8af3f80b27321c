/*
 * The LeaseKeepAlive stream, through which a client renews its leases.
 *
 * A client uses one stream for all its leases. Renewals start without waiting for earlier results,
 * so that several share one confirmation of the leader. Responses are sent in request order.
 */
#include <stdlib.h>

#include "apid/v3/rpc/streams.h"
#include "apid/v3/services/services.h"
#include "common/kv/result_code.h"

/*
 * Limit on the lease renewals in progress across all streams, so that renewals cannot delay other
 * writes for long. Each stream can always have one renewal in progress, even above this limit.
 * A stream whose renewals are delayed has a higher limit, because an unread one protects no lease.
 */
#define RENEWALS_MAX         256
#define DELAYED_RENEWALS_MAX 4096

/* State of one keep-alive stream, which lives as long as the call. */
struct keepalive_stream {
    struct rpc *rpc;
    struct ms_queue renewals; /* Renewals whose response has not been sent, oldest first. */
    /*
     * True while store_renew_lease() is running. That function can invoke the completion callback
     * before it returns.
     */
    bool is_starting;
    /*
     * True if the stream's current request has not been completed yet, so its next request must
     * wait.
     */
    bool is_request_pending;
};

struct renewal {
    struct ms_queue_node node;
    struct keepalive_stream *keepalive_stream;
    struct store_renewal request;
    bool is_delayed;
    bool is_done;
    enum v3_error error;
    uint64_t revision;
    /* The lease's TTL, or 0 if the lease no longer exists. A missing lease is not an error. */
    uint64_t ttl_s;
};

static struct renewal *oldest(const struct keepalive_stream *keepalive_stream)
{
    struct ms_queue_node *node = ms_queue_first(&keepalive_stream->renewals);

    return node != NULL ? MS_CONTAINER_OF(node, struct renewal, node) : NULL;
}

/* Cancels and frees a renewal. Returns the next renewal in the queue, or NULL. */
static struct renewal *destroy(struct renewal *renewal)
{
    struct ms_queue_node *next =
        ms_queue_next(&renewal->keepalive_stream->renewals, &renewal->node);

    if (!renewal->is_done) {
        store_cancel_renewal(&renewal->request);
    }
    ms_queue_remove(&renewal->node);
    renewal->keepalive_stream->rpc->v3->renewals--;
    free(renewal);
    return next != NULL ? MS_CONTAINER_OF(next, struct renewal, node) : NULL;
}

/*
 * Sends the responses to completed renewals, in request order. Then starts the stream's next
 * request, unless the limit on renewals in progress (RENEWALS_MAX) prevents it.
 */
static void send_completed(struct keepalive_stream *keepalive_stream)
{
    struct rpc *rpc = keepalive_stream->rpc;
    struct renewal *renewal = oldest(keepalive_stream);

    for (; renewal != NULL && renewal->is_done; renewal = destroy(renewal)) {
        const struct v3_lease_keep_alive_response response = {
            .header = rpc_header(rpc, renewal->revision),
            .id = (int64_t)renewal->request.lease,
            .ttl = (int64_t)renewal->ttl_s};

        if (renewal->error != V3_ERROR_NONE) {
            rpc_reject(rpc, renewal->error);
            return;
        }
        rpc_send(rpc, &response);
    }
    rpc->stays_open = renewal != NULL;
    rpc->awaits_store = renewal != NULL;
    if (!keepalive_stream->is_request_pending) {
        rpc_process_requests(rpc);
    } else if (renewal == NULL ||
               rpc->v3->renewals < (renewal->is_delayed ? DELAYED_RENEWALS_MAX : RENEWALS_MAX)) {
        keepalive_stream->is_request_pending = false;
        rpc_done(rpc);
    }
}

static void on_renewed(void *ctx, const struct store_result *result)
{
    struct renewal *renewal = ctx;

    renewal->is_done = true;
    renewal->revision = result->revision;
    renewal->ttl_s = result->remaining_ms / 1000;
    if (result->status != STORE_OK) {
        renewal->error = v3_error_of_store(result->status);
    } else if (result->code != MS_RESULT_OK && result->code != MS_RESULT_LEASE_NOT_FOUND) {
        renewal->error = v3_error_of_result(result->code);
    }
    if (!renewal->keepalive_stream->is_starting) {
        send_completed(renewal->keepalive_stream);
    }
}

static void on_delayed(void *ctx)
{
    struct renewal *renewal = ctx;
    struct keepalive_stream *stream = renewal->keepalive_stream;
    const bool is_newest = ms_queue_next(&stream->renewals, &renewal->node) == NULL;

    renewal->is_delayed = true;
    if (!is_newest || stream->is_request_pending || !streams_end_if_rejected(stream->rpc)) {
        send_completed(stream);
    }
}

static void on_call_end(struct rpc *rpc)
{
    struct renewal *renewal = oldest(rpc->state);

    while (renewal != NULL) {
        renewal = destroy(renewal);
    }
}

static struct keepalive_stream *create(struct rpc *rpc)
{
    struct keepalive_stream *keepalive_stream =
        http_alloc(rpc->reply.exchange, sizeof(*keepalive_stream));

    *keepalive_stream = (struct keepalive_stream){.rpc = rpc};
    ms_queue_init(&keepalive_stream->renewals);
    rpc->state = keepalive_stream;
    rpc->on_call_end = on_call_end;
    return keepalive_stream;
}

void v3_lease_keep_alive(struct rpc *rpc)
{
    const struct v3_lease_keep_alive_request *request = rpc->request;
    struct keepalive_stream *keepalive_stream = rpc->state != NULL ? rpc->state : create(rpc);
    struct renewal *renewal;

    if (rpc->v3->is_draining && oldest(keepalive_stream) != NULL) {
        /*
         * End the stream during a graceful shutdown. A busy stream would otherwise never become
         * idle, and would block the shutdown.
         */
        rpc_reject(rpc, V3_ERROR_STOPPED);
        return;
    }
    renewal = calloc(1, sizeof(*renewal));
    if (renewal == NULL) {
        rpc_reject(rpc, V3_ERROR_BUSY);
        return;
    }
    renewal->keepalive_stream = keepalive_stream;
    renewal->request.call =
        (struct store_call){.done = on_renewed,
                            .ctx = renewal,
                            .origin = rpc->origin,
                            .client = rpc->reply.exchange,
                            .flow = http_connection_number(rpc->reply.exchange),
                            .waits_for_leader = rpc->waits_for_leader,
                            .deadline = ms_clock_add_ms(rpc->started, rpc->timeout_ms)};
    renewal->request.lease = (uint64_t)request->id;
    renewal->request.on_delayed = on_delayed;
    renewal->request.user = rpc->user;
    ms_queue_append(&keepalive_stream->renewals, &renewal->node);
    rpc->v3->renewals++;
    keepalive_stream->is_request_pending = true;
    keepalive_stream->is_starting = true;
    store_renew_lease(rpc->v3->store, &renewal->request);
    keepalive_stream->is_starting = false;
    send_completed(keepalive_stream);
}
