#include "apid/store/barrier.h"

#include <assert.h>
#include <string.h>

/*
 * A READ_INDEX request is sent while another is outstanding only if responses take at least this
 * long.
 */
#define OVERLAP_MIN_NS UINT64_C(5000000)
/*
 * Once this many READ_INDEX requests are outstanding, a minimum interval between requests applies.
 */
#define OVERLAP_BURST 8

static struct barrier_read *op_of(struct ms_queue_node *node)
{
    return MS_CONTAINER_OF(node, struct barrier_read, node);
}

void barrier_init(struct barrier *barrier, const struct barrier_port *port, enum ms_read_mode mode)
{
    *barrier = (struct barrier){.port = *port, .mode = mode};
    ms_queue_init(&barrier->for_store);
    ms_queue_init(&barrier->for_index_request);
    ms_queue_init(&barrier->for_index_response);
    ms_queue_init(&barrier->for_applied);
}

/*
 * Gets the store's applied index, up to which it can serve reads. Returns false if the store cannot
 * be read.
 */
static bool get_applied(const struct barrier *barrier, raft_index *applied)
{
    if (barrier->port.store_waits) {
        *applied = UINT64_MAX;
        return barrier->store_open;
    }
    return barrier->port.applied(barrier->port.ctx, applied);
}

static bool has_applied(const struct barrier *barrier, raft_index index)
{
    raft_index applied;

    return get_applied(barrier, &applied) && applied >= index;
}

/*
 * Returns true once the store's applied index has reached barrier->floor, the lowest index at which
 * reads are allowed. A store that is being rebuilt starts below that index. Reading it too early
 * could return older data than clients have already seen.
 */
static bool passes_floor(struct barrier *barrier)
{
    if (!barrier->floor_passed) {
        barrier->floor_passed = has_applied(barrier, barrier->floor);
    }
    return barrier->floor_passed;
}

bool barrier_allows_stale(struct barrier *barrier)
{
    raft_index applied;

    /* has_applied() would rely on storaged to wait, but a serializable read carries no index. */
    if (barrier->stale_floor != 0 && barrier->port.applied(barrier->port.ctx, &applied) &&
        applied >= barrier->stale_floor) {
        barrier->stale_floor = 0;
    }
    return barrier->stale_floor == 0;
}

static bool is_sole_voter(const struct ms_raft_status *status)
{
    return status->sole_voter != 0 && (status->leader == status->self || status->log_full != 0);
}

/*
 * Returns true if the leader lease in `status` has not expired yet. This proves that this node was
 * still the leader when the caller read `status`, so the commit index in `status` can be used for a
 * linearizable read.
 */
static bool holds_lease(const struct barrier *barrier, const struct ms_raft_status *status)
{
    return barrier->mode == MS_READ_LEASE && status->role == MS_RAFT_LEADER &&
           barrier->port.now(barrier->port.ctx).ns < status->lease_end_ns;
}

enum barrier_wait barrier_check(struct barrier *barrier, bool serializable, raft_index *index)
{
    const struct ms_raft_status *status;

    if (!barrier->store_open) {
        return BARRIER_FOR_STORE;
    }
    *index = 0;
    if (serializable) {
        return BARRIER_NOW;
    }
    status = barrier->port.status(barrier->port.ctx);
    if (status == NULL) {
        return BARRIER_FOR_INDEX;
    }
    if (is_sole_voter(status) && status->member_count <= 1) {
        /*
         * This node is the only member, and it applies each write before acknowledging it. The
         * store thus has all acknowledged writes, unless storaged is rebuilding it. To cover a
         * rebuild, wait until the store has applied barrier->floor, the minimum index that storaged
         * has set for reads.
         */
        *index = barrier->floor;
        return passes_floor(barrier) ? BARRIER_NOW : BARRIER_FOR_APPLIED;
    }
    if (is_sole_voter(status) || holds_lease(barrier, status)) {
        /*
         * Wait until the commit index has been applied. Another member might have acknowledged a
         * write that this node has not applied yet.
         */
        *index = status->commit > barrier->floor ? status->commit : barrier->floor;
        return has_applied(barrier, *index) ? BARRIER_NOW : BARRIER_FOR_APPLIED;
    }
    return BARRIER_FOR_INDEX;
}

enum barrier_wait barrier_check_from(struct barrier *barrier, raft_index from, raft_index *index)
{
    if (!barrier->store_open) {
        return BARRIER_FOR_STORE;
    }
    *index = from > barrier->floor ? from : barrier->floor;
    return has_applied(barrier, *index) ? BARRIER_NOW : BARRIER_FOR_APPLIED;
}

void barrier_add(struct barrier *barrier, struct barrier_read *op, enum barrier_wait gate,
                 raft_index index)
{
    switch (gate) {
    case BARRIER_FOR_STORE:
        ms_queue_append(&barrier->for_store, &op->node);
        break;
    case BARRIER_FOR_INDEX:
        ms_queue_append(&barrier->for_index_request, &op->node);
        break;
    case BARRIER_FOR_APPLIED:
        op->index = index;
        ms_queue_append(&barrier->for_applied, &op->node);
        break;
    case BARRIER_NOW:
        assert(gate != BARRIER_NOW);
        break;
    }
}

void barrier_remove(struct barrier_read *op)
{
    ms_queue_remove(&op->node);
}

static void serve(struct barrier *barrier, struct barrier_read *op)
{
    ms_queue_remove(&op->node);
    barrier->port.serve(barrier->port.ctx, op);
}

/* Returns the lowest index that a read is waiting for, or 0 if no read is waiting. */
static raft_index lowest_awaited_index(const struct barrier *barrier)
{
    raft_index lowest = 0;

    for (struct ms_queue_node *node = ms_queue_first(&barrier->for_applied); node != NULL;
         node = ms_queue_next(&barrier->for_applied, node)) {
        raft_index index = op_of(node)->index;

        if (lowest == 0 || index < lowest) {
            lowest = index;
        }
    }
    return lowest;
}

/*
 * Serves the reads that were waiting for a log index that has now been applied. Stops early if this
 * event loop iteration reaches its limit on the number of bytes read.
 *
 * The serve callback can cancel other reads, so the next read is looked up only after the callback
 * returns.
 */
static void serve_applied(struct barrier *barrier, raft_index applied)
{
    struct ms_queue_node *node = ms_queue_first(&barrier->for_applied);
    struct ms_queue due;
    struct ms_queue *rest;

    ms_queue_init(&due);
    while (node != NULL) {
        struct ms_queue_node *next = ms_queue_next(&barrier->for_applied, node);

        if (applied >= op_of(node)->index) {
            ms_queue_remove(node);
            ms_queue_append(&due, node);
        }
        node = next;
    }
    while ((node = ms_queue_first(&due)) != NULL && barrier->store_open &&
           barrier->port.has_budget(barrier->port.ctx)) {
        serve(barrier, op_of(node));
    }
    rest = barrier->store_open ? &barrier->for_applied : &barrier->for_store;
    ms_queue_append_all(&due, rest); /* keep the unserved reads at the front of the queue */
    ms_queue_append_all(rest, &due);
}

/*
 * Returns true if another READ_INDEX may be sent now.
 *
 * On a fast network, new reads wait for the outstanding request and then share the next one, which
 * saves CPU time. On a slow network, that wait would add as much as one round trip to a read, so
 * several requests may be outstanding. They are spaced out in time, so that a burst of reads does
 * not reach BARRIER_REQUESTS_MAX at once.
 */
static bool may_request_index(const struct barrier *barrier)
{
    const size_t count = barrier->request_count;

    if (count == 0) {
        return true;
    }
    if (barrier->response_ns < OVERLAP_MIN_NS || count == BARRIER_REQUESTS_MAX) {
        return false;
    }
    return count < OVERLAP_BURST ||
           barrier->port.now(barrier->port.ctx).ns - barrier->requests[count - 1].sent_at.ns >=
               barrier->response_ns / (BARRIER_REQUESTS_MAX - OVERLAP_BURST);
}

static void request_index(struct barrier *barrier)
{
    const uint64_t id = barrier->last_request + 1;
    struct ms_queue_node *node;

    if (!barrier->port.request_index(barrier->port.ctx, id)) {
        return;
    }
    barrier->last_request = id;
    barrier->requests[barrier->request_count++] =
        (struct barrier_request){.id = id, .sent_at = barrier->port.now(barrier->port.ctx)};
    while ((node = ms_queue_first(&barrier->for_index_request)) != NULL) {
        ms_queue_remove(node);
        op_of(node)->request = id;
        ms_queue_append(&barrier->for_index_response, node);
    }
}

/* Forgets a READ_INDEX and all earlier ones. Returns false if the request is not outstanding. */
static bool complete_request(struct barrier *barrier, uint64_t id)
{
    size_t at = 0;
    uint64_t took_ns;

    while (at < barrier->request_count && barrier->requests[at].id != id) {
        at++;
    }
    if (at == barrier->request_count) {
        return false;
    }
    took_ns = barrier->port.now(barrier->port.ctx).ns - barrier->requests[at].sent_at.ns;
    barrier->response_ns = took_ns < barrier->response_ns
                               ? took_ns
                               : barrier->response_ns + (took_ns - barrier->response_ns) / 4;
    barrier->request_count -= at + 1;
    memmove(barrier->requests, barrier->requests + at + 1,
            barrier->request_count * sizeof(barrier->requests[0]));
    return true;
}

void barrier_pump(struct barrier *barrier)
{
    raft_index applied;

    if (!ms_queue_is_empty(&barrier->for_applied) && get_applied(barrier, &applied)) {
        serve_applied(barrier, applied);
    }
    if (!ms_queue_is_empty(&barrier->for_index_request) && may_request_index(barrier)) {
        request_index(barrier);
    }
    if (barrier->applied_request == 0 && !ms_queue_is_empty(&barrier->for_applied) &&
        barrier->port.wait_applied(barrier->port.ctx, barrier->last_request + 1,
                                   lowest_awaited_index(barrier))) {
        barrier->applied_request = ++barrier->last_request;
    }
}

void barrier_on_ready(struct barrier *barrier, uint64_t request, raft_index index, uint32_t reason)
{
    struct ms_queue released;
    struct ms_queue_node *node;
    raft_index applied;

    if (!complete_request(barrier, request)) {
        return;
    }
    ms_queue_init(&released);
    while ((node = ms_queue_first(&barrier->for_index_response)) != NULL &&
           op_of(node)->request <= request) {
        ms_queue_remove(node);
        ms_queue_append(&released, node);
    }
    while ((node = ms_queue_first(&released)) != NULL) {
        ms_queue_remove(node);
        if (reason == 0 && barrier->port.on_index != NULL) {
            barrier->port.on_index(barrier->port.ctx, op_of(node));
        }
        if (reason != 0) {
            barrier->port.reject(barrier->port.ctx, op_of(node), reason);
        } else if (barrier->store_open) {
            op_of(node)->index = index;
            ms_queue_append(&barrier->for_applied, node);
        } else {
            ms_queue_append(&barrier->for_store, node);
        }
    }
    if (get_applied(barrier, &applied)) {
        serve_applied(barrier, applied);
    }
}

void barrier_on_wait_done(struct barrier *barrier, uint64_t request, raft_index applied)
{
    if (request != barrier->applied_request) {
        return;
    }
    barrier->applied_request = 0;
    serve_applied(barrier, applied);
}

void barrier_on_raft_replaced(struct barrier *barrier)
{
    barrier->request_count = 0;
    /*
     * Requeue the reads that were waiting for a READ_INDEX response, ahead of newer reads. The next
     * READ_INDEX request will cover them.
     */
    ms_queue_append_all(&barrier->for_index_response, &barrier->for_index_request);
    ms_queue_append_all(&barrier->for_index_request, &barrier->for_index_response);
}

void barrier_on_store_replaced(struct barrier *barrier)
{
    barrier->applied_request = 0;
}

void barrier_on_store_opened(struct barrier *barrier, raft_index floor, bool is_new)
{
    struct ms_queue waiting;
    struct ms_queue_node *node;
    raft_index applied;

    barrier->store_open = true;
    if (is_new) {
        barrier->floor = floor;
        barrier->floor_passed = false;
    }
    if (get_applied(barrier, &applied)) {
        serve_applied(barrier, applied);
    }

    ms_queue_init(&waiting);
    ms_queue_append_all(&waiting, &barrier->for_store);
    while ((node = ms_queue_first(&waiting)) != NULL) {
        struct barrier_read *op = op_of(node);
        raft_index index = 0;
        enum barrier_wait gate =
            op->from != 0
                ? barrier_check_from(barrier, op->from, &index)
                : barrier_check(barrier, op->serializable && barrier_allows_stale(barrier), &index);

        ms_queue_remove(node);
        if (gate == BARRIER_NOW && barrier->port.has_budget(barrier->port.ctx)) {
            op->index = index;
            barrier->port.serve(barrier->port.ctx, op);
        } else {
            barrier_add(barrier, op, gate == BARRIER_NOW ? BARRIER_FOR_APPLIED : gate, index);
        }
    }
}

void barrier_on_store_closed(struct barrier *barrier)
{
    barrier->store_open = false;
    /*
     * Move the reads that are waiting for a log index to be applied to the queue of reads that wait
     * for the store to reopen. For simplicity, the index that each read needs is computed again
     * when the store reopens.
     */
    ms_queue_append_all(&barrier->for_store, &barrier->for_applied);
    barrier->applied_request = 0;
}
