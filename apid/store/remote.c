/*
 * Reads performed by storaged. Only storaged can open RocksDB, and only storaged tracks leases.
 *
 * Every read is one round trip. A single-key lookup uses STORE_GET, and any other read uses
 * STORE_READ.
 *
 * Each request carries the applied index that storaged must wait for. If storaged restarts, the
 * read barrier (barrier.h) determines a new index for each pending read.
 */
#include <string.h>

#include "apid/store/page_query.h"
#include "apid/store/private.h"
#include "common/read/events_page.h"
#include "common/read/size_scan.h"

static struct store_read_request *request_of(struct inflight_op *inflight)
{
    return inflight == NULL ? NULL : MS_CONTAINER_OF(inflight, struct store_read_request, inflight);
}

/* Returns the pending read with this request id, or NULL if it was canceled or has timed out. */
static struct store_read_request *find(struct store *store, uint64_t request)
{
    return request_of(inflight_find(&store->remote, request));
}

/* ---- requests -------------------------------------------------------------------------------- */

static int send_get(struct ms_link *link, const struct store_read_request *req)
{
    /*
     * Some requests only need to wait until storaged has applied a log index. storaged responds to
     * a lookup only after applying the lookup's index, so these requests look up a dummy key and
     * ignore the result.
     */
    static const struct ms_op any_key = {.range = {.key = (const uint8_t *)"", .key_bytes = 1}};
    const struct ms_op *op = req->is_barrier_only ? &any_key : req->op;
    const struct ms_store_get body = {
        .request = req->inflight.seq, .index = req->gate.index, .revision = op->get.revision};

    return ms_link_send_payload(link, MS_IPC_STORE_GET, &body, op->range.key, op->range.key_bytes);
}

static int send_op(struct ms_link *link, struct ms_store_read *body, const struct ms_op *op)
{
    void *payload;

    body->kind = MS_STORE_READ_OP;
    body->op.page_bytes = op->kind == MS_OP_RANGE ? op->get.page_bytes : 0;
    body->op.bytes_max = op->read.bytes_max;
    body->op.is_outline = op->read.is_outline;
    MS_TRY(ms_link_begin_payload(link, MS_IPC_STORE_READ, body, ms_op_encoded_bytes(op), &payload));
    ms_op_encode(op, payload);
    ms_link_commit(link);
    return MS_OK;
}

static int send_events(struct ms_link *link, struct ms_store_read *body,
                       const struct ms_events_request *request)
{
    const struct ms_key_filter *keys = request->keys;

    body->kind = MS_STORE_READ_EVENTS;
    body->events.from_revision = request->from.revision;
    body->events.from_sub = request->from.sub;
    body->events.has_keys = keys != NULL;
    body->events.prev_kv = request->prev_kv;
    body->events.is_long = request->is_long;
    return keys != NULL ? ms_link_send_payload(link, MS_IPC_STORE_READ, body, keys->encoded,
                                               keys->encoded_bytes)
                        : ms_link_send(link, MS_IPC_STORE_READ, body);
}

static int send_read(struct ms_link *link, const struct store_read_request *req)
{
    struct ms_store_read body = {.request = req->inflight.seq,
                                 .index = req->gate.index,
                                 .deadline_ns =
                                     req->has_no_scan_deadline ? 0 : req->call.deadline.ns,
                                 .events = {0}};

    if (req->op != NULL) {
        return send_op(link, &body, req->op);
    }
    if (req->history != NULL) {
        return send_events(link, &body, &req->history->request);
    }
    if (req->page != NULL) {
        body.kind = req->page->kind;
        return ms_link_send_payload(link, MS_IPC_STORE_READ, &body, req->page->payload.data,
                                    req->page->payload.len_bytes);
    }
    body.kind = MS_STORE_READ_LEASES;
    body.leases = *req->leases;
    body.leases.user = store_current_user(req->call.store, req->call.client, req->user);
    return ms_link_send(link, MS_IPC_STORE_READ, &body);
}

void remote_send(struct store *store)
{
    struct ms_link *link = &store->storaged.link;
    struct store_read_request *req;

    while ((req = request_of(inflight_next_unsent(&store->remote))) != NULL) {
        int rc = req->is_barrier_only || read_is_single_key(req) ? send_get(link, req)
                                                                 : send_read(link, req);

        if (rc == MS_OK) {
            inflight_mark_sent(&store->remote, &req->inflight, (struct ms_instant){0});
        } else if (rc == MS_ERANGE) {
            call_fail(&req->call, STORE_TOO_LARGE);
        } else {
            worker_link_on_send_error(&store->storaged, rc);
            return;
        }
    }
}

/* Returns true if the read might scan many keys. */
static bool may_scan(const struct store_read_request *req)
{
    const struct ms_op *op = req->op;

    return op != NULL && (op->kind != MS_OP_RANGE || !ms_key_range_is_single(&op->range));
}

/* Returns true if a read that might scan many keys has been sent to storaged. */
static bool is_sent_scan(const struct store_read_request *req)
{
    return req->inflight.seq != 0 && req->inflight.sent && !req->is_barrier_only && may_scan(req);
}

bool remote_is_scanning(const struct store *store, const struct store_read_request *req)
{
    return is_sent_scan(req) &&
           req->gate.index <= ms_status_get(&store->options.status_page->storaged.applied);
}

void remote_cancel(struct store *store, const struct store_read_request *req)
{
    if (req->has_no_scan_deadline && is_sent_scan(req)) {
        const struct ms_store_read body = {
            .request = req->inflight.seq, .index = req->gate.index, .kind = MS_STORE_READ_CANCEL};
        const int rc = ms_link_send(&store->storaged.link, MS_IPC_STORE_READ, &body);

        if (rc != MS_OK) {
            worker_link_on_send_error(&store->storaged, rc);
        }
    }
}

void remote_start(struct store *store, struct store_read_request *req)
{
    struct store_result denial;

    /*
     * If the user lacks the permission, ask storaged for no data, so that it does not scan in vain.
     * Do not deny the read yet, because a log entry that is not applied yet might grant the
     * permission.
     */
    req->is_barrier_only = read_is_barrier(req) || !access_permits_op(store, req, &denial);
    if (may_scan(req)) {
        call_extend(&req->call, req->scan_deadline);
    }
    /* cannot fail: the table has space for the maximum number of pending store calls */
    (void)inflight_add(&store->remote, &req->inflight);
    remote_send(store);
}

void remote_detach(struct store *store, struct store_read_request *req)
{
    struct store_trace *trace = req->call.trace;

    /*
     * The read ends without timings from storaged. If the read is already scanning keys, attribute
     * its time in storaged to the execution stage instead of the apply_wait stage.
     */
    if (trace != NULL && trace->stage == STORE_STAGE_APPLY_WAIT && remote_is_scanning(store, req)) {
        trace->stage = STORE_STAGE_EXECUTION;
    }
    if (req->inflight.seq != 0) {
        inflight_remove(&store->remote, &req->inflight);
    }
}

/* ---- responses ------------------------------------------------------------------------------- */

void remote_fail_busy(struct store *store, uint64_t request)
{
    struct store_read_request *req = find(store, request);

    if (req != NULL) {
        call_fail(&req->call, STORE_BUSY);
    }
}

/*
 * Returns true if `op` might read at a specific revision. Such an operation fails if that revision
 * is compacted or in the future.
 */
static bool may_name_revision(const struct ms_op *op)
{
    return op->kind != MS_OP_RANGE || op->get.revision != 0;
}

/* Checks that the user may see the read's result. If not, fails the read and returns true. */
static bool deny(struct store *store, struct store_read_request *req)
{
    const enum store_status status = read_gate_status(store, req);
    struct store_result denial;

    if (status != STORE_OK) {
        call_fail(&req->call, status);
        return true;
    }
    if (access_permits_op(store, req, &denial)) {
        return false;
    }
    store_audit_denial(req->call.origin, req->op, &denial);
    call_finish(&req->call, &denial);
    return true;
}

/*
 * Continues a read that was waiting for the store to apply its read index, and that has not read
 * anything yet.
 */
static void on_barrier_passed(struct store *store, struct store_read_request *req)
{
    if (read_is_barrier(req)) {
        call_finish(&req->call, &(struct store_result){.status = STORE_OK});
    } else {
        remote_detach(store, req);
        remote_start(store, req);
    }
}

bool remote_on_value(struct store *store, const struct ms_store_value *value,
                     const uint8_t *payload, size_t payload_bytes)
{
    struct store_read_request *req = find(store, value->request);
    const bool is_revision_error = value->status == MS_ECOMPACTED || value->status == MS_EINVAL;
    struct ms_kv kv;

    if (req == NULL || deny(store, req)) {
        return true;
    }
    store_trace_enter(req->call.trace, STORE_STAGE_EXECUTION,
                      (struct ms_instant){value->apply_ended_ns});
    if (req->is_barrier_only) {
        on_barrier_passed(store, req);
        return true;
    }
    if (!read_is_single_key(req) || (value->status != MS_OK && value->status != MS_ENOENT &&
                                     !(is_revision_error && may_name_revision(req->op)))) {
        return false;
    }
    kv = (struct ms_kv){
        .key = req->op->range.key,
        .key_bytes = req->op->range.key_bytes,
        .value = payload,
        .value_bytes = payload_bytes,
        .create_revision = value->create_revision,
        .mod_revision = value->mod_revision,
        .version = value->version,
        .lease = value->lease,
    };
    call_unlink(&req->call);
    read_result_finish_key(req, value->status, &kv, value->store_revision);
    return true;
}

/*
 * Completes a read-only operation with the result from storaged. Returns false if the result code
 * or the encoded result is invalid.
 */
static bool on_op_result(struct store *store, struct store_read_request *req, uint32_t code,
                         const uint8_t *body, size_t body_bytes)
{
    const bool is_revision_error = code == MS_RESULT_COMPACTED || code == MS_RESULT_FUTURE_REVISION;
    struct ms_op_result op;

    if (code == MS_RESULT_OK) {
        if (ms_op_result_decode(body, body_bytes, &op) != MS_OK) {
            return false;
        }
        store_record_revision(store, op.revision);
    } else if (code != MS_RESULT_RESULT_TOO_LARGE &&
               !(is_revision_error && may_name_revision(req->op))) {
        return false;
    }
    call_unlink(&req->call);
    read_result_finish(req, code, code == MS_RESULT_OK ? &op : NULL);
    return true;
}

/*
 * Passes a page of history events from storaged to the read's `emit` callback, and completes the
 * read. Returns false if the result code or the page is invalid.
 */
static bool on_events(struct store *store, struct store_read_request *req, uint32_t code,
                      const uint8_t *body, size_t body_bytes)
{
    struct ms_events_page page;
    int rc = ms_events_page_read(body, body_bytes, req->history->emit, req->call.ctx, &page);

    if (rc == MS_ECORRUPT || (code != MS_RESULT_OK && code != MS_RESULT_COMPACTED)) {
        return false;
    }
    if (rc != MS_OK) {
        call_fail(&req->call, STORE_FAILED);
        return true;
    }
    store_record_revision(store, page.revision);
    call_unlink(&req->call);
    read_result_finish_history(req, code == MS_RESULT_OK ? MS_OK : MS_ECOMPACTED, &page);
    return true;
}

/*
 * Completes a lease query with the result from storaged. Returns false if the encoded result is too
 * short.
 */
static bool on_leases(struct store *store, struct store_read_request *req, const uint8_t *body,
                      size_t body_bytes)
{
    struct ms_lease_payload payload;
    struct store_result denial;
    struct ms_lease_info info;

    if (body_bytes < sizeof(info)) {
        return false;
    }
    memcpy(&info, body, sizeof(info));
    store_record_revision(store, info.revision);
    if (info.status != MS_OK && info.status != MS_ENOENT) {
        call_fail(&req->call, info.status == MS_ENOMEM ? STORE_BUSY : STORE_FAILED);
        return true;
    }
    payload = (struct ms_lease_payload){.at = body + sizeof(info),
                                        .left_bytes = body_bytes - sizeof(info)};
    if (!access_permits_leases(store, req, payload, &denial)) {
        store_audit_denial(req->call.origin, req->op, &denial);
        call_finish(&req->call, &denial);
        return true;
    }
    call_finish(&req->call,
                &(struct store_result){
                    .status = STORE_OK,
                    .code = info.status == MS_OK ? MS_RESULT_OK : MS_RESULT_LEASE_NOT_FOUND,
                    .revision = info.revision,
                    .body = payload.at,
                    .body_bytes = payload.left_bytes,
                    .leases = &info,
                });
    return true;
}

bool remote_on_result(struct store *store, const struct ms_store_result *result,
                      const uint8_t *body, size_t body_bytes)
{
    struct store_read_request *req = find(store, result->request);

    if (req == NULL || deny(store, req)) {
        return true;
    }
    store_trace_enter(req->call.trace, STORE_STAGE_EXECUTION,
                      (struct ms_instant){result->apply_ended_ns});
    if (req->is_barrier_only || read_is_single_key(req)) {
        return false;
    }
    if (result->is_busy != 0) {
        call_fail(&req->call, STORE_BUSY);
        return true;
    }
    if (req->op != NULL) {
        return on_op_result(store, req, result->code, body, body_bytes);
    }
    if (req->page != NULL) {
        call_finish(&req->call, &(struct store_result){
                                    .status = STORE_OK, .body = body, .body_bytes = body_bytes});
        return true;
    }
    return req->history != NULL ? on_events(store, req, result->code, body, body_bytes)
                                : on_leases(store, req, body, body_bytes);
}

/* ---- storaged restart ------------------------------------------------------------------------ */

void remote_on_store_lost(struct store *store)
{
    struct ms_queue_node *node;

    if (store->options.storage != MS_STORAGE_MEMORY) {
        barrier_on_store_closed(&store->barrier);
    }
    while ((node = ms_queue_first(&store->remote.order)) != NULL) {
        struct store_read_request *req =
            request_of(MS_CONTAINER_OF(node, struct inflight_op, order));

        remote_detach(store, req);
        barrier_add(&store->barrier, &req->gate, BARRIER_FOR_STORE, 0);
    }
}
