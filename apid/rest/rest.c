/*
 * rest: see rest.h.
 */
#include "apid/rest/rest.h"

#include <string.h>

#include "apid/rest/found.h"
#include "apid/rest/list.h"
#include "apid/rest/private.h"
#include "common/clock.h"

struct read_call {
    struct call call;
    struct store_reading reading;
    struct ms_op op;
    struct list list; /* of a listing */
};

/* ---- answers --------------------------------------------------------------------------------- */

static enum ms_route route_of(enum api_kind kind)
{
    switch (kind) {
    case API_GET:
        return MS_ROUTE_GET;
    case API_PUT:
        return MS_ROUTE_PUT;
    case API_DELETE:
    case API_DELETE_PREFIX:
        return MS_ROUTE_DELETE;
    case API_LIST:
        return MS_ROUTE_LIST;
    case API_WATCH:
        return MS_ROUTE_OTHER;
    case API_HEALTH:
    case API_LIVEZ:
    case API_READYZ:
        return MS_ROUTE_HEALTH;
    case API_METRICS:
        return MS_ROUTE_METRICS;
    case API_PATCH:
        return MS_ROUTE_TXN;
    case API_VERSION:
    case API_MEMBER_ADD:
    case API_MEMBER_REMOVE:
    case API_UNKNOWN:
        break;
    }
    return MS_ROUTE_OTHER;
}

void call_answer(const struct call *call, const struct answer *found)
{
    const struct rest *rest = call->rest;
    const enum ms_route route = route_of(call->request.kind);
    struct answer answer = *found;

    if (!http_has_room(call->exchange, answer.body_bytes)) {
        answer =
            answer_error(API_ERROR_BUSY); /* only what was read is as large: nothing was done */
    }
    ms_metrics_count_request(rest->metrics, route, answer.status);
    ms_metrics_observe_request(rest->metrics, route,
                               ms_clock_elapsed_ns(call->started, ms_clock_now()));
    http_answer(call->exchange, &answer);
}

void call_refuse(const struct call *call, enum api_error error)
{
    const struct answer answer = answer_error(error);

    call_answer(call, &answer);
}

static enum api_error error_of(enum store_status status)
{
    switch (status) {
    case STORE_BUSY:
        return API_ERROR_BUSY;
    case STORE_TOO_LARGE:
        return API_ERROR_TOO_LARGE;
    case STORE_NO_LEADER:
        return API_ERROR_NO_LEADER;
    case STORE_REMOVED:
        return API_ERROR_REMOVED;
    case STORE_LOG_FULL:
        return API_ERROR_LOG_FULL;
    case STORE_MEMORY_FULL:
        return API_ERROR_MEMORY_FULL;
    case STORE_LAGS_FULL:
        return API_ERROR_LAGS_FULL;
    case STORE_CLOSED:
        return API_ERROR_NO_STORE;
    case STORE_READ_TIMEOUT:
        return API_ERROR_READ_TIMEOUT;
    case STORE_TIMEOUT:
        return API_ERROR_WRITE_TIMEOUT;
    case STORE_REMOVED_MEANWHILE:
        return API_ERROR_WRITE_REMOVED;
    case STORE_RAFTD_REPLACED:
        return API_ERROR_MEMBER_UNKNOWN;
    case STORE_OK:
    case STORE_FAILED:
        break;
    }
    return API_ERROR_INTERNAL;
}

void call_refuse_status(const struct call *call, enum store_status status)
{
    call_refuse(call, error_of(status));
}

void *call_keep(const struct call *call, size_t size_bytes, void (*on_gone)(void *memory))
{
    struct http_exchange exchange = call->exchange;
    struct call *kept = http_attach(&exchange, size_bytes, on_gone);

    *kept = *call;
    kept->exchange = exchange;
    return kept;
}

struct store_call call_of_store(const struct call *call, store_done *done, void *ctx)
{
    return (struct store_call){.done = done,
                               .ctx = ctx,
                               .deadline = ms_clock_add_ms(call->started, call->rest->timeout_ms)};
}

/* ---- GET ------------------------------------------------------------------------------------- */

/* There is nothing to show: why not? */
static void refuse_read(const struct call *call, const struct store_result *result)
{
    if (result->status != STORE_OK) {
        call_refuse_status(call, result->status);
    } else if (result->code == MS_RESULT_COMPACTED) {
        call_refuse(call, API_ERROR_COMPACTED);
    } else if (result->code == MS_RESULT_FUTURE_REVISION) {
        call_refuse(call, API_ERROR_FUTURE_REVISION);
    } else {
        call_refuse(call, API_ERROR_INTERNAL);
    }
}

static void on_key_read(void *ctx, const struct store_result *result)
{
    const struct read_call *read = ctx;
    struct ms_kv_list kvs;
    struct answer answer;
    struct ms_kv kv;

    if (result->op == NULL) {
        refuse_read(&read->call, result);
        return;
    }
    kvs = result->op->kvs;
    answer = ms_kv_list_next(&kvs, &kv) ? found_version(&read->call.request, &kv)
                                        : found_nothing(&read->call.request);
    call_answer(&read->call, &answer);
}

static void begin_list(void *ctx)
{
    struct read_call *read = ctx;

    list_fini(&read->list);
    list_init(&read->list, read->call.request.limit);
}

static bool take_entry(void *ctx, const struct ms_kv *kv)
{
    return list_add(&((struct read_call *)ctx)->list, kv);
}

static const struct store_visitor list_visitor = {.begin = begin_list, .take = take_entry};

static void on_list_read(void *ctx, const struct store_result *result)
{
    struct read_call *read = ctx;
    struct list list = read->list; /* the memory of the call may end with the answer */

    read->list = (struct list){.text = NULL};
    if (result->op == NULL) {
        refuse_read(&read->call, result);
    } else if (list_finish(&list) != MS_OK) {
        call_refuse(&read->call, API_ERROR_INTERNAL);
    } else {
        const struct answer answer = found_list(&list);

        call_answer(&read->call, &answer);
    }
    list_fini(&list);
}

static void on_reader_gone(void *memory)
{
    struct read_call *read = memory;

    store_cancel(&read->reading.call);
    list_fini(&read->list);
}

/* What is to be read; read must not move afterwards. */
static void prepare_read(struct read_call *read, const struct ms_key_range *range)
{
    const struct api_request *request = &read->call.request;
    bool is_list = request->kind == API_LIST;

    read->op =
        (struct ms_op){.kind = MS_OP_RANGE, .range = *range, .get.revision = request->at_revision};
    read->reading = (struct store_reading){
        .call = call_of_store(&read->call, is_list ? on_list_read : on_key_read, read),
        .op = &read->op,
        .serializable = request->serializable,
        .visitor = is_list ? &list_visitor : NULL,
        .keys_max = is_list ? request->limit + 1 : 0, /* one more says that there is more */
    };
}

static void start_read(const struct call *call)
{
    const struct api_request *request = &call->request;
    struct read_call now; /* zeroes only what prepare_read leaves: most reads end here */
    struct ms_key_range range = {.key = request->key, .key_bytes = request->key_bytes};
    struct read_call *later;

    if (request->kind == API_LIST) {
        list_range(request, http_alloc(call->exchange, LIST_RANGE_BYTES(request)), &range);
    }
    now.call = *call;
    now.list = (struct list){.text = NULL};
    prepare_read(&now, &range);
    if (store_read_now(call->rest->store, &now.reading)) {
        return;
    }
    later = call_keep(call, sizeof(*later), on_reader_gone);
    prepare_read(later, &range);
    store_read(call->rest->store, &later->reading);
}

/* ---- requests -------------------------------------------------------------------------------- */

void rest_on_request(void *ctx, struct http_exchange exchange, const struct request_input *input)
{
    struct rest *rest = ctx;
    struct call call = {
        .rest = rest, .exchange = exchange, .request.kind = API_UNKNOWN, .started = ms_clock_now()};
    size_t scratch_bytes = request_scratch_bytes(input);
    uint8_t *scratch = scratch_bytes > 0 ? http_alloc(exchange, scratch_bytes) : NULL;
    struct answer page;
    enum api_error error;

    if (request_translate(input, rest->body_max, scratch, &call.request, &error) != MS_OK) {
        call_refuse(&call, error);
        return;
    }
    switch (call.request.kind) {
    case API_PUT:
    case API_DELETE:
    case API_DELETE_PREFIX:
    case API_PATCH:
        writes_start(&call);
        break;
    case API_GET:
    case API_LIST:
        start_read(&call);
        break;
    case API_WATCH:
        watch_start(&call);
        break;
    case API_MEMBER_ADD:
    case API_MEMBER_REMOVE:
        members_start(&call);
        break;
    case API_HEALTH:
    case API_LIVEZ:
    case API_READYZ:
    case API_METRICS:
    case API_VERSION:
    case API_UNKNOWN:
        page = pages_answer(rest, exchange, &call.request, call.started);
        call_answer(&call, &page);
        break;
    }
}
