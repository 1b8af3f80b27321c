/*
 * Translates each REST request, authenticates it and routes it to its handler.
 */
#include "apid/rest/rest.h"

#include "apid/rest/list.h"
#include "apid/rest/private.h"
#include "common/base/clock.h"

/* Returns true if the target is one of the endpoints that --listen-metrics serves. */
static bool is_monitoring_target(struct ms_bytes target)
{
    return request_is_monitoring_path(ms_bytes_split(&target, '?'));
}

/*
 * The handler for one kind of request, and the authorization that is required before the handler
 * runs. Permissions on individual keys are checked later, by the store.
 */
struct route {
    void (*start)(const struct call *call);
    uint32_t gate; /* A set of enum gate_call. */
    enum ms_auth_need need;
    const char *method; /* The corresponding method of etcd, for the audit log. */
};

static void respond_with_version(const struct call *call)
{
    const struct response response = status_endpoints_version(call->rest->storage);

    call_respond(call, &response);
}

static void respond_with_metrics(const struct call *call)
{
    const struct response response =
        tenant_metrics_add(call->rest->store, call->exchange, call->user,
                           status_endpoints_metrics(call->rest, call->exchange, call->started));

    call_respond(call, &response);
}

static const struct route routes[] = {
    [API_GET] = {reads_start, GATE_QUORUM, MS_NEED_ANY_USER, .method = "Range"},
    [API_LIST] = {reads_start, GATE_QUORUM, MS_NEED_ANY_USER, .method = "Range"},
    [API_PUT] = {writes_start, GATE_QUORUM, MS_NEED_ANY_USER, .method = "Put"},
    [API_DELETE] = {writes_start, GATE_QUORUM, MS_NEED_ANY_USER, .method = "DeleteRange"},
    [API_DELETE_PREFIX] = {writes_start, GATE_QUORUM, MS_NEED_ANY_USER, .method = "DeleteRange"},
    [API_PATCH] = {writes_start, GATE_QUORUM, MS_NEED_ANY_USER, .method = "Txn"},
    [API_WATCH] = {watch_start, WATCH_GATE, MS_NEED_OP, .method = "Watch"},
    [API_MEMBER_ADD] = {members_start, GATE_QUORUM, MS_NEED_ROOT, .method = "MemberAdd"},
    [API_MEMBER_REMOVE] = {members_start, GATE_QUORUM, MS_NEED_ROOT, .method = "MemberRemove"},
    [API_HEALTH] = {probes_start, GATE_PROBE, .method = NULL},
    [API_LIVEZ] = {probes_start, GATE_PROBE, .method = NULL},
    [API_READYZ] = {probes_start, GATE_PROBE, .method = NULL},
    [API_METRICS] = {respond_with_metrics, GATE_PROBE, MS_NEED_ANY_USER, .method = NULL},
    [API_VERSION] = {respond_with_version, GATE_PROBE, .method = NULL},
};
static_assert(sizeof(routes) / sizeof(routes[0]) == API_UNKNOWN, "every request needs a route");

/* A request that waits for auth_admit(). */
struct admission {
    struct call call;
    struct auth_call auth_call;
};

/* Records a request in the audit log if auth_admit() has denied it. */
static void audit_admission(const struct admission *admission, const struct store_result *result)
{
    const struct call *call = &admission->call;
    const struct api_request *request = &call->request;
    struct ms_op op = {.kind = MS_OP_RANGE,
                       .range = {.key = request->key, .key_bytes = request->key_bytes}};

    auth_name_caller(&admission->auth_call, result, call->origin);
    if (request->kind == API_WATCH) {
        op = *admission->auth_call.request.op;
    } else if (request->kind == API_LIST || request->kind == API_DELETE_PREFIX ||
               request->kind == API_PATCH) {
        list_range(request, http_alloc(call->exchange, LIST_RANGE_BYTES(request)), &op.range);
    }
    store_audit_denial(call->origin, routes[request->kind].need == MS_NEED_ROOT ? NULL : &op,
                       result);
}

static void on_admitted(void *ctx, const struct store_result *result)
{
    struct admission *admission = ctx;

    admission->call.user = admission->auth_call.user;
    if (admission->call.origin != NULL) {
        audit_admission(admission, result);
    }
    if (admission->call.request.kind == API_METRICS) {
        admission->call.user = result->status == STORE_OK && result->code == MS_RESULT_OK
                                   ? admission->call.user
                                   : MS_USER_ANONYMOUS;
        respond_with_metrics(&admission->call);
    } else if (!call_reject_if_failed(&admission->call, result)) {
        routes[admission->call.request.kind].start(&admission->call);
    }
}

static void on_client_gone(void *memory)
{
    auth_cancel(&((struct admission *)memory)->auth_call);
}

/*
 * Anybody may read the metrics, but those of tenants are only for root. Sets call->user if that is
 * known at once, and returns true if there are credentials that take longer to check.
 */
static bool metrics_need_login(struct call *call)
{
    static const struct ms_auth_request any_user = {.need = MS_NEED_ANY_USER};
    const struct ms_auth *auth = store_auth(call->rest->store);

    if (call->request.kind != API_METRICS || auth == NULL || auth->tenant_count == 0 ||
        auth_admit_now(call->rest->auth, call->exchange, GATE_PROBE, &any_user, &call->user)) {
        return false;
    }
    call->user = MS_USER_ANONYMOUS;
    return http_credentials(call->exchange).len_bytes > 0;
}

static void admit(struct call *call)
{
    const struct route *route = &routes[call->request.kind];
    const bool is_public = route->gate == GATE_PROBE && !metrics_need_login(call);
    /*
     * Authorize requests that need the root role, such as membership changes, against up-to-date
     * data. A member that is still catching up might not know that authentication is enabled.
     */
    const bool is_linearizable = !is_public && route->need == MS_NEED_ROOT;
    const uint32_t gate = route->start == reads_start && call->request.serializable
                              ? GATE_LOCAL | GATE_KEYS
                              : route->gate;
    struct ms_auth_request request = {.need = route->need};
    struct admission *admission;

    if (call->request.kind == API_WATCH) {
        struct ms_op *op = http_alloc(call->exchange, sizeof(*op));

        *op = (struct ms_op){.kind = MS_OP_RANGE, .range = watch_range_of(call)};
        request.op = op;
    }
    if (call->rest->audit != NULL && route->method != NULL) {
        call->origin = auth_create_origin(call->rest->audit, call->exchange, "rest", route->method);
    }
    if (!is_linearizable && auth_admit_now(call->rest->auth, call->exchange, gate,
                                           is_public ? NULL : &request, &call->user)) {
        auth_name_user(call->rest->auth, call->user, call->origin);
        route->start(call);
        return;
    }
    if (call->request.kind == API_WATCH && watch_reject_at_gate(call)) {
        return;
    }
    admission = call_attach(call, sizeof(*admission), on_client_gone);
    store_trace_begin_call(admission->call.trace, STORE_STAGE_AUTH);
    admission->auth_call =
        (struct auth_call){.done = on_admitted,
                           .ctx = admission,
                           .deadline = ms_clock_add_ms(call->started, call->rest->timeout_ms),
                           .exchange = call->exchange,
                           .origin = call->origin,
                           .request = request,
                           .gate = gate,
                           .is_linearizable = is_linearizable,
                           .is_long_lived = call->request.kind == API_WATCH};
    auth_admit(call->rest->auth, &admission->auth_call);
}

void rest_on_request(void *ctx, struct http_exchange *exchange, const struct request_input *input)
{
    struct rest *rest = ctx;
    struct call call = {
        .rest = rest, .exchange = exchange, .request.kind = API_UNKNOWN, .started = ms_clock_now()};
    size_t scratch_bytes = request_scratch_bytes(input);
    uint8_t *scratch = scratch_bytes > 0 ? http_alloc(exchange, scratch_bytes) : NULL;
    enum api_error error;

    if (http_is_monitoring(exchange) &&
        (input->target.data == NULL || !is_monitoring_target(input->target))) {
        call_reject(&call, API_ERROR_NOT_FOUND);
        return;
    }
    if (request_translate(input, rest->body_max + STORE_REQUEST_SLACK_BYTES, scratch, &call.request,
                          &error) != MS_OK) {
        call_reject(&call, error);
        return;
    }
    call.method = routes[call.request.kind].method;
    admit(&call);
}
