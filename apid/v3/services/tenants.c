/*
 * The calls Tenants and ChangeTenant.
 */
#include "apid/v3/services/services.h"

static_assert((int)V3_TENANT_ACTIVE == MS_TENANT_ACTIVE &&
                  (int)V3_TENANT_IMPORTING == MS_TENANT_IMPORTING &&
                  (int)V3_TENANT_AUTOMATIC == MS_TENANT_AUTOMATIC &&
                  (int)V3_TENANT_ADD_TENANT == MS_TENANT_ADD &&
                  (int)V3_TENANT_SET_DEFAULTS == MS_TENANT_SET_DEFAULTS,
              "the API and the Raft log use the same numbers");

/* ---- ChangeTenant ---- */

static void on_changed(struct rpc *rpc, const struct store_result *result)
{
    rpc_respond(rpc,
                &(struct v3_change_tenant_response){.header = rpc_header(rpc, result->revision)});
}

void v3_admin_change_tenant(struct rpc *rpc)
{
    const struct v3_change_tenant_request *request = rpc->request;
    struct ms_tenant_request change = {
        .action = (enum ms_tenant_action)request->action,
        .state = (enum ms_tenant_state)request->state,
        .creation = (enum ms_tenant_creation)request->creation,
        .quota = {request->quota_bytes, request->quota_keys, request->quota_leases},
        .source_revision = request->source_revision,
        .name = request->name,
        .prefix = request->prefix,
        .user = request->user};
    struct ms_wire wire = ms_wire_sizer();
    struct ms_command command = {.kind = MS_COMMAND_TENANT};

    ms_tenant_request_wire(&wire, &change);
    command.body_bytes = wire.used_bytes;
    command.body = rpc_alloc_state(rpc, command.body_bytes);
    if (command.body == NULL) {
        return;
    }
    wire = ms_wire_writer(rpc->state, command.body_bytes);
    ms_tenant_request_wire(&wire, &change);
    /* The encoding keeps only one byte of each enum. */
    if (((uint32_t)change.action | (uint32_t)change.state | (uint32_t)change.creation) >
            UINT8_MAX ||
        !ms_tenant_request_decode(ms_bytes_of(command.body, command.body_bytes), &change)) {
        rpc_reject(rpc, V3_ERROR_BAD_TENANT);
    } else {
        rpc_propose(rpc, &command, on_changed);
    }
}

/* ---- Tenants; the functions that add to a list return false if the arena is full ---- */

static struct v3_tenant describe_settings(const struct ms_tenant_settings *settings)
{
    return (struct v3_tenant){.id = settings->id,
                              .state = (enum v3_tenant_state)settings->state,
                              .first_revision = settings->first_revision,
                              .quota_bytes = settings->quota.bytes,
                              .quota_keys = settings->quota.keys,
                              .quota_leases = settings->quota.leases};
}

static bool add_tenant(struct rpc *rpc, struct v3_list *list, const struct ms_tenant *tenant)
{
    const struct store_tenant_report report = store_report_tenant(rpc->v3->store, tenant);
    struct v3_tenant *item = v3_list_add(&rpc->arena, list, sizeof(*item));

    if (item == NULL) {
        return false;
    }
    *item = describe_settings(&tenant->settings);
    item->name = tenant->name;
    item->prefix = tenant->prefix;
    item->size_bytes = report.used.bytes;
    item->keys = report.used.keys;
    item->leases = report.used.leases;
    item->history_bytes = report.history_bytes;
    item->watches = report.watches;
    item->connections = report.connections;
    item->requests = report.requests;
    item->delayed_ms = report.delayed_ns / MS_CLOCK_NS_PER_MS;
    item->rejected = report.rejected;
    return true;
}

static bool add_rows(struct rpc *rpc, struct v3_list *list, struct ms_auth_rows rows)
{
    for (size_t i = 0; i < rows.count; i++) {
        struct ms_bytes *item = v3_list_add(&rpc->arena, list, sizeof(*item));

        if (item == NULL) {
            return false;
        }
        *item = ms_bytes_of(rows.items[i]->encoded, rows.items[i]->encoded_bytes);
    }
    return true;
}

static bool add_access(struct rpc *rpc, struct v3_list *list, struct ms_bytes role)
{
    const struct ms_auth *auth = store_auth(rpc->v3->store);
    const struct ms_auth_row *holder = NULL;

    while ((holder = ms_auth_next_holder(auth, role, holder)) != NULL) {
        if (!add_rows(rpc, list, ms_auth_named(auth, MS_AUTH_ADD_USER, holder->value.name))) {
            return false;
        }
    }
    return add_rows(rpc, list, ms_auth_named(auth, MS_AUTH_GRANT_PERMISSION, role));
}

/* Lists `selected`, or all tenants if that is NULL. */
static bool list_for_root(struct rpc *rpc, const struct ms_tenant *selected,
                          struct v3_list *tenants, struct v3_list *rows)
{
    const bool with_rows = ((const struct v3_tenants_request *)rpc->request)->with_rows;
    const struct ms_auth *auth = store_auth(rpc->v3->store);

    if (selected != NULL) {
        return add_tenant(rpc, tenants, selected) &&
               (!with_rows || add_access(rpc, rows, selected->name));
    }
    for (size_t i = 0; i < auth->tenant_count; i++) {
        if (!add_tenant(rpc, tenants, ms_tenants_at(auth, i))) {
            return false;
        }
    }
    return !with_rows || (add_rows(rpc, rows, ms_auth_all(auth, MS_AUTH_SET_TENANT)) &&
                          add_rows(rpc, rows, ms_auth_all(auth, MS_AUTH_SET_TENANT_DEFAULTS)));
}

void v3_admin_tenants(struct rpc *rpc)
{
    const struct v3_tenants_request *request = rpc->request;
    struct store *store = rpc->v3->store;
    const struct ms_tenant *named = ms_tenants_by_name(store_auth(store), request->name);
    const struct ms_tenant *own = store_tenant(store, rpc->user);
    const struct ms_tenant_settings settings = ms_tenants_defaults(store_auth(store));
    struct v3_tenant defaults = describe_settings(&settings);
    struct v3_tenants_response response = {0};
    struct v3_list tenants = {0};
    struct v3_list rows = {0};
    struct store_result denial;
    const bool is_root =
        store_authorize(store, rpc->user, &(struct ms_auth_request){.need = MS_NEED_ROOT}, &denial);

    if (!is_root && request->with_rows) {
        rpc_reject(rpc, v3_error_of_denial(&denial));
        return;
    }
    if (request->name.len_bytes > 0 && (named == NULL || (!is_root && named != own))) {
        rpc_reject(rpc, V3_ERROR_NO_TENANT);
        return;
    }
    if (is_root ? !list_for_root(rpc, named, &tenants, &rows)
                : own != NULL && !add_tenant(rpc, &tenants, own)) {
        rpc_reject(rpc, V3_ERROR_BUSY);
        return;
    }
    if (is_root) {
        response.defaults = &defaults;
        response.creation = (enum v3_tenant_creation)settings.creation;
        response.capacity_bytes = ms_status_get(&rpc->v3->status_page->storaged.quota_bytes);
    }
    store_refresh_revision(store);
    response.header = rpc_header(rpc, store_known_revision(store));
    response.tenants.items = tenants.items;
    response.tenants.count = tenants.count;
    response.rows.items = rows.items;
    response.rows.count = rows.count;
    rpc_respond(rpc, &response);
}
