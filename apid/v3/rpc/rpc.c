#include "apid/v3/rpc/rpc.h"

#include <stdlib.h>
#include <string.h>

#include "apid/v3/rpc/request_keys.h"
#include "common/base/clock.h"
#include "common/base/share.h"
#include "common/read/read_txn.h"
#include "common/v3/extensions.h"

/*
 * Timeout for one chunk of a backup. It is long because the first chunk waits until the snapshot
 * has been created.
 */
#define BACKUP_CHUNK_TIMEOUT_MS 3600000

/* An arena may grow by this much without being counted, so a small call is never rejected. */
#define UNCOUNTED_ARENA_BYTES ((size_t)5 << 10)

bool rpc_is_long_lived(const struct v3_call *call)
{
    return call->streams != V3_STREAMS_NOTHING || call->id == V3_CALL_LOCK ||
           call->id == V3_CALL_CAMPAIGN;
}

struct rpc_frame *rpc_frame_of(const struct rpc *rpc)
{
    struct rpc_frame *frame = rpc->v3->frames;

    while (frame != NULL && frame->rpc != rpc) {
        frame = frame->outer;
    }
    return frame;
}

/* ---- the memory of waiting calls ---- */

static void release_memory(struct rpc *rpc)
{
    rpc->v3->held_bytes -= rpc->held_bytes;
    rpc->v3->tenants[rpc->held_for].held_bytes -= rpc->held_bytes;
    rpc->held_bytes = 0;
    if (rpc->v3->exempt_call == rpc) {
        rpc->v3->exempt_call = NULL;
    }
}

bool rpc_hold_memory(struct rpc *rpc)
{
    struct v3 *v3 = rpc->v3;
    const size_t size_bytes = rpc->arena.size_bytes;

    if (size_bytes <= rpc->held_bytes + UNCOUNTED_ARENA_BYTES) {
        return true;
    }
    release_memory(rpc);
    rpc->held_for = store_tenant_id(v3->store, rpc->user);
    /* Calls that collect results leave a quarter to those that hold only their request. */
    if (ms_share_allows(rpc->held_for != 0 ? v3->tenants[rpc->held_for].held_bytes : 0,
                        v3->held_bytes + size_bytes,
                        v3->responses_max / 4 * (rpc->next != NULL ? 3 : 4))) {
        v3->tenants[rpc->held_for].held_bytes += size_bytes;
        v3->held_bytes += size_bytes;
        rpc->held_bytes = size_bytes;
        return true;
    }
    if (v3->exempt_call == NULL) {
        v3->exempt_call = rpc;
    }
    return v3->exempt_call == rpc;
}

/* Returns true if the call has the memory to wait. Otherwise rejects it. */
static bool may_wait(struct rpc *rpc)
{
    if (rpc_hold_memory(rpc)) {
        return true;
    }
    rpc_reject(rpc, V3_ERROR_BUSY);
    return false;
}

/* ---- ending a call ---- */

static enum ms_route route_of(const struct rpc *rpc)
{
    static const enum ms_route routes[V3_CALL_COUNT] = {
#define ROUTE(name) MS_ROUTE_##name
#define CALL(id, service, method, request, response, streaming, path, alias, handler, access, \
             keys, route)                                                                     \
    route,
#include "common/v3/calls.def"
    };

    return routes[rpc->reply.call->id];
}

/* Frees the buffer of the current request, and leaves the queue of calls that wait to decompress.
 */
static void release_request_buffer(struct rpc *rpc)
{
    if (ms_queue_is_linked(&rpc->decompress_wait)) {
        ms_queue_remove(&rpc->decompress_wait);
    }
    rpc->v3->decompressed_bytes -= rpc->decompressed_bytes;
    rpc->decompressed_bytes = 0;
    free(rpc->request_buffer);
    rpc->request_buffer = NULL;
}

static void count_activity(const struct rpc *rpc)
{
    const enum v3_call_id id = rpc->reply.call->id;
    /* The watch hub counts the events of a watch, each for its own key. */
    const size_t bytes = rpc->message_bytes +
                         (id != V3_CALL_WATCH ? http_take_streamed_bytes(rpc->reply.exchange) : 0);

    if (activity_count_request(rpc->v3->activity, rpc->reply.exchange, rpc->user, bytes)) {
        const struct ms_key_range keys = request_keys_of(id, rpc->request);
        const struct activity_item item = {
            rpc->reply.exchange, rpc->user, {keys.key, keys.key_bytes}};

        activity_record(rpc->v3->activity, V3_MEASURE_REQUESTS, bytes, &item);
    }
}

void rpc_release_request(struct rpc *rpc)
{
    if (rpc->is_counted) {
        rpc->is_counted = false;
        count_activity(rpc);
    }
    if (rpc->on_request_end != NULL) {
        rpc->on_request_end(rpc);
    }
    rpc->on_request_end = NULL;
    if (rpc->auth_call != NULL) {
        auth_cancel(rpc->auth_call);
        rpc->auth_call = NULL;
    }
    if (!rpc->stays_open) {
        rpc->on_health_change = NULL;
        rpc->on_sent = NULL;
    }
    release_memory(rpc);
    v3_arena_fini(&rpc->arena);
    release_request_buffer(rpc);
    if (rpc->charged_bytes > 0) {
        http_add_decoded_bytes(rpc->reply.exchange, -(ssize_t)rpc->charged_bytes);
        rpc->charged_bytes = 0;
    }
}

void rpc_release(struct rpc *rpc)
{
    struct rpc_frame *frame = rpc_frame_of(rpc);

    if (ms_queue_is_linked(&rpc->stream)) {
        ms_queue_remove(&rpc->stream);
    }
    if (rpc->pending_call != NULL) {
        store_cancel(rpc->pending_call);
    }
    if (rpc->on_call_end != NULL) {
        rpc->on_call_end(rpc);
    }
    rpc_release_request(rpc);
    if (frame != NULL) {
        frame->rpc = NULL;
    }
    if (ms_queue_is_linked(&rpc->yielded)) {
        ms_queue_remove(&rpc->yielded);
    }
    free(rpc->inbox);
}

static void report_slow(const struct rpc *rpc, enum v3_code code, uint64_t duration_ns)
{
    const struct v3_call *call = rpc->reply.call;
    struct slow_request request = {
        .api = reply_is_grpc(&rpc->reply) ? "grpc" : "json",
        .operation = strrchr(call->grpc_path, '/') + 1,
        .route = route_of(rpc),
        .exchange = rpc->reply.exchange,
        .user = rpc->user,
        .status = code == V3_CANCELLED ? 0 : v3_http_status(code),
        .started = rpc->opened,
        .duration_ns = duration_ns,
        .trace = &rpc->trace,
    };

    /* Do not log the keys of an invalid request, which may be only partly decoded. */
    if (rpc->request != NULL && code != V3_INVALID_ARGUMENT) {
        request.keys = request_keys_of(call->id, rpc->request);
    }
    slow_log_report(rpc->v3->slow_log, &request);
}

uint64_t rpc_count_end(const struct rpc *rpc, enum v3_code code)
{
    const uint64_t duration_ns =
        rpc->opened.ns == 0 ? 0 : ms_clock_elapsed_ns(rpc->opened, ms_clock_now());

    ms_metrics_rpc_handled(rpc->v3->metrics, rpc->reply.call->id, code, duration_ns);
    store_count_request(rpc->v3->store, rpc->user,
                        rpc_is_long_lived(rpc->reply.call) ? 0 : duration_ns);
    if (slow_log_is_slow(rpc->v3->slow_log, duration_ns) && !rpc_is_long_lived(rpc->reply.call)) {
        report_slow(rpc, code, duration_ns);
    }
    return duration_ns;
}

void rpc_finish(struct rpc *rpc, enum v3_code code, const struct response *response)
{
    const enum ms_route route = route_of(rpc);
    struct http_exchange *exchange = rpc->reply.exchange;
    const bool has_sent = rpc->has_sent;
    const uint64_t duration_ns = rpc_count_end(rpc, code);
    const int status = v3_http_status(code);

    ms_metrics_count_request(rpc->v3->metrics, route, status);
    if (!rpc_is_long_lived(rpc->reply.call)) {
        ms_metrics_observe_request(rpc->v3->metrics, route, status, duration_ns);
    }
    rpc->message_bytes += response->body_bytes;
    rpc_release(rpc);
    if (has_sent) {
        http_end(exchange, response);
    } else {
        http_respond(exchange, response);
    }
}

void rpc_end(struct rpc *rpc, enum v3_code code, const char *text)
{
    const struct reply *reply = &rpc->reply;
    struct response response;

    if (code == V3_OK) {
        response = reply_end(reply, code, text);
    } else if (rpc->has_sent) {
        const struct response head = reply_headers(reply);
        const struct ms_bytes chunk = reply_error_chunk(reply, code, text);

        if (chunk.len_bytes > 0) {
            http_send(reply->exchange, &head, chunk.data, chunk.len_bytes);
        }
        response = reply_end(reply, code, text);
    } else {
        response = reply_error(reply, code, text);
    }
    rpc_finish(rpc, code, &response);
}

/* Returns true if a timeout was caused by the client's deadline, and not by the request timeout. */
static bool is_client_timeout(const struct rpc *rpc)
{
    return rpc->has_client_deadline ||
           (rpc->scan_deadline.ns != 0 && rpc->scan_deadline.ns <= ms_clock_now().ns);
}

/* Returns etcd's error for a call that has waited for a leader until its deadline. */
static enum v3_error leader_timeout_error(const struct rpc *rpc)
{
    const enum v3_call_id id = rpc->reply.call->id;

    if (rpc->has_client_deadline) {
        return V3_ERROR_DEADLINE;
    }
    return id == V3_CALL_LEASE_KEEP_ALIVE || id == V3_CALL_LEASE_TIME_TO_LIVE ? V3_ERROR_NO_LEADER
                                                                              : V3_ERROR_TIMED_OUT;
}

void rpc_reject(struct rpc *rpc, enum v3_error error)
{
    if (error == V3_ERROR_NO_LEADER && rpc->waits_for_leader &&
        ms_clock_elapsed_ms(rpc->started, ms_clock_now()) >= rpc->timeout_ms) {
        error = leader_timeout_error(rpc);
    } else if (error == V3_ERROR_TIMED_OUT && is_client_timeout(rpc)) {
        error = V3_ERROR_DEADLINE;
    } else if (error == V3_ERROR_PERMISSION_DENIED) {
        ms_metrics_add(rpc->v3->metrics, MS_METRIC_AUTH_DENIALS, 1);
    }
    /* This holds even after the client's deadline, because the client's timer can fire late. */
    if (rpc->may_have_written && v3_error_causes_resend(error)) {
        error = V3_ERROR_TIMED_OUT;
    }
    rpc_end(rpc, v3_error_code(error), v3_error_text(error));
}

void *rpc_alloc_state(struct rpc *rpc, size_t size_bytes)
{
    void *state = v3_arena_alloc(&rpc->arena, size_bytes);

    rpc->state = state;
    if (state == NULL) {
        rpc_reject(rpc, V3_ERROR_BUSY);
    }
    return state;
}

/* ---- the store --------------------------------------------------------------------------- */

static void on_store(void *ctx, const struct store_result *result)
{
    struct rpc *rpc = ctx;
    enum v3_error error = v3_error_of_store(result->status);

    rpc->pending_call = NULL;
    if (error == V3_ERROR_NONE &&
        (result->code != rpc->tolerated_code || rpc->tolerated_code == 0)) {
        error = v3_error_of_result(result->code);
    }
    if (error != V3_ERROR_NONE) {
        rpc_reject(rpc, error);
    } else {
        rpc->next(rpc, result);
    }
}

static void on_proposed(void *ctx, const struct store_result *result)
{
    struct rpc *rpc = ctx;

    rpc->may_have_written =
        result->status == STORE_OK ? result->code == MS_RESULT_OK : result->status >= STORE_TIMEOUT;
    on_store(rpc, result);
}

/*
 * Completion callback of a membership change. result->code is an enum ms_member_code, which the
 * service interprets.
 */
static void on_member_changed(void *ctx, const struct store_result *result)
{
    struct rpc *rpc = ctx;

    rpc->pending_call = NULL;
    rpc->may_have_written = result->status == STORE_OK ? result->code != MS_MEMBER_NO_LEADER
                                                       : result->status >= STORE_TIMEOUT;
    if (result->status != STORE_OK) {
        rpc_reject(rpc, v3_error_of_store(result->status));
    } else {
        rpc->next(rpc, result);
    }
}

static struct store_call begin_store_call(struct rpc *rpc, struct store_call *store_call,
                                          store_done *done, rpc_next *next)
{
    rpc->pending_call = store_call;
    rpc->next = next;
    return (struct store_call){.done = done,
                               .ctx = rpc,
                               .origin = rpc->origin,
                               .client = rpc->reply.exchange,
                               .flow = http_connection_number(rpc->reply.exchange),
                               .trace = &rpc->trace,
                               .waits_for_leader = rpc->waits_for_leader,
                               .deadline = ms_clock_add_ms(rpc->started, rpc->timeout_ms)};
}

static bool has_space_for_result(void *ctx, size_t result_bytes)
{
    const struct rpc *rpc = ctx;
    const size_t estimate_bytes = reply_bytes_max(&rpc->reply, result_bytes);
    const size_t exempt_bytes = HTTP_EXEMPT_FACTOR * rpc->v3->responses_max;

    /* The estimate is generous, so it must not rule out a response that would be exempt. */
    return http_has_space(rpc->reply.exchange,
                          estimate_bytes < exempt_bytes ? estimate_bytes : exempt_bytes);
}

/* Proposes `command`. `op` is the operation of an MS_COMMAND_OP command, and NULL otherwise. */
static void propose(struct rpc *rpc, const struct ms_command *command, const struct ms_op *op,
                    rpc_next *next)
{
    if (!may_wait(rpc)) {
        return;
    }
    rpc->proposal = (struct store_proposal){
        .call = begin_store_call(rpc, &rpc->proposal.call, on_proposed, next),
        .command = *command,
        .op = op,
        .has_space = has_space_for_result};
    rpc->proposal.command.user = rpc->user;
    rpc->may_have_written = true;
    store_propose(rpc->v3->store, &rpc->proposal);
}

void rpc_propose(struct rpc *rpc, const struct ms_command *command, rpc_next *next)
{
    propose(rpc, command, NULL, next);
}

/* Returns true if a mirror lists or counts what it has copied so far. */
static bool accepts_partial(const struct rpc *rpc, const struct store_read_request *request)
{
    return (request->leases != NULL ||
            (request->op != NULL &&
             (request->op->flags & (MS_OP_KEYS_ONLY | MS_OP_COUNT_ONLY)) != 0)) &&
           ms_bytes_equal_text(http_header(rpc->reply.exchange, V3_METADATA_PARTIAL), "true");
}

/* Starts the read that `request` describes. Its `call` field is ignored. */
static void read(struct rpc *rpc, const struct store_read_request *request, rpc_next *next)
{
    if (!may_wait(rpc)) {
        return;
    }
    rpc->read_request = *request;
    rpc->read_request.user = rpc->user;
    rpc->read_request.accepts_partial = accepts_partial(rpc, request);
    rpc->read_request.scan_deadline = rpc->scan_deadline;
    rpc->read_request.has_no_scan_deadline =
        !rpc->has_client_deadline && rpc->scan_deadline.ns == 0;
    rpc->read_request.call = begin_store_call(rpc, &rpc->read_request.call, on_store, next);
    if (rpc->op.read.is_outline != 0 && rpc->read_request.has_no_scan_deadline) {
        /*
         * Restart the request timeout. This read for an outline is a second attempt, and the first
         * attempt, whose result was too large, may have used up the timeout.
         */
        rpc->read_request.call.deadline = ms_clock_add_ms(ms_clock_now(), rpc->timeout_ms);
    } else if ((request->leases != NULL || rpc->op.read.is_outline != 0) &&
               rpc->scan_deadline.ns != 0) {
        /*
         * Listing many leases or keys takes several queries. Give each query a full request
         * timeout, but do not go past the client's deadline.
         */
        const struct ms_instant due = ms_clock_add_ms(ms_clock_now(), rpc->timeout_ms);

        rpc->read_request.call.deadline = due.ns < rpc->scan_deadline.ns ? due : rpc->scan_deadline;
    }
    store_read(rpc->v3->store, &rpc->read_request);
}

void rpc_operate(struct rpc *rpc, bool serializable, rpc_next *next)
{
    /*
     * --max-txn-ops applies only to Txn requests, not to the transactions that other services build
     * internally.
     */
    const enum ms_result_code code = ms_op_check_with_limit(
        &rpc->op, rpc->reply.call->id == V3_CALL_TXN ? rpc->v3->txn_ops_max : MS_TXN_OPS_DEFAULT);

    if (code != MS_RESULT_OK) {
        rpc_reject(rpc, v3_error_of_result(code));
    } else if (ms_op_is_read(&rpc->op)) {
        read(rpc,
             &(struct store_read_request){
                 .op = &rpc->op, .serializable = serializable, .wants_revision = true},
             next);
    } else {
        propose(rpc, &(struct ms_command){.kind = MS_COMMAND_OP}, &rpc->op, next);
    }
}

void rpc_read_outline(struct rpc *rpc, rpc_next *next)
{
    rpc->op.read = (struct ms_read_options){.is_outline = 1};
    rpc->tolerated_code = 0;
    rpc_operate(rpc, rpc->read_request.serializable, next);
}

void rpc_read_barrier(struct rpc *rpc, rpc_next *next)
{
    read(rpc, &(struct store_read_request){.op = NULL}, next);
}

void rpc_read_page(struct rpc *rpc, const struct store_page_query *page, bool serializable,
                   rpc_next *next)
{
    if (!rpc->has_client_deadline) {
        rpc->started = ms_clock_now();
    }
    read(rpc, &(struct store_read_request){.page = page, .serializable = serializable}, next);
}

void rpc_read_leases(struct rpc *rpc, rpc_next *next)
{
    read(rpc, &(struct store_read_request){.leases = &rpc->lease_read}, next);
}

void rpc_read_lease_time(struct rpc *rpc, const struct ms_lease_info *info, rpc_next *next)
{
    if (!may_wait(rpc)) {
        return;
    }
    rpc->lease_time = (struct store_lease_time){
        .call = begin_store_call(rpc, &rpc->lease_time.call, on_store, next),
        .lease = info->lease,
        .renewal_index = info->renewal_index};
    store_read_lease_time(rpc->v3->store, &rpc->lease_time);
}

void rpc_change_member(struct rpc *rpc, enum ms_member_operation operation, node_id id,
                       struct ms_bytes peer_url, rpc_next *next)
{
    if (!may_wait(rpc)) {
        return;
    }
    rpc->change = (struct store_member_change){
        .call = begin_store_call(rpc, &rpc->change.call, on_member_changed, next),
        .operation = operation,
        .id = id,
        .peer_url = (const char *)peer_url.data,
        .peer_url_bytes = peer_url.len_bytes,
    };
    rpc->may_have_written = true;
    activity_record_member_request(rpc->v3->activity, rpc->user, &rpc->change);
    store_change_member(rpc->v3->store, &rpc->change);
}

void rpc_read_backup(struct rpc *rpc, rpc_next *next)
{
    if (!may_wait(rpc)) {
        return;
    }
    rpc->backup.call = begin_store_call(rpc, &rpc->backup.call, on_store, next);
    if (!rpc->has_client_deadline) {
        rpc->backup.call.deadline = ms_clock_add_ms(ms_clock_now(), BACKUP_CHUNK_TIMEOUT_MS);
    }
    rpc->backup.user = rpc->user;
    store_read_backup(rpc->v3->store, &rpc->backup);
}

struct auth_call *rpc_begin_auth_call(struct rpc *rpc, rpc_next *next)
{
    struct auth_call *call = v3_arena_alloc(&rpc->arena, sizeof(*call));

    if (call == NULL || !rpc_hold_memory(rpc)) {
        rpc_reject(rpc, V3_ERROR_BUSY);
        return NULL;
    }
    store_trace_begin_call(&rpc->trace, STORE_STAGE_AUTH);
    call->done = on_store;
    call->ctx = rpc;
    call->deadline = ms_clock_add_ms(rpc->started, rpc->timeout_ms);
    call->waits_for_leader = rpc->waits_for_leader;
    call->exchange = rpc->reply.exchange;
    call->origin = rpc->origin;
    call->user = rpc->user;
    rpc->auth_call = call;
    rpc->next = next;
    return call;
}

/* ---- responses ---- */

const struct ms_raft_status *rpc_raft_status(struct v3 *v3)
{
    const struct ms_raft_status *now = ms_status_page_current(v3->status_page, &v3->status_cache);

    /*
     * Ignore a new Raft status whose term is lower than the previous status's term, because clients
     * stop using a member whose term decreases. raftd can report a lower term while it restarts.
     */
    if (now != NULL && now->term >= v3->raft.term) {
        /*
         * Copy everything except the member list, which is large. This code runs for every request
         * and response.
         */
        memcpy(&v3->raft, now, offsetof(struct ms_raft_status, members));
    }
    return &v3->raft;
}

struct v3_response_header *rpc_header(struct rpc *rpc, uint64_t revision)
{
    const struct ms_raft_status *raft = rpc_raft_status(rpc->v3);

    rpc->header = (struct v3_response_header){
        .cluster_id = raft->cluster_id,
        .member_id = raft->self,
        .revision = (int64_t)revision,
        .raft_term = raft->term,
        .leader_id = raft->leader,
    };
    return &rpc->header;
}

void rpc_send(struct rpc *rpc, const void *message)
{
    reply_send(&rpc->reply, message);
    rpc->has_sent = true;
}

void rpc_send_with_fields(struct rpc *rpc, const void *message, struct ms_bytes fields)
{
    reply_send_with_fields(&rpc->reply, message, fields);
    rpc->has_sent = true;
}
