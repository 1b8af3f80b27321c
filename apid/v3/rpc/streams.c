#include "apid/v3/rpc/streams.h"

#include <stdio.h>

#include "apid/v3/rpc/access.h"

/* Interval at which the deadlines of long-lived calls are checked. */
#define POLL_INTERVAL_MS 100

/*
 * Interval at which a space character is sent on a JSON stream, so that a reverse proxy does not
 * close the stream as idle.
 */
#define KEEPALIVE_INTERVAL_MS 15000

bool streams_end_if_rejected(struct rpc *rpc)
{
    const uint32_t kind = access_gate_of(rpc);
    /* A member that is behind proposes a new stream's renewals before it sends the client away. */
    const uint32_t stream = (kind & GATE_RENEWAL) != 0 && rpc->has_processed ? GATE_STREAM : 0;
    const char *reason = store_gate_reason(
        rpc->v3->store, kind | stream | (rpc->requires_leader ? GATE_NEEDS_LEADER : 0));
    char text[160];

    if (reason == NULL) {
        return false;
    }
    /* For MS_OUTAGE_NO_LEADER, this produces the exact error text that etcd clients check for. */
    (void)snprintf(text, sizeof(text), "etcdserver: %s", reason);
    rpc_end(rpc, V3_UNAVAILABLE, text);
    return true;
}

static void notify_health_change(struct rpc *rpc)
{
    if (!streams_end_if_rejected(rpc) && rpc->on_health_change != NULL) {
        rpc->on_health_change(rpc);
    }
}

/*
 * Ends an RPC because apid is shutting down. If the RPC is waiting for a result from the store, a
 * later streams_poll() ends the RPC after the result has arrived.
 */
static void end_for_drain(struct rpc *rpc)
{
    if (rpc->pending_call == NULL && !rpc->awaits_store) {
        rpc_reject(rpc, V3_ERROR_STOPPED);
    }
}

static void update_earliest_deadline(const struct rpc *rpc)
{
    struct ms_instant *earliest = &rpc->v3->earliest_deadline;

    if (earliest->ns == 0 || rpc->deadline.ns < earliest->ns) {
        *earliest = rpc->deadline;
    }
}

static void end_if_expired(struct rpc *rpc)
{
    if (rpc->deadline.ns == 0) {
        return;
    }
    if (rpc->deadline.ns <= ms_clock_now().ns) {
        rpc_reject(rpc, V3_ERROR_DEADLINE);
    } else {
        update_earliest_deadline(rpc);
    }
}

/*
 * Sends a space character on a proxied JSON stream, so that the proxy does not close the stream as
 * idle. JSON allows whitespace between messages.
 *
 * The space is not a problem even for a client that expects exactly one message per HTTP chunk.
 * Such a client cannot work behind a proxy anyway, because proxies do not preserve chunk
 * boundaries.
 */
static void keep_proxy_alive(struct rpc *rpc)
{
    const struct reply *reply = &rpc->reply;

    if (!reply_is_grpc(reply) && reply->call->streams != V3_STREAMS_NOTHING &&
        http_unsent(reply->exchange) == 0 && http_is_proxied(reply->exchange)) {
        const struct response headers = reply_headers(reply);

        rpc->has_sent = true;
        http_send(reply->exchange, &headers, " ", 1);
    }
}

void streams_add(struct rpc *rpc, uint64_t timeout_ms)
{
    if (ms_queue_is_empty(&rpc->v3->streams)) {
        rpc->v3->keepalive_at = ms_clock_add_ms(ms_clock_now(), KEEPALIVE_INTERVAL_MS);
    }
    ms_queue_append(&rpc->v3->streams, &rpc->stream);
    if (timeout_ms != 0) {
        rpc->deadline = ms_clock_add_ms(ms_clock_now(), timeout_ms);
        update_earliest_deadline(rpc);
    }
}

/* Calls `visit` for every long-lived RPC. `visit` may end the visited RPC or any other RPC. */
static void for_each_stream(struct v3 *v3, void (*visit)(struct rpc *rpc))
{
    struct ms_queue unvisited;
    struct ms_queue_node *node;

    ms_queue_init(&unvisited);
    ms_queue_append_all(&unvisited, &v3->streams);
    while ((node = ms_queue_first(&unvisited)) != NULL) {
        ms_queue_remove(node);
        ms_queue_append(&v3->streams, node);
        visit(MS_CONTAINER_OF(node, struct rpc, stream));
    }
}

void streams_poll(struct v3 *v3, struct ms_instant now)
{
    const uint32_t gate_state = store_gate_state(v3->store);

    if (v3->is_draining) {
        for_each_stream(v3, end_for_drain);
    }
    if (v3->gate_state != gate_state) {
        v3->gate_state = gate_state;
        for_each_stream(v3, notify_health_change);
    }
    if (now.ns < v3->poll_at.ns) {
        return;
    }
    v3->poll_at = ms_clock_add_ms(now, POLL_INTERVAL_MS);
    if (v3->earliest_deadline.ns != 0 && v3->earliest_deadline.ns <= now.ns) {
        v3->earliest_deadline.ns = 0;
        for_each_stream(v3, end_if_expired);
    }
    if (v3->keepalive_at.ns <= now.ns) {
        v3->keepalive_at = ms_clock_add_ms(now, KEEPALIVE_INTERVAL_MS);
        for_each_stream(v3, keep_proxy_alive);
    }
}

int streams_next_due_ms(const struct v3 *v3, struct ms_instant now)
{
    if (ms_queue_is_empty(&v3->streams)) {
        return -1;
    }
    /* Round up, because waking early would waste an event loop iteration. */
    return v3->poll_at.ns > now.ns ? (int)ms_clock_elapsed_ms(now, v3->poll_at) + 1 : 0;
}
