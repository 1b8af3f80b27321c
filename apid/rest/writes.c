/*
 * Handles PUT, DELETE and PATCH.
 *
 * A write of a single key without a lease is proposed as a plain put or delete command. Every other
 * write is a transaction, whose comparisons implement the request's conditions.
 */
#include <stdio.h>
#include <sys/param.h>

#include "apid/rest/list.h"
#include "apid/rest/patch.h"
#include "apid/rest/private.h"
#include "common/node/version.h"

#define COMPARES_MAX 3

struct write_call {
    struct call call;
    struct store_proposal proposal;
};

struct txn_call {
    struct write_call write;
    struct ms_op txn;
    struct ms_op op; /* The transaction's only operation; not used by PATCH. */
    struct ms_compare compares[COMPARES_MAX];
};

/* ---- results --------------------------------------------------------------------------------- */

/* Responds with a JSON object that has a single numeric field. */
static void respond_with_number(const struct call *call, const char *name, uint64_t number)
{
    char text[64];
    int len_bytes =
        snprintf(text, sizeof(text), "{\"%s\":%llu}\n", name, (unsigned long long)number);

    call_respond(call, &(struct response){.status = 200,
                                          .type = RESPONSE_JSON,
                                          .body = text,
                                          .body_bytes = (size_t)len_bytes});
}

static void respond_success(const struct call *call, const struct store_result *result)
{
    struct ms_result_list results;
    struct ms_op_result deleted;

    switch (call->request.kind) {
    case API_DELETE_PREFIX:
        results = result->op->list;
        respond_with_number(call, "deleted",
                            ms_result_list_next(&results, &deleted) ? deleted.keys : 0);
        break;
    case API_PATCH:
        respond_with_number(call, "revision", result->revision);
        break;
    default: /* PUT or DELETE of a single key. */
        call_respond(call, &(struct response){
                               .status = 204,
                               .type = RESPONSE_EMPTY,
                               .revision = call->request.kind == API_PUT ? result->revision : 0});
        break;
    }
}

static void on_written(void *ctx, const struct store_result *result)
{
    const struct call *call = ctx;

    if (call_reject_if_failed(call, result)) {
        return;
    }
    if (result->code == MS_RESULT_NOT_FOUND) {
        call_reject(call, request_missing_key_error(&call->request));
    } else if (result->code != MS_RESULT_OK) {
        call_reject(call, call_error_of_result(result->code));
    } else if (result->op != NULL && (result->op->flags & MS_OP_RESULT_SUCCEEDED) == 0) {
        call_reject(call, API_ERROR_CONDITION_FAILED);
    } else {
        respond_success(call, result);
    }
}

/* ---- transactions ---------------------------------------------------------------------------- */

/*
 * Adds the comparisons for If-Match with a tag on a prefix, and returns their number. If no key has
 * been written since a revision, only a deletion can have changed the number of keys.
 */
static size_t add_prefix_compares(const struct call *call, const struct ms_key_range *range,
                                  struct ms_compare out[static 2])
{
    const struct ms_status_page *page = store_status_page(call->rest->store);
    const struct list_tag *tag = &call->request.if_match_tag;
    const uint64_t revision = tag->form != LIST_TAG_NONE ? tag->revision : call->request.revision;
    struct ms_raft_status raft;

    out[0] = (struct ms_compare){.target = MS_COMPARE_MOD,
                                 .relation = MS_RELATION_LESS,
                                 .range = *range,
                                 .number = revision + 1};
    out[1] = (struct ms_compare){.target = MS_COMPARE_COUNT_AT,
                                 .relation = MS_RELATION_EQUAL,
                                 .range = *range,
                                 .number = revision};
    switch (tag->form) {
    case LIST_TAG_COMPLETE:
        out[1].target = MS_COMPARE_COUNT;
        out[1].number = tag->count;
        return 2;
    case LIST_TAG_PAGE:
        return 2;
    case LIST_TAG_NONE:
        break;
    }
    /* A bare revision is often an old mod revision. It must survive a compaction and an upgrade. */
    out[1].number = MAX(revision, ms_status_get(&page->storaged.compact_revision));
    return ms_status_page_read(page, false, &raft) == MS_OK &&
                   raft.cluster_version < MS_CLUSTER_VERSION_5
               ? 1
               : 2;
}

/*
 * Converts the request's If-Match or If-None-Match header to transaction comparisons, and returns
 * the number of comparisons. For a single key, the headers follow RFC 9110 13.1. For a prefix, they
 * mean:
 *
 *   If-None-Match: *   no key has the prefix
 *   If-Match: *        at least one key has the prefix
 *   If-Match: "N"      at least one key has the prefix, and none was written or deleted after N
 *   If-Match: TAG      the keys are as they were in the listing with this ETag
 */
static size_t add_compares(const struct call *call, const struct ms_key_range *range,
                           struct ms_compare out[static COMPARES_MAX])
{
    const struct api_request *request = &call->request;

    out[0] = (struct ms_compare){
        .target = MS_COMPARE_VERSION, .relation = MS_RELATION_GREATER, .range = *range};
    switch (request->condition) {
    case MS_CONDITION_NONE:
        return 0;
    case MS_CONDITION_ABSENT:
        out[0].relation = MS_RELATION_EQUAL;
        return 1;
    case MS_CONDITION_PRESENT:
        return 1;
    case MS_CONDITION_MOD_REVISION:
        if (request->if_match_tag.form != LIST_TAG_NONE) {
            return add_prefix_compares(call, range, out);
        }
        if (!ms_key_range_is_single(range)) {
            return 1 + add_prefix_compares(call, range, out + 1);
        }
        out[1] = (struct ms_compare){.target = MS_COMPARE_MOD,
                                     .relation = MS_RELATION_EQUAL,
                                     .range = *range,
                                     .number = request->revision};
        return 2;
    }
    return 0;
}

/*
 * Builds the store operation for a REST write: either a put, or a delete of all keys with a prefix.
 * Sets *range to the range of affected keys. For a PATCH request, the caller uses only *range, and
 * builds the operations itself.
 */
static void prepare_op(const struct call *call, struct ms_key_range *range, struct ms_op *out)
{
    const struct api_request *request = &call->request;
    const uint64_t ttl_s = ms_lease_ttl(request->ttl_s, call->rest->election_timeout_ms);

    if (request->kind != API_PUT) {
        list_range(request, http_alloc(call->exchange, LIST_RANGE_BYTES(request)), range);
        *out = (struct ms_op){.kind = MS_OP_DELETE_RANGE, .range = *range};
        return;
    }
    *range = (struct ms_key_range){.key = request->key, .key_bytes = request->key_bytes};
    *out = (struct ms_op){.kind = MS_OP_PUT,
                          .flags = request->ttl_s != 0 ? MS_OP_OWN_LEASE : 0,
                          .range = *range,
                          .put = {.value = request->value,
                                  .value_bytes = request->value_bytes,
                                  .lease = request->ttl_s != 0 ? ttl_s : request->lease}};
}

/*
 * Parses a PATCH body into the transaction. If the body is invalid, responds with an error and
 * returns false.
 */
static bool prepare_patch(struct txn_call *txn)
{
    struct write_call *write = &txn->write;
    size_t buf_bytes = patch_buffer_bytes(&write->call.request);
    enum api_error error = API_ERROR_PATCH_TWICE;

    write->proposal.held_bytes = buf_bytes;
    if (patch_parse(&write->call.request, http_alloc(write->call.exchange, buf_bytes),
                    &txn->txn.txn.success, &error) == MS_OK &&
        ms_op_check(&txn->txn) == MS_RESULT_OK) {
        return true;
    }
    call_reject(&write->call, error);
    return false;
}

/* Cancels the proposal when the client disconnects. The write may still be applied. */
static void on_client_gone(void *memory)
{
    store_cancel(&((struct write_call *)memory)->proposal.call);
}

static void start_txn(const struct call *call)
{
    struct txn_call *txn = call_attach(call, sizeof(*txn), on_client_gone);
    struct store_proposal *proposal = &txn->write.proposal;
    const struct api_request *request = &call->request;
    struct ms_key_range range;

    prepare_op(call, &range, &txn->op);
    txn->txn = (struct ms_op){.kind = MS_OP_TXN,
                              .txn = {.compares = txn->compares,
                                      .compare_count = add_compares(call, &range, txn->compares),
                                      .success = {.ops = &txn->op, .count = 1}}};
    if (request->kind == API_PATCH && !prepare_patch(txn)) {
        return;
    }
    proposal->call = call_to_store_call(&txn->write.call, on_written, txn);
    proposal->command.kind = MS_COMMAND_OP;
    proposal->command.user = call->user;
    proposal->op = &txn->txn;
    store_propose(call->rest->store, proposal);
}

/* ---- single key ---- */

static void start_key(const struct call *call)
{
    struct write_call *write = call_attach(call, sizeof(*write), on_client_gone);
    const struct api_request *request = &call->request;

    write->proposal.call = call_to_store_call(&write->call, on_written, write);
    write->proposal.command = (struct ms_command){
        .revision = request->revision,
        .kind = request->kind == API_PUT ? MS_COMMAND_PUT : MS_COMMAND_DELETE,
        .condition = request->condition,
        .user = call->user,
        .key = request->key,
        .key_bytes = request->key_bytes,
        .value = request->value,
        .value_bytes = request->value_bytes,
    };
    store_propose(call->rest->store, &write->proposal);
}

void writes_start(const struct call *call)
{
    const struct api_request *request = &call->request;

    if (request->kind == API_DELETE ||
        (request->kind == API_PUT && request->ttl_s == 0 && request->lease == 0)) {
        start_key(call);
    } else {
        start_txn(call);
    }
}
