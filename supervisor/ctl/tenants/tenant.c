#include "supervisor/ctl/tenants/tenant.h"

#include <string.h>

#include "common/kv/op.h"

int tenant_of_response(const struct v3_tenants_response *response, const struct v3_tenant **out,
                       struct ms_err *err)
{
    *out = response->tenants.items;
    return response->tenants.count == 1 && ms_tenant_prefix_is_valid((*out)->prefix)
               ? MS_OK
               : ms_err_set(err, MS_EPROTO, 0, "the description of the tenant is invalid");
}

int tenant_find(struct client *client, struct ms_bytes name, const struct v3_tenant **out,
                struct ms_err *err)
{
    if (name.len_bytes == 0) {
        (void)ms_err_set(err, MS_EUSAGE, 0, "the name is empty");
        return MS_EUSAGE;
    }
    MS_TRY(client_invoke(client, CLIENT_IDEMPOTENT, V3_CALL_TENANTS,
                         &(struct v3_tenants_request){.name = name}, err));
    return tenant_of_response(client->response.fields, out, err);
}

int tenant_change(struct client *client, enum client_call kind,
                  const struct v3_change_tenant_request *request, struct ms_err *err)
{
    const int rc = client_invoke(client, kind, V3_CALL_CHANGE_TENANT, request, err);

    if (rc == MS_EVERSION || (rc == MS_EINVAL && err->reason == V3_ERROR_NOT_CAPABLE)) {
        return ms_err_set(err, MS_EVERSION, 0,
                          "tenants need cluster version 4; every member must be running, upgraded "
                          "and without --max-cluster-version");
    }
    return rc;
}

int tenant_set_state(struct client *client, struct ms_bytes name, enum v3_tenant_state state,
                     struct ms_err *err)
{
    const struct v3_change_tenant_request request = {
        .action = V3_TENANT_SET_TENANT, .name = name, .state = state};

    return tenant_change(client, CLIENT_IDEMPOTENT, &request, err);
}

int tenant_remove(struct client *client, struct ms_bytes name, bool deletes_keys,
                  struct ms_err *err)
{
    uint8_t prefix[MS_TENANT_PREFIX_BYTES_MAX];
    uint8_t end[MS_TENANT_PREFIX_BYTES_MAX];
    struct v3_delete_range_request keys;
    const struct v3_tenant *tenant = NULL;

    MS_TRY(tenant_find(client, name, &tenant, err));
    memcpy(prefix, tenant->prefix.data, tenant->prefix.len_bytes);
    keys = (struct v3_delete_range_request){
        .key = ms_bytes_of(prefix, tenant->prefix.len_bytes),
        .range_end = ms_bytes_of(end, ms_key_prefix_end(prefix, tenant->prefix.len_bytes, end))};
    /* The role goes last, because only the tenant tells which keys to delete. */
    if (deletes_keys && tenant->state == V3_TENANT_ACTIVE) {
        MS_TRY(tenant_set_state(client, name, V3_TENANT_SUSPENDED, err));
    }
    if (deletes_keys) {
        MS_TRY(client_invoke(client, CLIENT_ONCE, V3_CALL_DELETE_RANGE, &keys, err));
    }
    return client_invoke(client, CLIENT_ONCE, V3_CALL_ROLE_DELETE,
                         &(struct v3_auth_role_delete_request){.role = name}, err);
}
