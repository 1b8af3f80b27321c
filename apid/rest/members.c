/*
 * Adds and removes members through POST /{id} and DELETE /{id}.
 *
 * A path such as /3 can also name a key. If that key exists, a DELETE of the path is ambiguous and
 * is rejected.
 */
#include "apid/rest/private.h"

struct change_call {
    struct call call;
    struct store_member_change change;
    /* Checks whether the request path is also the name of a stored key. */
    struct store_read_request read_request;
    struct ms_op op;
};

/* Returns the HTTP status for an enum ms_member_code value, or 500 for an unknown code. */
static int status_of(uint32_t code)
{
    static const struct {
        uint32_t code;
        int status;
    } rows[] = {
#define STATUS_ROW(name, number, http) {(name), (http)},
        MS_MEMBER_CODE_LIST(STATUS_ROW)
#undef STATUS_ROW
    };

    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        if (rows[i].code == code) {
            return rows[i].status;
        }
    }
    return 500;
}

static void on_changed(void *ctx, const struct store_result *result)
{
    const struct call *call = ctx;
    size_t buf_bytes = RESPONSE_ERROR_TEXT_BYTES(result->body_bytes);
    struct response response = {.status = 204, .type = RESPONSE_EMPTY};

    if (call_reject_if_failed(call, result)) {
        return;
    }
    if (result->code != MS_MEMBER_OK) {
        response =
            response_error_with_text(status_of(result->code), result->body, result->body_bytes,
                                     http_alloc(call->exchange, buf_bytes), buf_bytes);
    }
    call_respond(call, &response);
}

static void request_change(struct change_call *change)
{
    const struct rest *rest = change->call.rest;

    activity_record_member_request(rest->activity, change->call.user, &change->change);
    store_change_member(rest->store, &change->change);
}

static void on_key_read(void *ctx, const struct store_result *result)
{
    struct change_call *change = ctx;

    if (call_reject_if_failed(&change->call, result)) {
        return;
    }
    if (result->op->keys > 0) {
        call_reject(&change->call, API_ERROR_MEMBER_IS_KEY);
    } else {
        request_change(change);
    }
}

static void on_client_gone(void *memory)
{
    struct change_call *change = memory;

    store_cancel(change->change.call.store != NULL ? &change->change.call
                                                   : &change->read_request.call);
}

void members_start(const struct call *call)
{
    struct change_call *change = call_attach(call, sizeof(*change), on_client_gone);
    const struct api_request *request = &call->request;
    bool is_add = request->kind == API_MEMBER_ADD;

    change->change = (struct store_member_change){
        .call = call_to_store_call(&change->call, on_changed, change),
        .operation = is_add ? MS_MEMBER_ADD_VOTER : MS_MEMBER_REMOVE,
        .id = request->member,
        .peer_url = request->peer_url,
        .peer_url_bytes = request->peer_url_bytes,
    };
    if (is_add) {
        request_change(change);
        return;
    }
    change->op = (struct ms_op){.kind = MS_OP_RANGE,
                                .flags = MS_OP_KEYS_ONLY,
                                .range = {.key = request->key, .key_bytes = request->key_bytes}};
    change->read_request =
        (struct store_read_request){.call = call_to_store_call(&change->call, on_key_read, change),
                                    .op = &change->op,
                                    .user = call->user};
    store_read(call->rest->store, &change->read_request);
}
