/*
 * The Election service, except Campaign, which is in lock.c. The leader of an election is the first
 * key in its wait queue (wait_queue.h).
 */
#include "apid/v3/services/operation.h"
#include "apid/v3/services/services.h"
#include "apid/v3/services/wait_queue.h"

/* ---- Proclaim and Resign ---- */

/*
 * Executes `op` on the key of the election's leader, provided that the key's create revision has
 * not changed since the leader won the election.
 */
static void execute_as_leader(struct rpc *rpc, const struct v3_leader_key *leader,
                              const struct ms_op *op, rpc_next *next)
{
    struct ms_compare *is_elected = http_alloc(rpc->reply.exchange, sizeof(*is_elected));
    struct ms_op *action = http_alloc(rpc->reply.exchange, sizeof(*action));

    if (leader == NULL) {
        rpc_reject(rpc, V3_ERROR_NO_LEADER_KEY);
        return;
    }
    *action = *op;
    action->range =
        (struct ms_key_range){.key = leader->key.data, .key_bytes = leader->key.len_bytes};
    *is_elected = (struct ms_compare){
        .target = MS_COMPARE_CREATE, .range = action->range, .number = (uint64_t)leader->rev};
    rpc->op =
        (struct ms_op){.kind = MS_OP_TXN,
                       .txn = {.compares = is_elected, .compare_count = 1, .success = {action, 1}}};
    rpc_operate(rpc, false, next);
}

static void on_proclaimed(struct rpc *rpc, const struct store_result *result)
{
    const struct v3_proclaim_response response = {.header = rpc_header(rpc, result->op->revision)};

    if ((result->op->flags & MS_OP_RESULT_SUCCEEDED) != 0) {
        rpc_respond(rpc, &response);
    } else {
        rpc_reject(rpc, V3_ERROR_NOT_ELECTED);
    }
}

void v3_election_proclaim(struct rpc *rpc)
{
    const struct v3_proclaim_request *request = rpc->request;
    const struct ms_op put = {
        .kind = MS_OP_PUT,
        .flags = MS_OP_IGNORE_LEASE,
        .put = {.value = request->value.data, .value_bytes = request->value.len_bytes}};

    execute_as_leader(rpc, request->leader, &put, on_proclaimed);
}

static void on_resigned(struct rpc *rpc, const struct store_result *result)
{
    rpc_respond(rpc, &(struct v3_resign_response){.header = rpc_header(rpc, result->op->revision)});
}

void v3_election_resign(struct rpc *rpc)
{
    const struct v3_resign_request *request = rpc->request;

    execute_as_leader(rpc, request->leader, &(struct ms_op){.kind = MS_OP_DELETE_RANGE},
                      on_resigned);
}

/* ---- Leader ---- */

static void on_leader(struct rpc *rpc, const struct store_result *result)
{
    struct ms_kv_list found = result->op->kvs;
    struct v3_key_value converted;
    struct ms_kv first;

    if (!ms_kv_list_next(&found, &first)) {
        rpc_reject(rpc, V3_ERROR_NO_ELECTION_LEADER);
        return;
    }
    v3_convert_kv(&first, &converted);
    rpc_respond(rpc, &(struct v3_leader_response){.header = rpc_header(rpc, result->op->revision),
                                                  .kv = &converted});
}

void v3_election_leader(struct rpc *rpc)
{
    const struct v3_leader_request *request = rpc->request;
    struct ms_key_range keys;

    if (wait_queue_key_range(rpc, request->name, &keys)) {
        rpc->op = wait_queue_first_op(&keys);
        rpc_operate(rpc, false, on_leader);
    }
}

/* ---- Observe ---- */

/* A leader's value of up to this size is sent even if the memory for streams is used up. */
#define SMALL_VALUE_BYTES 4096

struct observer {
    struct wait_queue queue;
    /* Create revision of the election leader's key, or 0 if the election has no candidate. */
    uint64_t leader_revision;
    /* Mod revision of the election leader's key, as last sent to the client. */
    uint64_t sent_revision;
};

static void send_leader(struct rpc *rpc, const struct ms_kv *leader, uint64_t revision)
{
    struct observer *observer = rpc->state;
    struct v3_key_value converted;

    if (leader->mod_revision != observer->sent_revision) {
        observer->sent_revision = leader->mod_revision;
        v3_convert_kv(leader, &converted);
        rpc_send(rpc, &(struct v3_leader_response){.header = rpc_header(rpc, revision),
                                                   .kv = &converted});
    }
}

static bool on_event(struct rpc *rpc, const struct ms_event *event)
{
    struct observer *observer = rpc->state;

    if (event->deleted) {
        return false;
    }
    if (observer->leader_revision == 0) {
        observer->leader_revision = event->kv.create_revision;
    }
    if (event->kv.create_revision == observer->leader_revision) {
        send_leader(rpc, &event->kv, event->kv.mod_revision);
    }
    return true;
}

static void on_queue_read(struct rpc *rpc, const struct store_result *result)
{
    struct observer *observer = rpc->state;
    struct watch_request watch = {.range = observer->queue.keys, .from = result->op->revision + 1};
    struct ms_kv_list found = result->op->kvs;
    struct ms_kv first;

    observer->leader_revision = 0;
    if (ms_kv_list_next(&found, &first)) {
        if (first.value_bytes > SMALL_VALUE_BYTES && !http_streams_have_space(rpc->v3->http, 0)) {
            rpc_reject(rpc, V3_ERROR_BUSY);
            return;
        }
        observer->leader_revision = first.create_revision;
        watch.range = (struct ms_key_range){.key = first.key, .key_bytes = first.key_bytes};
        send_leader(rpc, &first, result->op->revision);
    }
    (void)wait_queue_watch(&observer->queue, &watch);
}

static void read_queue(struct rpc *rpc)
{
    rpc->op = wait_queue_first_op(&((struct observer *)rpc->state)->queue.keys);
    rpc_operate(rpc, false, on_queue_read);
}

static void on_sent(struct rpc *rpc)
{
    watch_stream_drained(&((struct observer *)rpc->state)->queue.stream);
}

static void on_call_end(struct rpc *rpc)
{
    wait_queue_fini(&((struct observer *)rpc->state)->queue);
}

void v3_election_observe(struct rpc *rpc)
{
    const struct v3_leader_request *request = rpc->request;
    struct observer *observer = http_alloc(rpc->reply.exchange, sizeof(*observer));

    *observer = (struct observer){.queue = {.rpc = rpc, .read = read_queue, .on_event = on_event}};
    if (wait_queue_key_range(rpc, request->name, &observer->queue.keys)) {
        rpc->state = observer;
        rpc->on_sent = on_sent;
        rpc->on_call_end = on_call_end;
        wait_queue_init(&observer->queue);
        wait_queue_refresh(&observer->queue);
    }
}
