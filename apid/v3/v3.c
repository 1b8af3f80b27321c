/*
 * Routes gRPC and JSON gateway requests to the handlers of the etcd v3 services.
 */
#include "apid/v3/v3.h"

#include <string.h>

#include "apid/rest/request.h"
#include "apid/v3/rpc/requests.h"
#include "apid/v3/rpc/streams.h"
#include "apid/v3/services/pager.h"
#include "apid/v3/services/services.h"
#include "apid/v3/services/ticket.h"
#include "common/v3/json.h"
#include "common/v3/proto.h"

static rpc_handler *const handlers[V3_CALL_COUNT] = {
#define CALL(id, service, method, request, response, streaming, path, alias, handler, ...) handler,
#include "common/v3/calls.def"
};

void v3_init(struct v3 *v3)
{
    ms_metrics_rpc_abandon_open(v3->metrics);
    ms_queue_init(&v3->streams);
    ms_queue_init(&v3->decompress_waiters);
    ms_queue_init(&v3->yielded);
    ms_queue_init(&v3->abandoned_tickets);
    ms_queue_init(&v3->pagers.waiting);
    ms_metrics_set(v3->metrics, MS_METRIC_API_LARGE_READS, 0);
}

void v3_fini(struct v3 *v3)
{
    tickets_fini(v3);
}

bool v3_is_withdrawing(const struct v3 *v3)
{
    return v3->abandoned_count > 0 && store_outage(v3->store) == MS_OUTAGE_NONE;
}

void v3_pump(struct v3 *v3, struct ms_instant now)
{
    requests_resume(v3);
    streams_poll(v3, now);
    tickets_pump(v3, now);
    pagers_pump(v3);
}

int v3_next_due_ms(const struct v3 *v3, struct ms_instant now)
{
    return ms_queue_is_empty(&v3->decompress_waiters) && ms_queue_is_empty(&v3->yielded) &&
                   !pagers_are_due(v3)
               ? streams_next_due_ms(v3, now)
               : 0;
}

static bool is_grpc(const struct request_input *input)
{
    return ms_bytes_starts_with(input->content_type, "application/grpc");
}

bool v3_matches_request(const struct request_input *input)
{
    return is_grpc(input) || request_is_v3_path(input->target);
}

static const struct v3_call *json_call_of(const struct request_input *input)
{
    struct ms_bytes target = input->target;

    return v3_call_by_json(ms_bytes_split(&target, '?'));
}

bool v3_accepts_websocket(const struct request_input *input)
{
    return request_is_v3_path(input->target) && json_call_of(input) != NULL;
}

bool v3_wants_stream(const struct request_input *input)
{
    const struct v3_call *call = NULL;

    if (is_grpc(input)) {
        call = v3_call_by_grpc(input->target);
    } else if (input->is_websocket) {
        call = json_call_of(input);
    }
    return call != NULL && call->streams == V3_STREAMS_BOTH;
}

/*
 * Sends a plain-text response, as etcd does, to an HTTP request that is not a valid etcd v3 call.
 */
static void respond_plain_text(struct http_exchange *exchange, int status, const char *text)
{
    const struct response response = {
        .status = status,
        .type = RESPONSE_TEXT,
        .body = text,
        .body_bytes = strlen(text),
        .body_is_stable = true,
        .allow = status == 405 ? "POST" : NULL,
    };

    http_respond(exchange, &response);
}

static void on_grpc(struct v3 *v3, struct http_exchange *exchange,
                    const struct request_input *input)
{
    static const struct v3_call none = {.streams = V3_STREAMS_NOTHING};
    const struct v3_call *call = v3_call_by_grpc(input->target);
    const struct reply reply = {
        .exchange = exchange, .call = call != NULL ? call : &none, .codec = &v3_proto};
    enum v3_error error = V3_ERROR_NONE;
    struct response response;

    if (call == NULL) {
        error = V3_ERROR_NO_CALL;
    } else if (input->is_too_large) {
        error = V3_ERROR_MESSAGE_TOO_LARGE;
    } else if (input->is_evicted) {
        error = V3_ERROR_BUSY;
    }
    if (error == V3_ERROR_NONE) {
        requests_begin(v3, &reply, handlers[reply.call->id], input);
        return;
    }
    if (call != NULL) {
        ms_metrics_rpc_started(v3->metrics, call->id);
        ms_metrics_rpc_handled(v3->metrics, call->id, v3_error_code(error), 0);
    }
    response = reply_error(&reply, v3_error_code(error), v3_error_text(error));
    http_respond(exchange, &response);
}

static void on_json(struct v3 *v3, struct http_exchange *exchange,
                    const struct request_input *input)
{
    const struct reply reply = {
        .exchange = exchange, .call = json_call_of(input), .codec = &v3_json};

    if (input->framing != FRAMING_VALID) {
        respond_plain_text(exchange, 400, "Bad Request\n");
    } else if (reply.call == NULL) {
        respond_plain_text(exchange, 404, "Not Found\n");
    } else if (!ms_bytes_equal_text(input->method, "POST")) {
        respond_plain_text(exchange, 405, "Method Not Allowed\n");
    } else if (input->is_too_large) {
        respond_plain_text(exchange, 413, "Request Entity Too Large\n");
    } else {
        requests_begin(v3, &reply, handlers[reply.call->id], input);
    }
}

void v3_on_request(struct v3 *v3, struct http_exchange *exchange, const struct request_input *input)
{
    if (is_grpc(input)) {
        on_grpc(v3, exchange, input);
    } else {
        on_json(v3, exchange, input);
    }
}
