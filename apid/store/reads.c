/*
 * Schedules reads.
 *
 * The read barrier decides when a read may run. The read then goes either directly to the memory
 * engine (view.c) or to storaged (remote.c).
 */
#include <stdlib.h>

#include "apid/store/private.h"
#include "common/base/log.h"

struct store_steps {
    struct store_read_request *req;
    struct ms_long_read read;
};

static struct store_read_request *request_of(struct barrier_read *gate)
{
    return MS_CONTAINER_OF(gate, struct store_read_request, gate);
}

/* ---- the memory engine ----------------------------------------------------------------------- */

/*
 * Handles corruption of the memory engine. Closes apid's read-only view of the engine, and tells
 * the supervisor that storaged is at fault.
 */
static void on_view_corrupt(struct store *store)
{
    ms_log_plain(MS_LOG_ERROR, "memory engine is corrupt");
    reads_close_view(store);
    worker_link_fail(&store->storaged, "memory engine is corrupt");
}

/*
 * Fails a read, which must not be in any queue. `rc` is an error code from view.c. It is converted
 * to the enum store_status that the caller receives.
 */
static void fail(struct store *store, const struct store_read_request *req, int rc)
{
    enum store_status status = STORE_FAILED;

    if (rc == MS_EUNAVAILABLE) {
        status = STORE_CLOSED;
    } else if (rc == MS_EBUSY) {
        status = STORE_BUSY;
    } else {
        ms_log(MS_LOG_ERROR, "cannot read from the memory engine",
               MS_F_STR("error", ms_status_text(rc)));
    }
    req->call.done(req->call.ctx, &(struct store_result){.status = status});
    if (rc == MS_ECORRUPT) {
        on_view_corrupt(store);
    }
}

/*
 * Performs a read directly on the memory engine. Returns MS_OK if the read has completed or failed.
 * Otherwise returns MS_EAGAIN or VIEW_AUTH_IS_NEWER, as view_read() does.
 */
static int read_view(struct store *store, const struct store_read_request *req)
{
    struct store_result result = {.status = read_gate_status(store, req)};
    int rc;

    if (result.status != STORE_OK) {
        req->call.done(req->call.ctx, &result);
        return MS_OK;
    }
    if (!read_is_barrier(req) && access_permits_op(store, req, &result)) {
        rc = view_read(&store->view, req, &store->iteration_bytes);
    } else {
        rc = view_check_auth(&store->view);
        if (rc == MS_OK) {
            store_audit_denial(req->call.origin, req->op, &result);
            req->call.done(req->call.ctx, &result);
        }
    }
    if (rc == MS_OK || rc == MS_EAGAIN || rc == VIEW_AUTH_IS_NEWER) {
        return rc;
    }
    fail(store, req, rc);
    return MS_OK;
}

/* Returns true if apid can perform the read directly on the memory engine, without storaged. */
static bool is_for_view(const struct store *store, const struct store_read_request *req)
{
    return store->options.storage == MS_STORAGE_MEMORY && req->leases == NULL && req->page == NULL;
}

/*
 * Returns true if another read may run in this event loop iteration. With RocksDB, apid sets no
 * such limit, because storaged limits the reads itself.
 */
static bool has_budget(const struct store *store)
{
    return store->options.storage != MS_STORAGE_MEMORY ||
           (store->iteration_bytes < store->options.iteration_bytes_max &&
            !store->view.in_transaction);
}

/* ---- long reads ------------------------------------------------------------------------------ */

static void begin_steps(struct store *store, struct store_read_request *req)
{
    req->steps = malloc(sizeof(*req->steps));
    if (req->steps == NULL) {
        call_fail(&req->call, STORE_BUSY);
        return;
    }
    call_extend(&req->call, req->scan_deadline);
    req->steps->req = req;
    ms_read_scheduler_add(&store->view.scheduler, &req->steps->read, req->op);
}

static void end_steps(struct store *store, struct store_read_request *req)
{
    if (req->steps != NULL) {
        ms_read_scheduler_remove(&store->view.scheduler, &req->steps->read);
        free(req->steps);
        req->steps = NULL;
    }
}

/* Returns the long (multi-step) read whose turn is next, or NULL if there is none. */
static struct store_read_request *next_to_step(struct store *store)
{
    struct ms_long_read *read = ms_read_scheduler_next(&store->view.scheduler);

    return read != NULL ? MS_CONTAINER_OF(read, struct store_steps, read)->req : NULL;
}

static void step(struct store *store, struct store_read_request *req)
{
    struct ms_long_read *read = &req->steps->read;
    int rc = view_step(&store->view, read);
    struct ms_result_writer body = read->result;
    const enum ms_result_code code = read->code;
    struct store_result denial;

    if (rc == MS_EAGAIN) {
        return;
    }
    read->result = (struct ms_result_writer){0};
    call_unlink(&req->call);
    if (rc != MS_OK) {
        fail(store, req, rc);
    } else if (!access_permits_op(store, req, &denial)) {
        store_audit_denial(req->call.origin, req->op, &denial);
        req->call.done(req->call.ctx, &denial);
    } else {
        rc = read_result_finish_body(req, code, &body);
        if (rc != MS_OK) {
            fail(store, req, rc);
        }
    }
    ms_result_writer_fini(&body);
}

void reads_close_view(struct store *store)
{
    struct store_read_request *req;

    view_close(&store->view);
    barrier_on_store_closed(&store->barrier);
    while ((req = next_to_step(store)) != NULL) {
        end_steps(store, req);
        barrier_add(&store->barrier, &req->gate, BARRIER_FOR_STORE, 0);
    }
}

/* ---- read barrier ---------------------------------------------------------------------------- */

static void detach(struct store_call *call)
{
    struct store_read_request *req = (struct store_read_request *)call;

    if (ms_queue_is_linked(&req->gate.node)) {
        barrier_remove(&req->gate);
    }
    holds_remove(&req->hold);
    end_steps(call->store, req);
    remote_detach(call->store, req);
}

static bool extend(struct store_call *call, struct ms_instant now)
{
    const struct store_read_request *req = (struct store_read_request *)call;

    if (!req->has_no_scan_deadline ||
        (req->steps == NULL && !remote_is_scanning(call->store, req))) {
        return false;
    }
    call_extend(call, ms_clock_add_ms(now, call->store->options.index_timeout_ms + 1));
    return true;
}

static void cancel(struct store_call *call)
{
    remote_cancel(call->store, (struct store_read_request *)call);
}

static void retry(struct store_call *call)
{
    barrier_add(&call->store->barrier, &((struct store_read_request *)call)->gate,
                BARRIER_FOR_INDEX, 0);
}

static const struct store_call_kind reads_kind = {.timeout_status = STORE_READ_TIMEOUT,
                                                  .detach = detach,
                                                  .extend = extend,
                                                  .retry = retry,
                                                  .cancel = cancel};

static bool may_be_stale(struct store *store, const struct store_read_request *req)
{
    return req->serializable &&
           (req->op == NULL || (gate_serves(store_gate(store, GATE_LOCAL | GATE_KEYS)) &&
                                barrier_allows_stale(&store->barrier)));
}

static enum barrier_wait check(struct store *store, const struct store_read_request *req,
                               raft_index *index)
{
    return req->history != NULL ? barrier_check_from(&store->barrier, req->history->index, index)
                                : barrier_check(&store->barrier, may_be_stale(store, req), index);
}

/*
 * Tries to complete a read immediately. If the read must wait, returns false and describes the wait
 * condition in *gate and *index.
 */
static bool try_read_now(struct store *store, const struct store_read_request *req,
                         enum barrier_wait *gate, raft_index *index)
{
    int rc;

    if (!call_passes_gate(store, &req->call, GATE_LOCAL)) {
        return true;
    }
    holds_on_read(store, req);
    *gate = check(store, req, index);
    if (*gate != BARRIER_NOW || !is_for_view(store, req)) {
        return false;
    }
    if (!has_budget(store)) {
        *gate = BARRIER_FOR_APPLIED;
        return false;
    }
    rc = read_view(store, req);
    if (rc == VIEW_AUTH_IS_NEWER) {
        *gate = BARRIER_FOR_APPLIED;
    }
    return rc == MS_OK;
}

bool store_read_now(struct store *store, const struct store_read_request *req)
{
    enum barrier_wait gate;
    raft_index index = 0;

    return is_for_view(store, req) && try_read_now(store, req, &gate, &index);
}

uint64_t store_known_revision(struct store *store)
{
    struct ms_store_meta meta;

    if (store->options.storage == MS_STORAGE_MEMORY && !store->view.in_transaction &&
        view_meta(&store->view, &meta) == MS_OK) {
        store_record_revision(store, meta.revision);
    }
    return store->known_revision;
}

void store_refresh_revision(struct store *store)
{
    store_record_revision(store, ms_status_get(&store->options.status_page->storaged.revision));
}

static void run(struct store *store, struct store_call *call)
{
    struct store_read_request *req = (struct store_read_request *)call;
    enum barrier_wait wait;
    raft_index index = 0;

    if (try_read_now(store, req, &wait, &index) || !call_begin(store, &req->call, &reads_kind, 0)) {
        return;
    }
    if (req->call.trace != NULL && (wait != BARRIER_NOW || !is_for_view(store, req))) {
        req->call.trace->stage =
            wait == BARRIER_FOR_INDEX ? STORE_STAGE_READ_INDEX : STORE_STAGE_APPLY_WAIT;
    }
    holds_add_pending(store, req);
    req->gate.serializable = may_be_stale(store, req);
    if (req->history != NULL) {
        req->gate.from = req->history->index != 0 ? req->history->index : 1;
    }
    if (wait == BARRIER_NOW && is_for_view(store, req)) {
        begin_steps(store, req);
    } else if (wait == BARRIER_NOW) {
        req->gate.index = index;
        remote_start(store, req);
    } else {
        barrier_add(&store->barrier, &req->gate, wait, index);
    }
}

/* Renewals are urgent, and barriers read nothing. */
static uint8_t cost_of(const struct store_read_request *req)
{
    if (read_is_barrier(req) || (req->leases != NULL && req->leases->kind == MS_LEASE_READ_RENEW)) {
        return 0;
    }
    return read_is_single_key(req) ? 1 : TENANT_SCAN_COST;
}

void reads_resume(struct store_call *call)
{
    struct store *store = call->store;

    call_unlink(call);
    call->read_cost = cost_of((const struct store_read_request *)call);
    run(store, call);
}

static void start(struct store *store, struct store_call *call)
{
    const struct store_read_request *req = (const struct store_read_request *)call;

    store_trace_begin_call(call->trace, STORE_STAGE_EXECUTION);
    call->tenant = tenants_id_of(store, req->user);
    call->read_cost = call->tenant != 0 ? cost_of(req) : 0;
    if (call->read_cost == 0 || !tenants_must_wait(store, call->tenant, TENANT_READS)) {
        run(store, call);
        return;
    }
    call->read_cost = 0;
    if (call_begin(store, call, &reads_kind, 0)) {
        call_extend(call, req->scan_deadline);
        tenants_hold(call, TENANT_READS);
    }
}

/*
 * Keeps requests that apid's copy of the auth state denies away from the Raft log and from
 * storaged. That copy can lag behind the cluster, so the call waits for a read barrier and is then
 * checked again. storaged still authorizes every command when it is applied.
 */
static void on_recheck_barrier(void *ctx, const struct store_result *result)
{
    struct recheck *recheck = ctx;
    const struct recheck_kind *kind = recheck->kind;
    struct store_call *call = recheck->call;
    struct store *store = call->store;
    struct store_result outcome = {.status = result->status};

    call->store = NULL;
    call->recheck = NULL;
    if (outcome.status == STORE_OK && kind->is_permitted(store, call, &outcome)) {
        kind->start(store, call);
    } else {
        if (call->origin != NULL) {
            kind->audit(call, &outcome);
        }
        call->done(call->ctx, &outcome);
    }
    free(recheck);
}

void recheck_begin(struct store *store, struct store_call *call, const struct recheck_kind *kind,
                   bool serializable)
{
    struct recheck *recheck = malloc(sizeof(*recheck));

    if (recheck == NULL) {
        call->done(call->ctx, &(struct store_result){.status = STORE_BUSY});
        return;
    }
    *recheck = (struct recheck){.barrier = {.call = {.done = on_recheck_barrier,
                                                     .ctx = recheck,
                                                     .deadline = call->deadline,
                                                     .waits_for_leader = call->waits_for_leader},
                                            .serializable = serializable},
                                .call = call,
                                .kind = kind};
    call->store = store;
    call->recheck = recheck;
    store_read(store, &recheck->barrier);
}

static bool is_permitted(struct store *store, const struct store_call *call,
                         struct store_result *denial)
{
    return access_permits_op(store, (const struct store_read_request *)call, denial);
}

static void audit_denial(const struct store_call *call, const struct store_result *result)
{
    store_audit_denial(call->origin, ((const struct store_read_request *)call)->op, result);
}

void store_read(struct store *store, struct store_read_request *req)
{
    static const struct recheck_kind kind = {
        .is_permitted = is_permitted, .start = start, .audit = audit_denial};
    struct store_result denial;

    /*
     * read_view() checks the permission before it reads, but storaged would scan the range. The
     * gate's error takes precedence, because etcdctl takes a denial for a sign of health.
     */
    if (is_for_view(store, req) || access_permits_op(store, req, &denial) ||
        read_gate_status(store, req) != STORE_OK) {
        start(store, &req->call);
    } else {
        recheck_begin(store, &req->call, &kind, req->serializable);
    }
}

static const struct ms_raft_status *port_status(void *ctx)
{
    struct store *store = ctx;

    return ms_status_page_current(store->options.status_page, &store->status_cache);
}

static struct ms_instant port_now(void *ctx)
{
    (void)ctx;
    return ms_clock_now();
}

static bool port_applied(void *ctx, raft_index *out)
{
    struct store *store = ctx;
    struct ms_store_meta meta;

    if (store->barrier.port.store_waits) {
        *out = ms_status_get(&store->options.status_page->storaged.applied);
        return store->barrier.store_open;
    }
    if (view_meta(&store->view, &meta) != MS_OK) {
        return false;
    }
    *out = meta.applied;
    return true;
}

static bool port_request_index(void *ctx, uint64_t request)
{
    struct store *store = ctx;
    const struct ms_read_index body = {
        .request = request,
        .deadline_ns = ms_clock_add_ms(ms_clock_now(), store->options.index_timeout_ms).ns,
    };

    return ms_link_send(&store->raftd.link, MS_IPC_READ_INDEX, &body) == MS_OK;
}

static bool port_wait_applied(void *ctx, uint64_t request, raft_index index)
{
    struct store *store = ctx;
    const struct ms_wait_applied body = {.request = request, .index = index};
    struct ms_link *link = &store->storaged.link;
    const uint64_t from = link->out.position;

    if (ms_link_send(link, MS_IPC_WAIT_APPLIED, &body) != MS_OK) {
        return false;
    }
    /* If the entry is not applied yet, storaged finds the request when it wakes up to apply it. */
    ms_ring_skip_wakeup(&link->out, from, &store->options.status_page->storaged.applied.word,
                        index);
    return true;
}

static bool port_has_budget(void *ctx)
{
    return has_budget(ctx);
}

static void port_serve(void *ctx, struct barrier_read *gate)
{
    struct store_read_request *req = request_of(gate);
    struct store *store = ctx;
    int rc;

    if (!is_for_view(store, req)) {
        remote_start(store, req);
        return;
    }
    store_trace_enter(req->call.trace, STORE_STAGE_EXECUTION, store->now);
    call_unlink(&req->call);
    rc = read_view(store, req);
    if (rc == MS_OK || !call_begin(store, &req->call, &reads_kind, 0)) {
        return;
    }
    holds_add_pending(store, req);
    if (rc == VIEW_AUTH_IS_NEWER) {
        barrier_add(&store->barrier, gate, BARRIER_FOR_APPLIED, gate->index);
    } else {
        begin_steps(store, req);
    }
}

static void port_on_index(void *ctx, struct barrier_read *gate)
{
    const struct store *store = ctx;
    struct store_trace *trace = request_of(gate)->call.trace;

    store_trace_enter(trace, STORE_STAGE_APPLY_WAIT, store->now);
}

static void port_reject(void *ctx, struct barrier_read *gate, uint32_t reason)
{
    struct store_call *call = &request_of(gate)->call;

    (void)ctx;
    if (reason == MS_REJECTED_NO_SPACE) {
        call_fail(call, STORE_LAGGING_NO_SPACE);
    } else if (reason != MS_REJECTED_NO_LEADER || !call_park(call)) {
        call_fail(call, status_of_reject_reason(reason));
    }
}

void reads_init(struct store *store)
{
    const struct barrier_port port = {
        .ctx = store,
        .store_waits = store->options.storage != MS_STORAGE_MEMORY,
        .status = port_status,
        .now = port_now,
        .applied = port_applied,
        .request_index = port_request_index,
        .wait_applied = port_wait_applied,
        .has_budget = port_has_budget,
        .serve = port_serve,
        .on_index = port_on_index,
        .reject = port_reject,
    };

    barrier_init(&store->barrier, &port, store->options.read_mode);
}

void reads_fini(struct store *store)
{
    struct ms_long_read *read;

    while ((read = ms_read_scheduler_next(&store->view.scheduler)) != NULL) {
        ms_read_scheduler_remove(&store->view.scheduler, read);
        free(MS_CONTAINER_OF(read, struct store_steps, read));
    }
    view_close(&store->view);
}

void reads_pump(struct store *store)
{
    size_t half = store->options.iteration_bytes_max / 2;
    struct store_read_request *req = next_to_step(store);

    if (req != NULL) {
        step(store, req);
    }
    store->iteration_bytes = 0;
    barrier_pump(&store->barrier);
    view_release(&store->view);
    if (store->iteration_bytes > half) {
        /*
         * The queued reads have used more than half of this event loop iteration's byte limit.
         * Charge them only half, so that new reads can still use the other half.
         */
        store->iteration_bytes = half;
    }
}
