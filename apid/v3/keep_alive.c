/*
 * keep_alive: the stream by which a client renews its leases.
 *
 * A renewal is an entry of the log, and a client has one stream for all its leases. So many are
 * under way at a time, and share a sync; their answers go out in the order of the requests.
 */
#include <stdlib.h>

#include "apid/v3/services.h"
#include "common/kv/result_code.h"

/* Under way for all streams, beside one for each: others' writes wait behind no more than these. */
#define RENEWALS_MAX 256

/* Lives as long as the call. */
struct keeper {
    struct rpc *rpc;
    struct ms_queue renewals; /* the oldest first */
    bool is_proposing;        /* the store may answer before it returns */
    bool holds_request;       /* the next one is not taken until a renewal is answered */
};

struct renewal {
    struct ms_queue_node node;
    struct keeper *keeper;
    struct store_proposal proposal;
    bool is_done;
    enum v3_error error;
    uint64_t revision;
    uint64_t ttl_s; /* 0: the lease is gone, which is no error */
};

static struct renewal *oldest(const struct keeper *keeper)
{
    struct ms_queue_node *node = ms_queue_first(&keeper->renewals);

    return node != NULL ? MS_QUEUE_OWNER(node, struct renewal, node) : NULL;
}

/* Returns the one behind it, or NULL. */
static struct renewal *destroy(struct renewal *renewal)
{
    struct ms_queue_node *next = ms_queue_next(&renewal->keeper->renewals, &renewal->node);

    if (!renewal->is_done) {
        store_cancel(&renewal->proposal.call);
    }
    ms_queue_remove(&renewal->node);
    renewal->keeper->rpc->v3->renewals--;
    free(renewal);
    return next != NULL ? MS_QUEUE_OWNER(next, struct renewal, node) : NULL;
}

/* Answers what can be answered, and takes more requests if there is room for them. */
static void go_on(struct keeper *keeper)
{
    struct rpc *rpc = keeper->rpc;
    struct renewal *renewal = oldest(keeper);

    for (; renewal != NULL && renewal->is_done; renewal = destroy(renewal)) {
        const struct v3_lease_keep_alive_response response = {
            .header = rpc_header(rpc, renewal->revision),
            .id = (int64_t)renewal->proposal.command.lease.lease,
            .ttl = (int64_t)renewal->ttl_s};

        if (renewal->error != V3_ERROR_NONE) {
            rpc_reject(rpc, renewal->error);
            return;
        }
        rpc_send(rpc, &response);
    }
    rpc->lasts = renewal != NULL;
    rpc->awaits_store = renewal != NULL;
    if (!keeper->holds_request) {
        rpc_go_on(rpc);
    } else if (renewal == NULL || rpc->v3->renewals < RENEWALS_MAX) {
        keeper->holds_request = false;
        rpc_done(rpc);
    }
}

static void on_renewed(void *ctx, const struct store_result *result)
{
    struct renewal *renewal = ctx;
    struct ms_lease_result lease = {0};

    renewal->is_done = true;
    renewal->revision = result->revision;
    if (result->status != STORE_OK) {
        renewal->error = v3_error_of_store(result->status);
    } else if (result->code == MS_RESULT_OK) {
        if (ms_lease_result_decode(result->body, result->body_bytes, &lease) != MS_OK) {
            renewal->error = V3_ERROR_FAILED;
        }
        renewal->ttl_s = lease.ttl_s;
    } else if (result->code != MS_RESULT_LEASE_NOT_FOUND) {
        renewal->error = v3_error_of_result(result->code);
    }
    if (!renewal->keeper->is_proposing) {
        go_on(renewal->keeper);
    }
}

static void on_over(struct rpc *rpc)
{
    struct renewal *renewal = oldest(rpc->state);

    while (renewal != NULL) {
        renewal = destroy(renewal);
    }
}

static struct keeper *create(struct rpc *rpc)
{
    struct keeper *keeper = http_alloc(rpc->reply.exchange, sizeof(*keeper));

    *keeper = (struct keeper){.rpc = rpc};
    ms_queue_init(&keeper->renewals);
    rpc->state = keeper;
    rpc->on_over = on_over;
    return keeper;
}

void v3_lease_keep_alive(struct rpc *rpc)
{
    const struct v3_lease_keep_alive_request *request = rpc->request;
    struct keeper *keeper = rpc->state != NULL ? rpc->state : create(rpc);
    struct renewal *renewal;

    if (rpc->v3->is_draining && oldest(keeper) != NULL) {
        rpc_reject(rpc, V3_ERROR_STOPPED); /* a busy stream would never come to rest */
        return;
    }
    renewal = calloc(1, sizeof(*renewal));
    if (renewal == NULL) {
        rpc_reject(rpc, V3_ERROR_BUSY);
        return;
    }
    renewal->keeper = keeper;
    renewal->proposal.call =
        (struct store_call){.done = on_renewed,
                            .ctx = renewal,
                            .deadline = ms_clock_add_ms(rpc->started, rpc->timeout_ms)};
    renewal->proposal.command =
        (struct ms_command){.kind = MS_COMMAND_LEASE_RENEW, .lease.lease = (uint64_t)request->id};
    ms_queue_append(&keeper->renewals, &renewal->node);
    rpc->v3->renewals++;
    keeper->holds_request = true;
    keeper->is_proposing = true;
    store_propose(rpc->v3->store, &renewal->proposal);
    keeper->is_proposing = false;
    go_on(keeper);
}
