/*
 * Handles GET of a single key or of all keys with a prefix.
 */
#include <sys/param.h>

#include "apid/rest/list.h"
#include "apid/rest/private.h"
#include "apid/rest/read_response.h"

struct read_call {
    struct call call;
    struct store_read_request read_request;
    struct ms_op op;
};

/* Responds with the error for a read that returned no result. */
static void reject_read(const struct call *call, const struct store_result *result)
{
    if (!call_reject_if_failed(call, result)) {
        call_reject(call, call_error_of_result(result->code));
    }
}

static void on_key_read(void *ctx, const struct store_result *result)
{
    const struct read_call *read = ctx;
    struct ms_kv_list kvs;
    struct response response;
    struct ms_kv kv;

    if (result->op == NULL) {
        reject_read(&read->call, result);
        return;
    }
    kvs = result->op->kvs;
    response = ms_kv_list_next(&kvs, &kv) ? read_response_for_key(&read->call.request, &kv)
                                          : read_response_not_found(&read->call.request);
    call_respond(&read->call, &response);
}

static void on_list_read(void *ctx, const struct store_result *result)
{
    const struct read_call *read = ctx;
    const struct api_request *request = &read->call.request;
    struct list_tag tag = {.form = LIST_TAG_COMPLETE};
    struct ms_kv_list kvs;
    struct list list;
    struct ms_kv kv;

    if (result->op == NULL) {
        reject_read(&read->call, result);
        return;
    }
    kvs = result->op->kvs;
    /* A listing is larger than its result, so do not spend the time to build it in vain. */
    if (!http_has_space(read->call.exchange, kvs.left_bytes)) {
        call_reject(&read->call, API_ERROR_BUSY);
        return;
    }
    list_init(&list, request->limit);
    list.is_truncated = (result->op->flags & MS_OP_RESULT_MORE) != 0;
    while (ms_kv_list_next(&kvs, &kv)) {
        if (!list_add(&list, &kv)) {
            break;
        }
        tag.revision = MAX(tag.revision, kv.mod_revision);
        tag.count++;
    }
    if (list.is_truncated || request->after != NULL) {
        tag = (struct list_tag){.form = LIST_TAG_PAGE,
                                .revision = request->at_revision != 0 ? request->at_revision
                                                                      : result->op->revision};
    }
    if (list_finish(&list) != MS_OK) {
        call_reject(&read->call, API_ERROR_INTERNAL);
    } else {
        const struct response response = read_response_for_list(
            request, &list, tag, http_alloc(read->call.exchange, READ_RESPONSE_ETAG_BYTES));

        call_respond(&read->call, &response);
    }
    list_fini(&list);
}

static void on_client_gone(void *memory)
{
    struct read_call *read = memory;

    store_cancel(&read->read_request.call);
}

/*
 * Sets up the store read for `range`. `read` must not be moved afterwards, because it contains
 * pointers to itself.
 */
static void prepare_read(struct read_call *read, const struct ms_key_range *range)
{
    const struct api_request *request = &read->call.request;
    bool is_list = request->kind == API_LIST;

    read->op =
        (struct ms_op){.kind = MS_OP_RANGE, .range = *range, .get.revision = request->at_revision};
    read->read_request = (struct store_read_request){
        .call = call_to_store_call(&read->call, is_list ? on_list_read : on_key_read, read),
        .op = &read->op,
        .user = read->call.user,
        .serializable = request->serializable,
    };
    if (is_list) {
        /*
         * Read at most LIST_BYTES_MAX of keys and values from the store. That is enough to fill the
         * listing, because keys and values always grow when they are encoded as JSON.
         */
        read->op.get.page_bytes = LIST_BYTES_MAX;
        read->op.get.limit = request->limit;
    }
}

void reads_start(const struct call *call)
{
    const struct api_request *request = &call->request;
    /*
     * Most reads of one key complete immediately, so try such a read first with its state on the
     * stack. The struct is not zeroed, to save time.
     */
    struct read_call immediate;
    struct ms_key_range range = {.key = request->key, .key_bytes = request->key_bytes};
    struct read_call *deferred;

    if (request->kind == API_LIST) {
        list_range(request, http_alloc(call->exchange, LIST_RANGE_BYTES(request)), &range);
    }
    immediate.call = *call;
    prepare_read(&immediate, &range);
    if (request->kind != API_LIST && store_read_now(call->rest->store, &immediate.read_request)) {
        return;
    }
    deferred = call_attach(call, sizeof(*deferred), on_client_gone);
    prepare_read(deferred, &range);
    store_read(call->rest->store, &deferred->read_request);
}
