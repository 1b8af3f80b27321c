#include "supervisor/ctl/copy/auth_calls.h"

#include "common/base/base64.h"

static struct v3_span span_of(struct ms_auth_bytes bytes)
{
    return (struct v3_span){bytes.data, bytes.len_bytes};
}

/* Adds a user or changes a password. etcd's API takes the password's hash in base64. */
static int set_password(struct client *client, const struct ms_auth_change *change,
                        struct ms_err *err)
{
    char text[MS_BASE64_ENCODED_BYTES(MS_AUTH_HASH_BYTES_MAX)];
    struct v3_user_add_options options = {.no_password = change->argument.len_bytes == 0};
    struct v3_auth_user_add_request add = {.name = span_of(change->name), .options = &options};
    struct v3_auth_user_change_password_request set = {.name = add.name};

    if (change->argument.len_bytes > MS_AUTH_HASH_BYTES_MAX) {
        return ms_err_set(err, MS_EINVAL, 0, "cannot copy a user: its password hash is too long");
    }
    add.hashed_password =
        (struct v3_span){(const uint8_t *)text,
                         ms_base64_encode(change->argument.data, change->argument.len_bytes, text)};
    set.hashed_password = add.hashed_password;
    return change->action == MS_AUTH_ADD_USER
               ? client_invoke(client, CLIENT_ONCE, V3_CALL_USER_ADD, &add, err)
               : client_invoke(client, CLIENT_ONCE, V3_CALL_USER_CHANGE_PASSWORD, &set, err);
}

static int grant_permission(struct client *client, const struct ms_auth_change *change,
                            struct ms_err *err)
{
    static const int32_t types[] = {[MS_AUTH_READ] = V3_PERMISSION_READ,
                                    [MS_AUTH_WRITE] = V3_PERMISSION_WRITE,
                                    [MS_AUTH_READ_WRITE] = V3_PERMISSION_READWRITE};
    struct v3_permission permission = {.perm_type = types[change->access],
                                       .key = span_of(change->argument),
                                       .range_end = span_of(change->range_end)};
    const struct v3_auth_role_grant_permission_request request = {.name = span_of(change->name),
                                                                  .perm = &permission};

    return client_invoke(client, CLIENT_IDEMPOTENT, V3_CALL_ROLE_GRANT_PERMISSION, &request, err);
}

int copy_auth_call(struct client *client, const struct ms_auth_change *change, struct ms_err *err)
{
    const struct v3_span name = span_of(change->name);
    const struct v3_span argument = span_of(change->argument);

    switch (change->action) {
    case MS_AUTH_ENABLE:
        return client_invoke(client, CLIENT_ONCE, V3_CALL_AUTH_ENABLE,
                             &(struct v3_auth_enable_request){}, err);
    case MS_AUTH_ADD_USER:
    case MS_AUTH_CHANGE_PASSWORD:
        return set_password(client, change, err);
    case MS_AUTH_DELETE_USER:
        return client_invoke(client, CLIENT_ONCE, V3_CALL_USER_DELETE,
                             &(struct v3_auth_user_delete_request){name}, err);
    case MS_AUTH_GRANT_ROLE:
        return client_invoke(client, CLIENT_IDEMPOTENT, V3_CALL_USER_GRANT_ROLE,
                             &(struct v3_auth_user_grant_role_request){name, argument}, err);
    case MS_AUTH_REVOKE_ROLE:
        return client_invoke(client, CLIENT_ONCE, V3_CALL_USER_REVOKE_ROLE,
                             &(struct v3_auth_user_revoke_role_request){name, argument}, err);
    case MS_AUTH_ADD_ROLE:
        return client_invoke(client, CLIENT_ONCE, V3_CALL_ROLE_ADD,
                             &(struct v3_auth_role_add_request){name}, err);
    case MS_AUTH_DELETE_ROLE:
        return client_invoke(client, CLIENT_ONCE, V3_CALL_ROLE_DELETE,
                             &(struct v3_auth_role_delete_request){name}, err);
    case MS_AUTH_GRANT_PERMISSION:
        return grant_permission(client, change, err);
    case MS_AUTH_REVOKE_PERMISSION:
        return client_invoke(client, CLIENT_ONCE, V3_CALL_ROLE_REVOKE_PERMISSION,
                             &(struct v3_auth_role_revoke_permission_request){
                                 name, argument, span_of(change->range_end)},
                             err);
    case MS_AUTH_DISABLE:
    case MS_AUTH_ADD_TOKEN_KEY:
        break;
    }
    return ms_err_set(err, MS_EINVAL, 0, "cannot copy a change of the kind %d", change->action);
}
