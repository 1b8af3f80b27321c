/*
 * Translates each REST request and routes it to its handler.
 */
#include "apid/rest/rest.h"

#include "apid/rest/private.h"
#include "common/clock.h"

/* Returns true if the target is one of the endpoints that --listen-metrics serves. */
static bool is_monitoring_target(struct request_text target)
{
    const struct request_text path = request_text_split(&target, '?');

    return request_text_equals(path, "/metrics") || request_text_equals(path, "/health") ||
           request_text_equals(path, "/livez") || request_text_equals(path, "/readyz");
}

void rest_on_request(void *ctx, struct http_exchange *exchange, const struct request_input *input)
{
    struct rest *rest = ctx;
    struct call call = {
        .rest = rest, .exchange = exchange, .request.kind = API_UNKNOWN, .started = ms_clock_now()};
    size_t scratch_bytes = request_scratch_bytes(input);
    uint8_t *scratch = scratch_bytes > 0 ? http_alloc(exchange, scratch_bytes) : NULL;
    struct response response;
    enum api_error error;

    if (http_is_monitoring(exchange) &&
        (input->target.data == NULL || !is_monitoring_target(input->target))) {
        call_reject(&call, API_ERROR_NOT_FOUND);
        return;
    }
    if (request_translate(input, rest->body_max, scratch, &call.request, &error) != MS_OK) {
        call_reject(&call, error);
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
        reads_start(&call);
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
        response = status_endpoints_response(rest, exchange, &call.request, call.started);
        call_respond(&call, &response);
        break;
    }
}
