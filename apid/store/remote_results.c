/*
 * Handles storaged's responses to the operation, history and lease requests that remote.c sends.
 */
#include "apid/store/private.h"
#include "common/kv/events_page.h"

/* ---- operations and history ------------------------------------------------------------------ */

/* Passes the keys of a result to the visitor, and then removes them from op. */
static void visit_result(const struct store_read_request *req, struct ms_op_result *op)
{
    struct ms_kv kv;

    req->visitor->begin(req->call.ctx);
    while (ms_kv_list_next(&op->kvs, &kv)) {
        if (!req->visitor->visit(req->call.ctx, &kv)) {
            op->flags |= MS_OP_RESULT_MORE;
            break;
        }
    }
    op->kvs.count = 0;
}

/*
 * Decodes a page of events, emits them and completes the read. Returns false if the page or code is
 * invalid.
 */
static bool deliver_history(struct store *store, struct store_read_request *req, uint32_t code)
{
    const struct ms_result_writer *body = &store->read_reassembly.buffer;
    const struct store_history *history = req->history;
    struct ms_events_page page;
    int rc = ms_events_page_read(body->data, body->used, history->emit, req->call.ctx, &page);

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

/* Handles a result whose parts have all arrived. Returns false on a protocol violation. */
static bool on_whole_result(struct store *store, const struct ms_store_result *result)
{
    struct store_read_request *req = remote_find(store, result->request);
    const struct ms_result_writer *body = &store->read_reassembly.buffer;
    struct ms_op_result op;

    if (req == NULL) {
        return true; /* the call was canceled or timed out */
    }
    if (req->history != NULL) {
        return deliver_history(store, req, result->code);
    }
    if (req->leases != NULL || req->pages != NULL || read_is_single_key(req)) {
        return false;
    }
    if (result->is_busy != 0) {
        call_fail(&req->call, STORE_BUSY);
        return true;
    }
    if (result->code == MS_RESULT_OK) {
        if (ms_op_result_decode(body->data, body->used, &op) != MS_OK) {
            return false;
        }
        store_record_revision(store, op.revision);
        if (req->visitor != NULL) {
            visit_result(req, &op);
        }
    }
    call_unlink(&req->call);
    read_result_finish(req, result->code, result->code == MS_RESULT_OK ? &op : NULL);
    return true;
}

bool remote_on_result(struct store *store, const struct ms_store_result *result,
                      const uint8_t *payload, size_t payload_bytes)
{
    const struct ms_result_part part = {.id.seq = result->request, .offset = result->offset};
    const struct ms_result_writer *body = &store->read_reassembly.buffer;
    bool is_valid =
        ms_result_reassembly_add(&store->read_reassembly, &part, payload, payload_bytes) == MS_OK &&
        body->used <= result->body_bytes;

    if (is_valid && body->used == result->body_bytes) {
        is_valid = on_whole_result(store, result);
        if (body->capacity > MS_RESULT_BODY_MAX) { /* do not keep an unusually large buffer */
            ms_result_reassembly_fini(&store->read_reassembly);
        }
    }
    return is_valid;
}

/* ---- leases ---------------------------------------------------------------------------------- */

bool remote_on_leases(struct store *store, const struct ms_lease_info *info, const uint8_t *payload,
                      size_t payload_bytes)
{
    struct store_read_request *req = remote_find(store, info->request);
    struct store_result result = {.status = STORE_OK,
                                  .revision = info->revision,
                                  .body = payload,
                                  .body_bytes = payload_bytes,
                                  .leases = info};

    if (req == NULL) {
        return true; /* the call was canceled or timed out */
    }
    if (req->leases == NULL) {
        return false;
    }
    if (info->status == MS_ENOENT) {
        result.code = MS_RESULT_LEASE_NOT_FOUND;
    } else if (info->status != MS_OK) {
        call_fail(&req->call, info->status == MS_ENOMEM ? STORE_BUSY : STORE_FAILED);
        return true;
    }
    call_finish(&req->call, &result);
    return true;
}
