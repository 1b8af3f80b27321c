/*
 * The Auth service. Changes go through the Raft log. Queries read apid's copy of the users and
 * roles, which apid/v3/rpc/access.c has brought up to date.
 */
#include "apid/v3/services/services.h"
#include "common/base/base64.h"

static struct v3_response_header *current_header(struct rpc *rpc)
{
    return rpc_header(rpc, ms_status_get(&rpc->v3->status_page->storaged.revision));
}

/* ---- changes ---- */

/*
 * Responds to any change of the users, roles or permissions. One response type serves for all such
 * changes, because each response holds only a header.
 */
static void on_changed(struct rpc *rpc, const struct store_result *result)
{
    rpc_respond(rpc,
                &(struct v3_auth_enable_response){.header = rpc_header(rpc, result->revision)});
}

static void propose_change(struct rpc *rpc, const struct ms_auth_change *change)
{
    const enum ms_result_code code = ms_auth_change_check(change);
    struct ms_command command = {.kind = MS_COMMAND_AUTH,
                                 .body_bytes = ms_auth_change_encoded_bytes(change)};
    uint8_t *body;

    if (code != MS_RESULT_OK) {
        rpc_reject(rpc, v3_error_of_result(code));
        return;
    }
    body = rpc_alloc_state(rpc, command.body_bytes);
    if (body != NULL) {
        ms_auth_change_encode(change, body);
        command.body = body;
        rpc_propose(rpc, &command, on_changed);
    }
}

static void propose(struct rpc *rpc, enum ms_auth_action action, struct ms_bytes name,
                    struct ms_bytes argument)
{
    propose_change(rpc,
                   &(struct ms_auth_change){.action = action, .name = name, .argument = argument});
}

static const struct ms_bytes nothing;

void v3_auth_enable(struct rpc *rpc)
{
    propose(rpc, MS_AUTH_ENABLE, nothing, nothing);
}

void v3_auth_disable(struct rpc *rpc)
{
    if (ms_status_get(&rpc->v3->status_page->supervisor.requires_auth) != 0) {
        rpc_end(rpc, V3_FAILED_PRECONDITION,
                "this node requires authentication; to disable it, first delete the link "
                "root-password from the data directory, and restart the node");
    } else {
        propose(rpc, MS_AUTH_DISABLE, nothing, nothing);
    }
}

void v3_auth_user_delete(struct rpc *rpc)
{
    const struct v3_auth_user_delete_request *request = rpc->request;

    propose(rpc, MS_AUTH_DELETE_USER, request->name, nothing);
}

void v3_auth_user_grant_role(struct rpc *rpc)
{
    const struct v3_auth_user_grant_role_request *request = rpc->request;

    propose(rpc, MS_AUTH_GRANT_ROLE, request->user, request->role);
}

void v3_auth_user_revoke_role(struct rpc *rpc)
{
    const struct v3_auth_user_revoke_role_request *request = rpc->request;

    propose(rpc, MS_AUTH_REVOKE_ROLE, request->name, request->role);
}

void v3_auth_role_add(struct rpc *rpc)
{
    const struct v3_auth_role_add_request *request = rpc->request;

    propose(rpc, MS_AUTH_ADD_ROLE, request->name, nothing);
}

void v3_auth_role_delete(struct rpc *rpc)
{
    const struct v3_auth_role_delete_request *request = rpc->request;

    propose(rpc, MS_AUTH_DELETE_ROLE, request->role, nothing);
}

/* etcd numbers the kinds of access from 0, and enum ms_auth_access numbers them from 1. */
static_assert(V3_PERMISSION_READ + 1 == MS_AUTH_READ && V3_PERMISSION_WRITE + 1 == MS_AUTH_WRITE &&
                  V3_PERMISSION_READWRITE + 1 == MS_AUTH_READ_WRITE,
              "the two enumerations must have the same order");

void v3_auth_role_grant_permission(struct rpc *rpc)
{
    const struct v3_auth_role_grant_permission_request *request = rpc->request;
    const struct v3_permission *permission = request->perm;

    if (permission == NULL) {
        rpc_reject(rpc, V3_ERROR_NO_PERMISSION);
        return;
    }
    propose_change(rpc, &(struct ms_auth_change){.action = MS_AUTH_GRANT_PERMISSION,
                                                 .access = (unsigned)permission->perm_type + 1,
                                                 .name = request->name,
                                                 .argument = permission->key,
                                                 .range_end = permission->range_end});
}

void v3_auth_role_revoke_permission(struct rpc *rpc)
{
    const struct v3_auth_role_revoke_permission_request *request = rpc->request;

    propose_change(rpc, &(struct ms_auth_change){.action = MS_AUTH_REVOKE_PERMISSION,
                                                 .name = request->role,
                                                 .argument = request->key,
                                                 .range_end = request->range_end});
}

/* ---- passwords ---- */

static void on_hashed(struct rpc *rpc, const struct store_result *result)
{
    struct ms_auth_change *change = rpc->state;

    change->argument = (struct ms_bytes){result->body, result->body_bytes};
    propose_change(rpc, change);
}

/*
 * Proposes the change with a password hash that the client has computed. As in etcd, the client
 * sends the hash in base64.
 */
static void propose_with_hash(struct rpc *rpc, struct ms_auth_change *change, struct ms_bytes text)
{
    uint8_t hash[MS_BASE64_DECODED_BYTES(MS_BASE64_ENCODED_BYTES(MS_AUTH_HASH_BYTES_MAX))];

    change->argument.data = hash;
    if (text.len_bytes > MS_BASE64_ENCODED_BYTES(MS_AUTH_HASH_BYTES_MAX) ||
        !ms_base64_decode((const char *)text.data, text.len_bytes, hash,
                          &change->argument.len_bytes) ||
        !ms_password_hash_is_supported(change->argument)) {
        rpc_reject(rpc, V3_ERROR_BAD_HASH);
    } else {
        propose_change(rpc, change);
    }
}

/* Proposes a change that sets a password. The password is hashed first, so it never enters the log.
 */
static void set_password(struct rpc *rpc, struct ms_auth_change change, struct ms_bytes password,
                         struct ms_bytes hashed_password)
{
    struct auth_call *call;

    if (password.len_bytes > MS_PASSWORD_BYTES_MAX) {
        rpc_reject(rpc, V3_ERROR_LONG_PASSWORD);
    } else if (hashed_password.len_bytes > 0) {
        propose_with_hash(rpc, &change, hashed_password);
    } else if (password.len_bytes == 0) {
        propose_change(rpc, &change);
    } else if (rpc->v3->uses_bcrypt && !ms_password_fits_bcrypt(password)) {
        rpc_reject(rpc, V3_ERROR_BCRYPT_PASSWORD);
    } else if (rpc_alloc_state(rpc, sizeof(change)) != NULL &&
               (call = rpc_begin_auth_call(rpc, on_hashed)) != NULL) {
        *(struct ms_auth_change *)rpc->state = change;
        auth_hash_password(rpc->v3->auth, call, password);
    }
}

void v3_auth_user_add(struct rpc *rpc)
{
    const struct v3_auth_user_add_request *request = rpc->request;
    const struct ms_auth_change change = {.action = MS_AUTH_ADD_USER, .name = request->name};

    if (request->options != NULL && request->options->no_password) {
        propose_change(rpc, &change);
    } else {
        set_password(rpc, change, request->password, request->hashed_password);
    }
}

void v3_auth_user_change_password(struct rpc *rpc)
{
    const struct v3_auth_user_change_password_request *request = rpc->request;
    const struct ms_auth_change change = {.action = MS_AUTH_CHANGE_PASSWORD, .name = request->name};

    set_password(rpc, change, request->password, request->hashed_password);
}

static void on_login_done(void *ctx, const struct store_result *result)
{
    struct rpc *rpc = ctx;

    if (rpc->origin != NULL && !rpc->auth_call->is_recorded) {
        store_audit_request(rpc->origin, NULL, result);
    }
    if (result->status != STORE_OK || result->code != MS_RESULT_OK) {
        rpc_reject(rpc, v3_error_of_denial(result));
        return;
    }
    rpc_respond(rpc, &(struct v3_authenticate_response){
                         .header = current_header(rpc),
                         .token = {.data = result->body, .len_bytes = result->body_bytes}});
}

void v3_auth_authenticate(struct rpc *rpc)
{
    const struct v3_authenticate_request *request = rpc->request;
    struct auth_call *call = rpc_begin_auth_call(rpc, NULL);

    if (call != NULL) {
        if (rpc->origin != NULL) {
            audit_set_user(rpc->origin, request->name.data, request->name.len_bytes);
        }
        call->done = on_login_done;
        auth_login(rpc->v3->auth, call, request->name, request->password);
    }
}

/* ---- queries ---- */

static void respond_with_status(struct rpc *rpc, const struct store_result *result)
{
    const struct ms_auth *state = store_auth(rpc->v3->store);

    (void)result;
    if (state == NULL) {
        rpc_reject(rpc, V3_ERROR_STOPPED);
        return;
    }
    rpc_respond(rpc, &(struct v3_auth_status_response){.header = current_header(rpc),
                                                       .enabled = state->is_enabled,
                                                       .auth_revision = state->revision});
}

void v3_auth_status(struct rpc *rpc)
{
    rpc_read_barrier(rpc, respond_with_status);
}

/*
 * Responds with a list of user or role names, one from each of the given rows of the auth state.
 * This works for UserGet, UserList and RoleList, because their responses have the same layout.
 */
static void respond_with_names(struct rpc *rpc, struct ms_auth_rows rows)
{
    struct ms_bytes *names = rpc_alloc_state(rpc, (rows.count + 1) * sizeof(*names));

    if (names == NULL) {
        return;
    }
    for (size_t i = 0; i < rows.count; i++) {
        const struct ms_auth_change *row = &rows.items[i]->value;

        names[i] = row->action == MS_AUTH_GRANT_ROLE ? row->argument : row->name;
    }
    rpc_respond(rpc, &(struct v3_auth_role_list_response){.header = current_header(rpc),
                                                          .roles = {names, rows.count}});
}

void v3_auth_user_list(struct rpc *rpc)
{
    respond_with_names(rpc, ms_auth_all(store_auth(rpc->v3->store), MS_AUTH_ADD_USER));
}

void v3_auth_role_list(struct rpc *rpc)
{
    respond_with_names(rpc, ms_auth_all(store_auth(rpc->v3->store), MS_AUTH_ADD_ROLE));
}

void v3_auth_user_get(struct rpc *rpc)
{
    const struct v3_auth_user_get_request *request = rpc->request;
    const struct ms_bytes name = request->name;
    const struct ms_auth *state = store_auth(rpc->v3->store);

    if (ms_auth_find(state, MS_AUTH_ADD_USER, name) == NULL) {
        rpc_reject(rpc, V3_ERROR_NO_USER);
    } else {
        respond_with_names(rpc, ms_auth_named(state, MS_AUTH_GRANT_ROLE, name));
    }
}

void v3_auth_role_get(struct rpc *rpc)
{
    const struct v3_auth_role_get_request *request = rpc->request;
    const struct ms_bytes name = request->role;
    const struct ms_auth *state = store_auth(rpc->v3->store);
    struct ms_auth_rows rows = ms_auth_named(state, MS_AUTH_GRANT_PERMISSION, name);
    struct v3_permission *permissions;

    if (ms_auth_find(state, MS_AUTH_ADD_ROLE, name) == NULL) {
        rpc_reject(rpc, V3_ERROR_NO_ROLE);
        return;
    }
    permissions = rpc_alloc_state(rpc, (rows.count + 1) * sizeof(*permissions));
    if (permissions == NULL) {
        return;
    }
    for (size_t i = 0; i < rows.count; i++) {
        const struct ms_auth_change *row = &rows.items[i]->value;

        permissions[i] = (struct v3_permission){.perm_type = (int32_t)row->access - 1,
                                                .key = row->argument,
                                                .range_end = row->range_end};
    }
    if (ms_bytes_equal(name, MS_AUTH_ROOT)) {
        /* As in etcd, the root role is shown with one permission, which covers all keys. */
        permissions[0] = (struct v3_permission){.perm_type = V3_PERMISSION_READWRITE,
                                                .range_end = MS_BYTES_LITERAL("\0")};
        rows.count = 1;
    }
    rpc_respond(rpc, &(struct v3_auth_role_get_response){.header = current_header(rpc),
                                                         .perm = {permissions, rows.count}});
}
