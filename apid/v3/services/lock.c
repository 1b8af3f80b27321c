/*
 * The Lock service and the Campaign method. A candidate joins a wait queue (wait_queue.h) and
 * receives its response when it reaches the front. Each candidate watches only its own key and its
 * predecessor's key, so releasing a lock wakes a single candidate.
 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "apid/v3/services/services.h"
#include "apid/v3/services/wait_queue.h"

/* TTL of the lease that is granted if the request has no lease, as in etcd. */
#define DEFAULT_TTL_S 60

/* Maximum size of the lease ID suffix of a key: a sign, the hex digits and a NUL. */
#define LEASE_TEXT_BYTES 18

struct candidate {
    struct wait_queue queue;
    /* A Lock request is stored as a Campaign request without a value. */
    struct v3_campaign_request request;
    struct ms_key_range key;
    /* Create revision of the candidate's key while it waits, and 0 otherwise. */
    uint64_t create_revision;
    /* The comparison (is_queued) and the operations (ops) of the transaction in progress. */
    struct ms_compare is_queued;
    struct ms_op ops[2];
    uint8_t key_buf[];
};

static void enqueue(struct rpc *rpc);

/* ---- leaving the queue ---- */

/*
 * State of a proposal that deletes the key of a canceled candidate. This state outlives the call.
 */
struct withdrawal {
    const struct v3 *v3;
    struct store_proposal proposal;
    struct ms_compare is_first;
    struct ms_op txn;
    struct ms_op find;
    struct ms_op delete;
    uint8_t keys[];
};

/*
 * Called when the deletion of a canceled candidate's key completes. A failure is ignored, because
 * the key is deleted when its lease expires.
 */
static void on_withdrawn(void *ctx, const struct store_result *result)
{
    (void)result;
    free(ctx);
}

static void propose(struct withdrawal *w, const struct ms_op *op, store_done *done)
{
    w->proposal = (struct store_proposal){
        .call = {.done = done,
                 .ctx = w,
                 .deadline = ms_clock_add_ms(ms_clock_now(), w->v3->timeout_ms)},
        .command.kind = MS_COMMAND_OP,
        .op = op};
    store_propose(w->v3->store, &w->proposal);
}

static void on_own_key_read(void *ctx, const struct store_result *result)
{
    struct ms_kv_list found = result->op != NULL ? result->op->kvs : (struct ms_kv_list){0};
    struct withdrawal *w = ctx;
    struct ms_kv own_key;

    if (!ms_kv_list_next(&found, &own_key)) {
        free(w);
        return;
    }
    w->is_first.number = own_key.create_revision - 1;
    propose(w, &w->txn, on_withdrawn);
}

/*
 * Deletes the key of a candidate whose call ended while waiting, unless the key is now first in the
 * queue. In that case the client may have retried on another member and acquired the lock.
 */
static void withdraw(const struct v3 *v3, const struct candidate *candidate)
{
    const size_t key_bytes = candidate->key.key_bytes;
    struct ms_key_range queue_range = candidate->queue.keys;
    struct withdrawal *w = calloc(1, sizeof(*w) + key_bytes + queue_range.end_bytes);

    if (w == NULL) {
        return;
    }
    /* The queue's prefix is also a prefix of the candidate's key. */
    queue_range.key = memcpy(w->keys, candidate->key.key, key_bytes);
    queue_range.end = memcpy(w->keys + key_bytes, queue_range.end, queue_range.end_bytes);
    w->is_first = (struct ms_compare){.target = MS_COMPARE_CREATE,
                                      .relation = MS_RELATION_GREATER,
                                      .range = queue_range,
                                      .number = candidate->create_revision - 1};
    w->delete = (struct ms_op){.kind = MS_OP_DELETE_RANGE,
                               .range = {.key = w->keys, .key_bytes = key_bytes}};
    w->txn = (struct ms_op){
        .kind = MS_OP_TXN,
        .txn = {.compares = &w->is_first, .compare_count = 1, .failure = {&w->delete, 1}}};
    w->find =
        (struct ms_op){.kind = MS_OP_RANGE, .flags = MS_OP_KEYS_ONLY, .range = w->delete.range};
    w->v3 = v3;
    if (candidate->create_revision != 0) {
        propose(w, &w->txn, on_withdrawn);
    } else {
        /* Send the read through the Raft log, so that it is ordered after the pending put. */
        propose(w, &w->find, on_own_key_read);
    }
}

static void on_call_end(struct rpc *rpc)
{
    struct candidate *candidate = rpc->state;
    const bool is_enqueuing = rpc->pending_call != NULL && candidate->key.key != NULL;

    wait_queue_fini(&candidate->queue);
    if (candidate->create_revision != 0 || is_enqueuing) {
        withdraw(rpc->v3, candidate);
    }
}

/* ---- waiting --------------------------------------------------------------------------------- */

static void respond_acquired(struct rpc *rpc, uint64_t revision)
{
    struct candidate *candidate = rpc->state;
    struct v3_response_header *header = rpc_header(rpc, revision);
    struct v3_leader_key leader = {
        .name = candidate->request.name,
        .key = {.data = candidate->key.key, .len_bytes = candidate->key.key_bytes},
        .rev = (int64_t)candidate->create_revision,
        .lease = candidate->request.lease};

    candidate->create_revision = 0;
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
    struct watch_request watch = {
        .range = candidate->key, .from = result->op->revision + 1, .flags = WATCH_NO_PUTS};
    struct ms_kv predecessor;

    if ((result->op->flags & MS_OP_RESULT_SUCCEEDED) == 0) {
        /*
         * The candidate's key was deleted, so create it again. The put fails if the lease has
         * expired.
         */
        enqueue(rpc);
    } else if (!get_last_read_key(result->op, &predecessor)) {
        respond_acquired(rpc, result->op->revision);
    } else if (wait_queue_watch(&candidate->queue, &watch)) {
        watch.range =
            (struct ms_key_range){.key = predecessor.key, .key_bytes = predecessor.key_bytes};
        (void)wait_queue_watch(&candidate->queue, &watch);
    }
}

/*
 * Reads the key that precedes the candidate in the queue, provided that the candidate's key still
 * exists.
 */
static void read_predecessor(struct rpc *rpc)
{
    struct candidate *candidate = rpc->state;
    struct ms_op *predecessor = &candidate->ops[0];

    candidate->is_queued = (struct ms_compare){
        .target = MS_COMPARE_CREATE, .range = candidate->key, .number = candidate->create_revision};
    *predecessor = wait_queue_first_op(&candidate->queue.keys);
    predecessor->flags = MS_OP_KEYS_ONLY;
    predecessor->get.order = MS_ORDER_DESCEND;
    predecessor->get.filter.max_create_revision = candidate->create_revision - 1;
    rpc->op = (struct ms_op){.kind = MS_OP_TXN,
                             .txn = {.compares = &candidate->is_queued,
                                     .compare_count = 1,
                                     .success = {predecessor, 1}}};
    rpc_operate(rpc, false, on_queue_read);
}

/* ---- joining the queue ---- */

static void on_enqueued(struct rpc *rpc, const struct store_result *result)
{
    struct candidate *candidate = rpc->state;
    struct ms_kv own_key;

    if (!get_last_read_key(result->op, &own_key)) {
        rpc_reject(rpc, V3_ERROR_FAILED);
        return;
    }
    candidate->create_revision = own_key.create_revision;
    wait_queue_refresh(&candidate->queue);
}

/*
 * Writes the candidate's key unless it already has the requested value, and reads its create
 * revision. An existing key keeps its position in the queue.
 */
static void enqueue(struct rpc *rpc)
{
    struct candidate *candidate = rpc->state;
    const struct v3_span value = candidate->request.value;
    const uint64_t lease = (uint64_t)candidate->request.lease;
    const bool is_negative = candidate->request.lease < 0;
    const size_t name_bytes = candidate->queue.keys.key_bytes;
    const int lease_bytes =
        snprintf((char *)candidate->key_buf + name_bytes, LEASE_TEXT_BYTES, "%s%" PRIx64,
                 is_negative ? "-" : "", is_negative ? -lease : lease);

    memcpy(candidate->key_buf, candidate->queue.keys.key, name_bytes);
    candidate->key = (struct ms_key_range){.key = candidate->key_buf,
                                           .key_bytes = name_bytes + (size_t)lease_bytes};
    candidate->create_revision = 0;
    candidate->is_queued = (struct ms_compare){.target = MS_COMPARE_VALUE,
                                               .range = candidate->key,
                                               .value = value.data,
                                               .value_bytes = value.len_bytes};
    candidate->ops[0] = (struct ms_op){
        .kind = MS_OP_PUT,
        .range = candidate->key,
        .put = {.value = value.data, .value_bytes = value.len_bytes, .lease = lease}};
    candidate->ops[1] =
        (struct ms_op){.kind = MS_OP_RANGE, .flags = MS_OP_KEYS_ONLY, .range = candidate->key};
    rpc->op = (struct ms_op){.kind = MS_OP_TXN,
                             .txn = {.compares = &candidate->is_queued,
                                     .compare_count = 1,
                                     .success = {&candidate->ops[1], 1},
                                     .failure = {candidate->ops, 2}}};
    rpc_operate(rpc, false, on_enqueued);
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
    enqueue(rpc);
}

static void begin(struct rpc *rpc, const struct v3_campaign_request *request)
{
    const struct ms_command grant = {.kind = MS_COMMAND_LEASE_GRANT,
                                     .lease.ttl_s =
                                         ms_lease_ttl(DEFAULT_TTL_S, rpc->v3->election_timeout_ms)};
    struct candidate *candidate;
    struct ms_key_range keys;

    if (!wait_queue_key_range(rpc, request->name, &keys)) {
        return;
    }
    candidate =
        http_alloc(rpc->reply.exchange, sizeof(*candidate) + keys.key_bytes + LEASE_TEXT_BYTES);
    *candidate = (struct candidate){.queue = {.rpc = rpc, .keys = keys, .read = read_predecessor},
                                    .request = *request};
    wait_queue_init(&candidate->queue);
    rpc->state = candidate;
    rpc->on_call_end = on_call_end;
    if (request->lease == 0) {
        rpc_propose(rpc, &grant, on_granted);
    } else {
        enqueue(rpc);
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
    const struct v3_span key = ((const struct v3_unlock_request *)rpc->request)->key;

    rpc->op = (struct ms_op){.kind = MS_OP_DELETE_RANGE,
                             .range = {.key = key.data, .key_bytes = key.len_bytes}};
    rpc_operate(rpc, false, on_unlocked);
}
