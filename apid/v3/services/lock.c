/*
 * The Lock service and the Campaign method. A candidate joins a wait queue (wait_queue.h) and
 * receives its response when it reaches the front. Each candidate watches only its own key and its
 * predecessor's key, so releasing a lock wakes a single candidate.
 */
#include "apid/v3/rpc/access.h"
#include "apid/v3/services/services.h"
#include "apid/v3/services/ticket.h"
#include "apid/v3/services/wait_queue.h"

/* TTL of the lease that is granted if the request has no lease, as in etcd. */
#define DEFAULT_TTL_S 60

struct candidate {
    struct wait_queue queue;
    /* The client's request. A Lock request is stored as a Campaign request without a value. */
    struct v3_campaign_request request;
    /* Manages this call's key in the wait queue (see ticket.h). NULL until the call has a lease. */
    struct ticket *ticket;
    /* The state of this call's key in the wait queue, as of the last ticket_write(). */
    struct ticket_position position;
    /*
     * The two parts of the transaction that reads the queue of clients waiting for the lock.
     * `is_queued` checks that this call's key is still in the queue. `predecessor` finds the key
     * just ahead of this call's key.
     */
    struct ms_compare is_queued;
    struct ms_op predecessor;
};

static void on_call_end(struct rpc *rpc)
{
    struct candidate *candidate = rpc->state;

    wait_queue_fini(&candidate->queue);
    if (candidate->ticket != NULL) {
        ticket_release(candidate->ticket);
    }
}

/* ---- waiting --------------------------------------------------------------------------------- */

static void respond_acquired(struct rpc *rpc, uint64_t revision)
{
    struct candidate *candidate = rpc->state;
    struct v3_response_header *header = rpc_header(rpc, revision);
    const struct ms_key_range key = ticket_key(candidate->ticket);
    struct v3_leader_key leader = {.name = candidate->request.name,
                                   .key = {.data = key.key, .len_bytes = key.key_bytes},
                                   .rev = (int64_t)candidate->position.create_revision,
                                   .lease = candidate->request.lease};

    /*
     * Do not grant the lock after the client's deadline, because the client would discard the
     * response. The periodic deadline check normally ends such a call, but it might not have run
     * yet.
     */
    if (rpc->deadline.ns != 0 && rpc->deadline.ns <= ms_clock_now().ns) {
        rpc_reject(rpc, V3_ERROR_DEADLINE);
        return;
    }
    ticket_grant(candidate->ticket);
    if (rpc->reply.call->id == V3_CALL_LOCK) {
        rpc_respond(rpc, &(struct v3_lock_response){.header = header, .key = leader.key});
    } else {
        rpc_respond(rpc, &(struct v3_campaign_response){.header = header, .leader = &leader});
    }
}

/*
 * Sets *out to the key read by the last operation of a transaction. Returns false if that operation
 * read no key.
 */
static bool get_last_read_key(const struct ms_op_result *txn, struct ms_kv *out)
{
    struct ms_result_list results = txn->list;
    struct ms_op_result result;
    bool has_key = false;

    while (ms_result_list_next(&results, &result)) {
        has_key = ms_kv_list_next(&result.kvs, out);
    }
    return has_key;
}

static void on_queue_read(struct rpc *rpc, const struct store_result *result)
{
    struct candidate *candidate = rpc->state;
    struct watch_request watch = {.range = ticket_key(candidate->ticket),
                                  .from = result->op->revision + 1,
                                  .flags = WATCH_NO_PUTS};
    struct ms_kv predecessor;

    if ((result->op->flags & MS_OP_RESULT_SUCCEEDED) == 0) {
        /*
         * Write this call's key in the lock's wait queue again, because the key was deleted, or was
         * overwritten by another call. The write fails if the lease no longer exists.
         */
        ticket_write(candidate->ticket);
    } else if (!get_last_read_key(result->op, &predecessor)) {
        respond_acquired(rpc, result->op->revision);
    } else if (wait_queue_watch(&candidate->queue, &watch)) {
        watch.range =
            (struct ms_key_range){.key = predecessor.key, .key_bytes = predecessor.key_bytes};
        (void)wait_queue_watch(&candidate->queue, &watch);
    }
}

/*
 * Reads the key that is just ahead of this call's key in the lock's wait queue. The same
 * transaction first checks that this call's key has not been changed or deleted.
 */
static void read_predecessor(struct rpc *rpc)
{
    struct candidate *candidate = rpc->state;
    struct ms_op *predecessor = &candidate->predecessor;

    candidate->is_queued = (struct ms_compare){.target = MS_COMPARE_MOD,
                                               .range = ticket_key(candidate->ticket),
                                               .number = candidate->position.mod_revision};
    *predecessor = wait_queue_first_op(&candidate->queue.keys);
    predecessor->flags = MS_OP_KEYS_ONLY;
    predecessor->get.order = MS_ORDER_DESCEND;
    predecessor->get.filter.max_create_revision = candidate->position.create_revision - 1;
    rpc->op = (struct ms_op){.kind = MS_OP_TXN,
                             .txn = {.compares = &candidate->is_queued,
                                     .compare_count = 1,
                                     .success = {predecessor, 1}}};
    rpc_operate(rpc, false, on_queue_read);
}

/* ---- joining the queue ---- */

static void on_enqueued(struct rpc *rpc, const struct ticket_position *position)
{
    struct candidate *candidate = rpc->state;

    candidate->position = *position;
    if (position->is_first) {
        respond_acquired(rpc, position->revision);
    } else {
        wait_queue_refresh(&candidate->queue);
    }
}

static void enqueue(struct rpc *rpc, bool owns_lease)
{
    struct candidate *candidate = rpc->state;
    const struct ticket_options options = {.queue = candidate->queue.keys,
                                           .lease = (uint64_t)candidate->request.lease,
                                           .owns_lease = owns_lease,
                                           .value = candidate->request.value,
                                           .on_written = on_enqueued};

    candidate->ticket = ticket_create(rpc, &options);
    if (candidate->ticket == NULL) {
        rpc_reject(rpc, V3_ERROR_BUSY);
    } else {
        ticket_write(candidate->ticket);
    }
}

static void on_granted(struct rpc *rpc, const struct store_result *result)
{
    struct candidate *candidate = rpc->state;
    struct ms_lease_result lease;

    if (ms_lease_result_decode(result->body, result->body_bytes, &lease) != MS_OK) {
        rpc_reject(rpc, V3_ERROR_FAILED);
        return;
    }
    candidate->request.lease = (int64_t)lease.lease;
    enqueue(rpc, true);
}

static void grant_lease(struct rpc *rpc, const struct store_result *result)
{
    const struct ms_command grant = {.kind = MS_COMMAND_LEASE_GRANT,
                                     .lease.ttl_s =
                                         ms_lease_ttl(DEFAULT_TTL_S, rpc->v3->election_timeout_ms)};

    (void)result;
    rpc_propose(rpc, &grant, on_granted);
}

static void begin(struct rpc *rpc, const struct v3_campaign_request *request)
{
    struct candidate *candidate;
    struct ms_key_range keys;

    if (!wait_queue_key_range(rpc, request->name, &keys)) {
        return;
    }
    candidate = http_alloc(rpc->reply.exchange, sizeof(*candidate));
    *candidate = (struct candidate){.queue = {.rpc = rpc, .keys = keys, .read = read_predecessor},
                                    .request = *request};
    wait_queue_init(&candidate->queue);
    rpc->state = candidate;
    rpc->on_call_end = on_call_end;
    if (rpc->v3->abandoned_count >= TICKETS_ABANDONED_MAX) {
        rpc_reject(rpc, V3_ERROR_BUSY);
    } else if (request->lease != 0) {
        enqueue(rpc, false);
    } else if (keys.key_bytes + TICKET_LEASE_DIGITS_MAX > MS_KEY_BYTES_MAX) {
        rpc_reject(rpc, V3_ERROR_KEY_TOO_LONG);
    } else {
        /*
         * Check the permissions before granting a lease, so that a denied call leaves no lease
         * behind. The lock key contains the lease ID and is not known yet, so check the whole key
         * range of the wait queue. The delete below is only checked, never executed. It stands for
         * both read and write access.
         */
        rpc->op = (struct ms_op){.kind = MS_OP_DELETE_RANGE, .flags = MS_OP_PREV_KV, .range = keys};
        access_require_op(rpc, grant_lease);
    }
}

void v3_election_campaign(struct rpc *rpc)
{
    begin(rpc, rpc->request);
}

void v3_lock(struct rpc *rpc)
{
    const struct v3_lock_request *request = rpc->request;

    begin(rpc, &(struct v3_campaign_request){.name = request->name, .lease = request->lease});
}

/* ---- Unlock ---- */

static void on_unlocked(struct rpc *rpc, const struct store_result *result)
{
    rpc_respond(rpc, &(struct v3_unlock_response){.header = rpc_header(rpc, result->op->revision)});
}

void v3_unlock(struct rpc *rpc)
{
    const struct ms_bytes key = ((const struct v3_unlock_request *)rpc->request)->key;

    rpc->op = (struct ms_op){.kind = MS_OP_DELETE_RANGE,
                             .range = {.key = key.data, .key_bytes = key.len_bytes}};
    rpc_operate(rpc, false, on_unlocked);
}
