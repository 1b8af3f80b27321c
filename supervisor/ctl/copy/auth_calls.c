#include "supervisor/ctl/copy/auth_calls.h"

static json_t *text_of(struct ms_auth_bytes bytes)
{
    return json_stringn(bytes.len_bytes > 0 ? (const char *)bytes.data : "", bytes.len_bytes);
}

static json_t *base64_of(struct ms_auth_bytes bytes)
{
    return message_bytes((struct bytes){(const char *)bytes.data, bytes.len_bytes});
}

static json_t *named(const char *field, const struct ms_auth_change *change)
{
    return json_pack("{so}", field, text_of(change->name));
}

static json_t *with_password(const struct ms_auth_change *change)
{
    return json_pack("{so so s{sb}}", "name", text_of(change->name), "hashedPassword",
                     base64_of(change->argument), "options", "no_password",
                     change->argument.len_bytes == 0);
}

static json_t *range_of(const struct ms_auth_change *change)
{
    return json_pack("{so so}", "key", base64_of(change->argument), "range_end",
                     base64_of(change->range_end));
}

static json_t *with_permission(const struct ms_auth_change *change)
{
    static const char *const types[] = {
        [MS_AUTH_READ] = "READ", [MS_AUTH_WRITE] = "WRITE", [MS_AUTH_READ_WRITE] = "READWRITE"};

    return message_with(
        named("name", change), "perm",
        message_with(range_of(change), "permType", json_string(types[change->access])));
}

static int call_once(struct client *client, enum v3_call_id method, json_t *request,
                     struct ms_err *err)
{
    return client_call(client, CLIENT_ONCE, method, request, NULL, err);
}

int copy_auth_call(struct client *client, const struct ms_auth_change *change, struct ms_err *err)
{
    switch (change->action) {
    case MS_AUTH_ENABLE:
        return call_once(client, V3_CALL_AUTH_ENABLE, json_object(), err);
    case MS_AUTH_ADD_USER:
        return call_once(client, V3_CALL_USER_ADD, with_password(change), err);
    case MS_AUTH_DELETE_USER:
        return call_once(client, V3_CALL_USER_DELETE, named("name", change), err);
    case MS_AUTH_CHANGE_PASSWORD:
        return call_once(client, V3_CALL_USER_CHANGE_PASSWORD, with_password(change), err);
    case MS_AUTH_GRANT_ROLE:
        return client_call(client, CLIENT_IDEMPOTENT, V3_CALL_USER_GRANT_ROLE,
                           message_with(named("user", change), "role", text_of(change->argument)),
                           NULL, err);
    case MS_AUTH_REVOKE_ROLE:
        return call_once(client, V3_CALL_USER_REVOKE_ROLE,
                         message_with(named("name", change), "role", text_of(change->argument)),
                         err);
    case MS_AUTH_ADD_ROLE:
        return call_once(client, V3_CALL_ROLE_ADD, named("name", change), err);
    case MS_AUTH_DELETE_ROLE:
        return call_once(client, V3_CALL_ROLE_DELETE, named("role", change), err);
    case MS_AUTH_GRANT_PERMISSION:
        return client_call(client, CLIENT_IDEMPOTENT, V3_CALL_ROLE_GRANT_PERMISSION,
                           with_permission(change), NULL, err);
    case MS_AUTH_REVOKE_PERMISSION:
        return call_once(client, V3_CALL_ROLE_REVOKE_PERMISSION,
                         message_with(range_of(change), "role", text_of(change->name)), err);
    case MS_AUTH_DISABLE:
    case MS_AUTH_ADD_TOKEN_KEY:
        break;
    }
    return ms_err_set(err, MS_EINVAL, 0, "cannot copy a change of the kind %d", change->action);
}
