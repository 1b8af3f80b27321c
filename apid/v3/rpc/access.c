#include "apid/v3/rpc/access.h"

#include <string.h>

#include "apid/v3/rpc/request_keys.h"

#define COSTLY_BURST       200
#define COSTLY_INTERVAL_MS 50

/*
 * The authorization that a method requires before its handler runs. Permissions for particular keys
 * and leases are checked later, by the store.
 */
struct rule {
    uint32_t gate; /* A set of enum gate_call. */
    enum ms_auth_need need;
    enum access_election election;
    bool is_public;
    bool is_login_optional; /* Credentials are checked only if the client sends any. */
    bool is_linearizable;   /* see struct auth_call */
    bool is_costly;         /* see access_admit_costly() */
    bool is_long_lived;     /* see struct auth_call */
};

/* common/v3/calls.def explains these words. */
#define PUBLIC        .is_public = true
#define OPTIONAL_USER .need = MS_NEED_ANY_USER, .is_login_optional = true
#define ANY_USER      .need = MS_NEED_ANY_USER
#define OWN_USER      .need = MS_NEED_OWN_USER
#define OWN_ROLE      .need = MS_NEED_OWN_ROLE
#define ROOT          .need = MS_NEED_ROOT
#define NO_TRAITS
#define LINEARIZABLE            .is_linearizable = true
#define COSTLY                  .is_costly = true
#define LONG_LIVED              .is_long_lived = true
#define ELECTION(effect)        .election = ACCESS_ELECTION_##effect
#define ACCESS(who, kinds, ...) who, .gate = (kinds), __VA_ARGS__

static const struct rule rules[V3_CALL_COUNT] = {
#define CALL(id, service, method, request, response, streaming, path, alias, handler, access, ...) \
    {access},
#include "common/v3/calls.def"
};

/*
 * If the RPC's current request creates a watch, returns its create_request field. Otherwise returns
 * NULL.
 */
static const struct v3_watch_create_request *watch_creation(const struct rpc *rpc)
{
    const struct v3_watch_request *request = rpc->request;

    return rpc->reply.call->id == V3_CALL_WATCH && request->which == V3_WATCH_CREATE
               ? request->create_request
               : NULL;
}

/* Returns true for a request to cancel a watch, which reveals and changes nothing in the store. */
static bool is_watch_cancellation(const struct rpc *rpc)
{
    return rpc->reply.call->id == V3_CALL_WATCH &&
           ((const struct v3_watch_request *)rpc->request)->which == V3_WATCH_CANCEL;
}

static struct ms_auth_request request_of(struct rpc *rpc, enum ms_auth_need need)
{
    const struct v3_watch_create_request *watch = watch_creation(rpc);
    struct ms_auth_request request = {.need = need};

    if (need == MS_NEED_OWN_USER) {
        request.name = ((const struct v3_auth_user_get_request *)rpc->request)->name;
    } else if (need == MS_NEED_OWN_ROLE) {
        request.name = ((const struct v3_auth_role_get_request *)rpc->request)->role;
    } else if (watch != NULL) {
        rpc->op = (struct ms_op){.kind = MS_OP_RANGE,
                                 .range = {.key = watch->key.data,
                                           .key_bytes = watch->key.len_bytes,
                                           .end = watch->range_end.data,
                                           .end_bytes = watch->range_end.len_bytes}};
        request = (struct ms_auth_request){.need = MS_NEED_OP, .op = &rpc->op};
    }
    return request;
}

enum access_election access_election_of(const struct rpc *rpc)
{
    return rules[rpc->reply.call->id].election;
}

bool access_admit_costly(struct v3 *v3)
{
    return ms_clock_take_token(&v3->costly_bucket, ms_clock_now(), COSTLY_INTERVAL_MS,
                               COSTLY_BURST);
}

static void run_handler(struct rpc *rpc)
{
    const struct rule *rule = &rules[rpc->reply.call->id];

    if (rule->is_costly &&
        (rule->is_public ? http_is_limited(rpc->reply.exchange)
                         : store_lacks_role(rpc->v3->store, rpc->user)) &&
        !access_admit_costly(rpc->v3)) {
        rpc_reject(rpc, V3_ERROR_BUSY);
    } else {
        rpc->handler(rpc);
    }
}

static void on_admitted(void *ctx, const struct store_result *result)
{
    struct rpc *rpc = ctx;

    rpc->user = rpc->auth_call->user;
    rpc->denial = v3_error_of_result(result->code);
    auth_name_caller(rpc->auth_call, result, rpc->origin);
    if (rpc->origin != NULL) {
        const struct ms_op op = {.kind = MS_OP_RANGE,
                                 .range = request_keys_of(rpc->reply.call->id, rpc->request)};

        store_audit_denial(rpc->origin, &op, result);
    }
    if (result->status != STORE_OK) {
        rpc_reject(rpc, v3_error_of_store(result->status));
    } else if (rpc->denial != V3_ERROR_NONE &&
               (watch_creation(rpc) == NULL || rpc->denial == V3_ERROR_TENANT_SUSPENDED)) {
        rpc_reject(rpc, rpc->denial);
    } else {
        run_handler(rpc);
    }
}

uint32_t access_gate_of(const struct rpc *rpc)
{
    const enum v3_call_id id = rpc->reply.call->id;

    /* A stream has a request only while it is busy. */
    if ((id == V3_CALL_RANGE || id == V3_CALL_RANGE_STREAM) && rpc->is_busy &&
        ((const struct v3_range_request *)rpc->request)->serializable) {
        return GATE_LOCAL | GATE_KEYS;
    }
    if (id == V3_CALL_MEMBER_LIST && rpc->is_busy &&
        ((const struct v3_member_list_request *)rpc->request)->linearizable) {
        return GATE_QUORUM;
    }
    return rules[id].gate;
}

void access_serve(struct rpc *rpc)
{
    const struct rule *rule = &rules[rpc->reply.call->id];
    const struct ms_auth_request request = request_of(rpc, rule->need);
    const uint32_t gate = access_gate_of(rpc);
    const bool is_public =
        rule->is_public || is_watch_cancellation(rpc) ||
        (rule->is_login_optional && http_credentials(rpc->reply.exchange).len_bytes == 0);
    struct auth_call *call;

    rpc->denial = V3_ERROR_NONE;
    if (rpc->v3->audit != NULL && rpc->origin == NULL) {
        rpc->origin = auth_create_origin(rpc->v3->audit, rpc->reply.exchange,
                                         reply_is_grpc(&rpc->reply) ? "grpc" : "json",
                                         strrchr(rpc->reply.call->grpc_path, '/') + 1);
    }
    if (!rule->is_linearizable && auth_admit_now(rpc->v3->auth, rpc->reply.exchange, gate,
                                                 is_public ? NULL : &request, &rpc->user)) {
        auth_name_user(rpc->v3->auth, rpc->user, rpc->origin);
        run_handler(rpc);
        return;
    }
    if (store_gate(rpc->v3->store, gate).delays == GATE_NEW_LEARNER) {
        /* On this error, etcd's clients try another member instead of waiting. */
        rpc_reject(rpc, V3_ERROR_LEARNER);
        return;
    }
    call = rpc_begin_auth_call(rpc, NULL);
    if (call != NULL) {
        call->done = on_admitted;
        call->request = request;
        call->gate = gate;
        call->is_public = is_public;
        /* etcd's client gives up a watch on "no leader", so leave that error to streams_poll(). */
        call->waits_for_leader |= rpc->requires_leader && rpc->reply.call->id == V3_CALL_WATCH;
        call->is_linearizable = rule->is_linearizable;
        call->is_long_lived = rule->is_long_lived;
        if ((gate & GATE_RENEWAL) != 0 && !rpc->has_client_deadline &&
            store_gate(rpc->v3->store, GATE_LOCAL).delays != GATE_OPEN) {
            /* The lease could expire before this member catches up, so let the client move on. */
            call->deadline = ms_clock_add_ms(rpc->started, rpc->v3->election_timeout_ms);
        }
        auth_admit(rpc->v3->auth, call);
    }
}

static void on_op_decided(void *ctx, const struct store_result *result)
{
    struct rpc *rpc = ctx;

    rpc->user = rpc->auth_call->user;
    store_audit_denial(rpc->origin, &rpc->op, result);
    if (result->status != STORE_OK || result->code != MS_RESULT_OK) {
        rpc_reject(rpc, v3_error_of_denial(result));
    } else {
        rpc->next(rpc, result);
    }
}

void access_require_op(struct rpc *rpc, rpc_next *next)
{
    struct auth_call *call = rpc_begin_auth_call(rpc, next);

    if (call != NULL) {
        call->done = on_op_decided;
        call->request = (struct ms_auth_request){.need = MS_NEED_OP, .op = &rpc->op};
        /*
         * Check against up-to-date permissions, because a lagging member might not know that a
         * permission has been revoked.
         */
        call->is_linearizable = store_requires_credentials(rpc->v3->store);
        auth_admit(rpc->v3->auth, call);
    }
}

bool access_is_root(const struct rpc *rpc)
{
    const struct ms_auth_request root = {.need = MS_NEED_ROOT};
    struct store_result denial;

    return store_authorize(rpc->v3->store, rpc->user, &root, &denial);
}
