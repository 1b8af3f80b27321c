#include "apid/auth/reset_root.h"

#include <string.h>

static enum ms_reset_root_code code_of(const struct store_result *result)
{
    if (store_is_outcome_unknown(result)) {
        return MS_RESET_ROOT_UNKNOWN;
    }
    if (result->code == MS_RESULT_USER_NOT_FOUND) {
        return MS_RESET_ROOT_NO_USER;
    }
    if (result->status == STORE_NO_LEADER) {
        return MS_RESET_ROOT_NO_LEADER;
    }
    return result->status == STORE_OK && result->code == MS_RESULT_OK ? MS_RESET_ROOT_OK
                                                                      : MS_RESET_ROOT_REJECTED;
}

static void on_applied(void *ctx, const struct store_result *result)
{
    const struct reset_root *reset = ctx;

    ms_worker_respond_reset_root(reset->worker, reset->request, code_of(result));
}

void reset_root_start(struct reset_root *reset, struct store *store, struct ms_worker *worker,
                      const struct ms_control_reset_root *request)
{
    const struct ms_auth_change change = {
        .action = MS_AUTH_CHANGE_PASSWORD,
        .name = MS_AUTH_ROOT,
        .argument = {(const uint8_t *)request->hash,
                     strnlen(request->hash, MS_AUTH_HASH_BYTES_MAX)}};

    if (reset->proposal.call.store != NULL) {
        ms_worker_respond_reset_root(worker, request->request, MS_RESET_ROOT_BUSY);
        return;
    }
    reset->worker = worker;
    reset->request = request->request;
    ms_auth_change_encode(&change, reset->change);
    reset->proposal = (struct store_proposal){
        .call = {.done = on_applied, .ctx = reset, .deadline.ns = request->deadline_ns},
        .command = {.kind = MS_COMMAND_AUTH,
                    .user = MS_USER_SYSTEM,
                    .body = reset->change,
                    .body_bytes = ms_auth_change_encoded_bytes(&change)}};
    store_propose(store, &reset->proposal);
}
