/*
 * Keeps apid's copy of the auth state, and authorizes reads with it.
 *
 * A read never reveals a value that was written after the user's permission was revoked. The read
 * is authorized just before its result is delivered, and two rules ensure that apid's copy is then
 * at least as new as the data that was read:
 *
 *   - storaged sends AUTH_STATE before any response that depends on a later state.
 *   - A direct read of the memory engine waits if that engine has a newer auth state (view.c).
 */
#include <unistd.h>

#include "apid/store/private.h"
#include "common/base/exit_codes.h"
#include "common/base/log.h"

const struct ms_auth *store_auth(const struct store *store)
{
    return store->has_auth ? &store->auth : NULL;
}

bool store_requires_credentials(const struct store *store)
{
    return store->auth.is_enabled;
}

bool store_lacks_role(const struct store *store, uint32_t user)
{
    return store->auth.is_enabled && user != MS_USER_SYSTEM &&
           !ms_auth_has_any_role(&store->auth, user);
}

void access_out_of_memory(void)
{
    ms_log_plain(MS_LOG_ERROR,
                 "out of memory while loading the users and roles; apid will restart");
    _exit(MS_EXIT_INTERNAL);
}

static int replace_state(struct store *store, const uint8_t *data, size_t len_bytes)
{
    struct ms_auth received;
    int rc;

    ms_auth_init(&received);
    rc = ms_auth_decode(&received, data, len_bytes);
    /*
     * Never go back to an older auth state, because that could restore revoked permissions.
     * storaged can send an older state while it replays the log after a restart.
     */
    if (rc == MS_OK && received.index >= store->auth.index) {
        ms_auth_fini(&store->auth);
        store->auth = received;
        store->has_auth = true;
    } else {
        ms_auth_fini(&received);
    }
    return rc;
}

bool access_on_state(struct store *store, const uint8_t *data, size_t len_bytes)
{
    const int rc = ms_auth_are_changes(data, len_bytes)
                       ? ms_auth_replay(&store->auth, data, len_bytes)
                       : replace_state(store, data, len_bytes);

    if (rc == MS_ENOMEM) {
        access_out_of_memory();
    }
    store->view.auth_index = store->auth.index;
    tenants_on_auth(store);
    return rc == MS_OK;
}

void store_set_identify(struct store *store, store_identify *identify, void *ctx)
{
    store->identify = identify;
    store->identify_ctx = ctx;
}

uint32_t store_current_user(struct store *store, struct http_exchange *client, uint32_t user)
{
    return client != NULL && store->auth.is_enabled &&
                   ms_auth_find_id(&store->auth, MS_AUTH_ADD_USER, user) == NULL
               ? store->identify(store->identify_ctx, client, user)
               : user;
}

bool store_authorize(struct store *store, uint32_t user, const struct ms_auth_request *request,
                     struct store_result *denial)
{
    struct ms_auth_decision decision;

    if (!store->has_auth) {
        *denial = (struct store_result){.status = STORE_CLOSED};
        return false;
    }
    if (ms_auth_decide(&store->auth, user, request, &decision) != MS_OK) {
        *denial = (struct store_result){.status = STORE_BUSY};
        return false;
    }
    if (decision.code != MS_RESULT_OK) {
        *denial = (struct store_result){.status = STORE_OK,
                                        .code = decision.code,
                                        .body = decision.key.data,
                                        .body_bytes = decision.key.len_bytes};
    }
    return decision.code == MS_RESULT_OK;
}

bool store_authorize_range(struct store *store, uint32_t user, const struct ms_key_range *range,
                           struct store_result *denial)
{
    const struct ms_op op = {.kind = MS_OP_RANGE, .range = *range};

    return store_authorize(store, user, &(struct ms_auth_request){.need = MS_NEED_OP, .op = &op},
                           denial);
}

bool access_permits_op(struct store *store, const struct store_read_request *req,
                       struct store_result *denial)
{
    return !store->auth.is_enabled || req->op == NULL ||
           store_authorize(store, store_current_user(store, req->call.client, req->user),
                           &(struct ms_auth_request){.need = MS_NEED_OP, .op = req->op}, denial);
}

bool access_permits_leases(struct store *store, const struct store_read_request *req,
                           struct ms_lease_payload payload, struct store_result *denial)
{
    const uint32_t user = store_current_user(store, req->call.client, req->user);
    struct ms_key_range key = {0};

    if (!store_authorize(store, user, &(struct ms_auth_request){.need = MS_NEED_ANY_USER},
                         denial)) {
        return false;
    }
    while (req->leases->kind != MS_LEASE_READ_LIST &&
           ms_lease_payload_next_key(&payload, &key.key, &key.key_bytes)) {
        if (!store_authorize_range(store, user, &key, denial)) {
            /* omit the key's name from the error, because the user may not access that key */
            denial->body_bytes = 0;
            return false;
        }
    }
    return true;
}
