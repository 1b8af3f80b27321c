#include "apid/v3/rpc/streams.h"

/* The status page is polled, because apid is not notified of leader changes. */
#define POLL_INTERVAL_MS 100

/* Calls that require a leader are ended after this many election timeouts without one. */
#define LEADERLESS_TIMEOUTS_MAX 3

static enum streams_leader get_leader_state(struct v3 *v3, struct ms_instant now)
{
    const struct ms_raft_status *raft = rpc_raft_status(v3);
    const struct ms_instant since = {.ns = raft->leaderless_since_ns};

    if (raft->leader != 0) {
        return STREAMS_HAS_LEADER;
    }
    return since.ns != 0 && ms_clock_elapsed_ms(since, now) >
                                LEADERLESS_TIMEOUTS_MAX * v3->election_timeout_ms
               ? STREAMS_LEADERLESS_TOO_LONG
               : STREAMS_LEADERLESS;
}

static void notify_leader_change(struct rpc *rpc)
{
    if (rpc->v3->leader == STREAMS_LEADERLESS_TOO_LONG && rpc_requires_leader(rpc)) {
        rpc_reject(rpc, V3_ERROR_NO_LEADER);
    } else if (rpc->on_leader != NULL) {
        rpc->on_leader(rpc);
    }
}

/*
 * Ends a call during a drain. A call that is waiting for the store is ended by a later poll, after
 * its result has arrived.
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

void streams_add(struct rpc *rpc, uint64_t timeout_ms)
{
    ms_queue_append(&rpc->v3->streams, &rpc->stream);
    if (timeout_ms != 0) {
        rpc->deadline = ms_clock_add_ms(ms_clock_now(), timeout_ms);
        update_earliest_deadline(rpc);
    }
}

/* Calls `visit` for every long-lived call. The callback may end that call and others. */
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
    enum streams_leader leader;

    if (v3->is_draining) {
        for_each_stream(v3, end_for_drain);
    }
    if (ms_queue_is_empty(&v3->streams) || now.ns < v3->poll_at.ns) {
        return;
    }
    v3->poll_at = ms_clock_add_ms(now, POLL_INTERVAL_MS);
    if (v3->earliest_deadline.ns != 0 && v3->earliest_deadline.ns <= now.ns) {
        v3->earliest_deadline.ns = 0;
        for_each_stream(v3, end_if_expired);
    }
    leader = get_leader_state(v3, now);
    if (leader != v3->leader) {
        v3->leader = leader;
        for_each_stream(v3, notify_leader_change);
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
