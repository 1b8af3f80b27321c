/*
 * Helpers shared by the REST handlers: deferring a request, sending its response and recording
 * metrics.
 */
#include "apid/rest/private.h"
#include "common/base/base64.h"
#include "common/base/clock.h"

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

/* Reports a slow request. `status` is 0 if the client gave up. */
static void report_slow(const struct call *call, int status, uint64_t duration_ns)
{
    const struct slow_request request = {
        .api = "rest",
        .operation = call->method,
        .route = route_of(call->request.kind),
        .keys = {.key = call->request.key, .key_bytes = call->request.key_bytes},
        .exchange = call->exchange,
        .user = call->user,
        .status = status,
        .started = call->started,
        .duration_ns = duration_ns,
        .trace = call->trace,
    };

    if (request.operation != NULL && call->request.kind != API_WATCH) {
        slow_log_report(call->rest->slow_log, &request);
    }
}

static void count_activity(const struct call *call, size_t response_bytes)
{
    const struct api_request *request = &call->request;
    const size_t bytes = request->key_bytes + request->value_bytes + response_bytes;

    if (call->method != NULL &&
        activity_count_request(call->rest->activity, call->exchange, call->user, bytes)) {
        const struct activity_item item = {
            call->exchange, call->user, {request->key, request->key_bytes}};

        activity_record(call->rest->activity, V3_MEASURE_REQUESTS, bytes, &item);
    }
}

void call_respond(const struct call *call, const struct response *original)
{
    const struct rest *rest = call->rest;
    const enum ms_route route = route_of(call->request.kind);
    struct response response = *original;
    uint64_t duration_ns;

    if (!http_has_space(call->exchange, response.body_bytes)) {
        /*
         * There is no memory to queue this response, so send an error instead. This happens only
         * for large responses, and only reads have those. A successful write is therefore never
         * reported as failed here.
         */
        response = response_error(API_ERROR_BUSY);
    }
    ms_metrics_count_request(rest->metrics, route, response.status);
    duration_ns = ms_clock_elapsed_ns(call->started, ms_clock_now());
    ms_metrics_observe_request(rest->metrics, route, response.status, duration_ns);
    if (slow_log_is_slow(rest->slow_log, duration_ns)) {
        report_slow(call, response.status, duration_ns);
    }
    count_activity(call, response.body_bytes);
    store_count_request(rest->store, call->user, duration_ns);
    http_respond(call->exchange, &response);
}

void call_reject(const struct call *call, enum api_error error)
{
    const struct response response = response_error(error);

    call_respond(call, &response);
}

static enum api_error error_of(enum store_status status)
{
    switch (status) {
    case STORE_BUSY:
        return API_ERROR_BUSY;
    case STORE_TOO_LARGE:
        return API_ERROR_TOO_LARGE;
    case STORE_CLUSTER_VERSION:
        return API_ERROR_CLUSTER_VERSION;
    case STORE_NO_LEADER:
        return API_ERROR_NO_LEADER;
    case STORE_REMOVED:
        return API_ERROR_REMOVED;
    case STORE_LOG_FULL:
        return API_ERROR_LOG_FULL;
    case STORE_MEMORY_FULL:
        return API_ERROR_MEMORY_FULL;
    case STORE_LEASES_FULL:
        return API_ERROR_LEASES_FULL;
    case STORE_LAGGING_NO_SPACE:
        return API_ERROR_LAGS_FULL;
    case STORE_HALTED:
        return API_ERROR_HALTED;
    case STORE_SUPERSEDED:
        return API_ERROR_SUPERSEDED;
    case STORE_SEEDING:
        return API_ERROR_SEEDING;
    case STORE_CLOSED:
        return API_ERROR_NO_STORE;
    case STORE_READ_TIMEOUT:
        return API_ERROR_READ_TIMEOUT;
    case STORE_TIMEOUT:
        return API_ERROR_WRITE_TIMEOUT;
    case STORE_REMOVED_IN_FLIGHT:
        return API_ERROR_WRITE_REMOVED;
    case STORE_RAFTD_REPLACED:
        return API_ERROR_MEMBER_UNKNOWN;
    case STORE_OK:
    case STORE_FAILED:
        break;
    }
    return API_ERROR_INTERNAL;
}

/* The statuses in the catalog of results must be those that are sent. */
enum {
#define STATUS(error, status, text) STATUS_OF_##error = (status),
    API_ERROR_LIST(STATUS)
};
#define REST(status, error) \
    static_assert(STATUS_OF_##error == (status), "the error has another status")
#define RESULT(name, number, outcome, grpc, rest, audit) rest;
#include "common/kv/results.def"
#undef REST

enum api_error call_error_of_result(uint32_t code)
{
    static const enum api_error of_result[] = {
#define REST(status, error)                              API_ERROR_##error
#define RESULT(name, number, outcome, grpc, rest, audit) rest,
#include "common/kv/results.def"
    };

    return code <= MS_RESULT_CODE_MAX ? of_result[code] : API_ERROR_INTERNAL;
}

/* Returns a 403 response that names the key, both in the message and in base64. */
static struct response denied_key_response(const struct call *call, const uint8_t *key,
                                           size_t key_bytes)
{
    static const char prefix[] = "permission denied for the key ";
    const size_t text_bytes = strlen(prefix) + key_bytes;
    const size_t body_max =
        RESPONSE_ERROR_TEXT_BYTES(text_bytes) + MS_BASE64_ENCODED_BYTES(key_bytes);
    char *text = http_alloc(call->exchange, text_bytes);
    char *body = http_alloc(call->exchange, body_max);
    struct response response;
    char *at;

    memcpy(mempcpy(text, prefix, strlen(prefix)), key, key_bytes);
    response = response_error_with_text(403, text, text_bytes, body, body_max);
    at = stpcpy(body + response.body_bytes - strlen("}\n"), ",\"key\":\"");
    at += ms_base64_encode(key, key_bytes, at);
    response.body_bytes = (size_t)(stpcpy(at, "\"}\n") - body);
    return response;
}

static void reject_denied(const struct call *call, const struct store_result *result)
{
    struct response response = response_error(call_error_of_result(result->code));

    if (response.status == 401) {
        /*
         * Do not offer Basic authentication to a script in a browser, because the browser would
         * open a password dialog.
         */
        response.challenge =
            ms_bytes_equal_text(http_header(call->exchange, "sec-fetch-dest"), "empty") ||
                    result->code == MS_RESULT_INVALID_TOKEN
                ? "Bearer realm=\"metastore\""
                : "Basic realm=\"metastore\", charset=\"UTF-8\", Bearer realm=\"metastore\"";
    } else {
        ms_metrics_add(call->rest->metrics, MS_METRIC_AUTH_DENIALS, 1);
        if (result->body_bytes > 0) {
            response = denied_key_response(call, result->body, result->body_bytes);
        }
    }
    call_respond(call, &response);
}

bool call_reject_if_failed(const struct call *call, const struct store_result *result)
{
    if (result->status != STORE_OK) {
        call_reject(call, error_of(result->status));
    } else if (ms_result_outcome(result->code) == MS_OUTCOME_DENIED) {
        reject_denied(call, result);
    } else {
        return false;
    }
    return true;
}

/* State that call_attach() adds to a deferred request. It is stored after the handler's state. */
struct deferral {
    struct store_trace trace;
    void (*on_gone)(void *memory);
};

static void on_client_gone(void *memory)
{
    const struct call *call = memory;
    const uint64_t duration_ns = ms_clock_elapsed_ns(call->started, ms_clock_now());

    MS_CONTAINER_OF(call->trace, struct deferral, trace)->on_gone(memory);
    if (slow_log_is_slow(call->rest->slow_log, duration_ns)) {
        report_slow(call, 0, duration_ns);
    }
}

void *call_attach(const struct call *call, size_t size_bytes, void (*on_gone)(void *memory))
{
    void *memory =
        http_attach(call->exchange, size_bytes + sizeof(struct deferral), on_client_gone);
    struct deferral *deferral = (void *)((uint8_t *)memory + size_bytes);
    struct call *attached = memory;

    if (call->trace != NULL) {
        deferral->trace = *call->trace;
    } else {
        deferral->trace.since = call->started;
    }
    deferral->on_gone = on_gone;
    *attached = *call;
    attached->trace = &deferral->trace;
    return attached;
}

struct store_call call_to_store_call(const struct call *call, store_done *done, void *ctx)
{
    return (struct store_call){.done = done,
                               .ctx = ctx,
                               .origin = call->origin,
                               .client = call->exchange,
                               .flow = http_connection_number(call->exchange),
                               .trace = call->trace,
                               .deadline = ms_clock_add_ms(call->started, call->rest->timeout_ms)};
}
