/*
 * Keeps the rules of tenants.h, and turns a request about a tenant into changes of the auth state.
 */
#include <string.h>
#include <sys/param.h>

#include "common/auth/private.h"
#include "common/auth/tenants.h"
#include "common/kv/command.h"

/* A tenant's former cluster may have served this many more revisions after the export. */
#define SOURCE_MARGIN UINT64_C(1000000000)

/* An upper bound on what the rows of one plan count toward the size of the auth state. */
#define PLAN_BYTES 8192

const struct ms_tenant *ms_tenants_by_name(const struct ms_auth *auth, struct ms_bytes name)
{
    return ms_tenants_of_row(auth, ms_auth_find(auth, MS_AUTH_SET_TENANT, name));
}

struct ms_tenant_settings ms_tenants_defaults(const struct ms_auth *auth)
{
    return ms_tenants_defaults_of(
        ms_auth_find(auth, MS_AUTH_SET_TENANT_DEFAULTS, (struct ms_bytes){0}));
}

/* ---- rules ---- */

static bool is_prefix_end(struct ms_bytes end, struct ms_bytes prefix)
{
    uint8_t expected[MS_TENANT_PREFIX_BYTES_MAX];

    return ms_bytes_equal(
        end, ms_bytes_of(expected, ms_key_prefix_end(prefix.data, prefix.len_bytes, expected)));
}

static bool writes_outside(const struct ms_auth_change *permission, struct ms_bytes prefix)
{
    const struct ms_bytes end = permission->range_end;

    return (permission->access & MS_AUTH_WRITE) != 0 &&
           !(ms_bytes_has_prefix(permission->argument, prefix) &&
             (end.len_bytes == 0 || is_prefix_end(end, prefix) ||
              (!ms_bytes_equal(end, MS_BYTES_LITERAL("\0")) && ms_bytes_has_prefix(end, prefix))));
}

/* Returns a role of the user that is neither `role` nor root, or no bytes. */
static struct ms_bytes other_role(const struct ms_auth *auth, struct ms_bytes user,
                                  struct ms_bytes role)
{
    const struct ms_auth_rows roles = ms_auth_named(auth, MS_AUTH_GRANT_ROLE, user);

    for (size_t i = 0; i < roles.count; i++) {
        const struct ms_bytes name = roles.items[i]->value.argument;

        if (!ms_bytes_equal(name, role) && !ms_bytes_equal(name, MS_AUTH_ROOT)) {
            return name;
        }
    }
    return (struct ms_bytes){0};
}

static enum ms_result_code check_new(const struct ms_auth *auth, struct ms_bytes name,
                                     struct ms_bytes prefix)
{
    const struct ms_auth_rows permissions = ms_auth_named(auth, MS_AUTH_GRANT_PERMISSION, name);
    const struct ms_auth_row *holder = NULL;

    if (!auth->is_enabled) {
        return MS_RESULT_TENANT_NEEDS_AUTH;
    }
    if (ms_tenants_overlap(auth, prefix)) {
        return MS_RESULT_TENANT_OVERLAP;
    }
    for (size_t i = 0; i < permissions.count; i++) {
        if (writes_outside(&permissions.items[i]->value, prefix)) {
            return MS_RESULT_TENANT_WRITES_OUTSIDE;
        }
    }
    while ((holder = ms_auth_next_holder(auth, name, holder)) != NULL) {
        if (other_role(auth, holder->value.name, name).len_bytes > 0) {
            return MS_RESULT_TENANT_USER_HAS_ROLE;
        }
    }
    return auth->tenant_count < MS_TENANTS_MAX ? MS_RESULT_OK : MS_RESULT_TOO_MANY_TENANTS;
}

static enum ms_result_code check_definition(const struct ms_auth *auth,
                                            const struct ms_auth_change *change)
{
    const struct ms_tenant *old = ms_tenants_by_name(auth, change->name);
    struct ms_tenant_settings settings;

    (void)ms_tenant_settings_decode(change->range_end, &settings); /* The change is valid. */
    if (ms_tenants_by_id(auth, settings.id) != old ||
        (old != NULL && !ms_bytes_equal(old->prefix, change->argument))) {
        return MS_RESULT_TENANT_EXISTS;
    }
    return old != NULL ? MS_RESULT_OK : check_new(auth, change->name, change->argument);
}

static bool mixes_roles(const struct ms_auth *auth, struct ms_bytes user, struct ms_bytes role)
{
    const struct ms_bytes other = other_role(auth, user, role);

    return other.len_bytes > 0 && !ms_bytes_equal(role, MS_AUTH_ROOT) &&
           (ms_tenants_by_name(auth, role) != NULL || ms_tenants_by_name(auth, other) != NULL);
}

enum ms_result_code ms_tenants_check(const struct ms_auth *auth,
                                     const struct ms_auth_change *change)
{
    const struct ms_tenant *tenant = ms_tenants_by_name(auth, change->name);

    if (change->action == MS_AUTH_SET_TENANT) {
        return check_definition(auth, change);
    }
    if (change->action == MS_AUTH_DISABLE && auth->tenant_count > 0) {
        return MS_RESULT_TENANT_NEEDS_AUTH;
    }
    if (change->action == MS_AUTH_GRANT_ROLE && mixes_roles(auth, change->name, change->argument)) {
        return MS_RESULT_TENANT_USER_HAS_ROLE;
    }
    return change->action == MS_AUTH_GRANT_PERMISSION && tenant != NULL &&
                   writes_outside(change, tenant->prefix)
               ? MS_RESULT_TENANT_WRITES_OUTSIDE
               : MS_RESULT_OK;
}

bool ms_tenants_is_implied(const struct ms_auth *auth, const struct ms_auth_change *change)
{
    const struct ms_bytes prefix = change->argument;

    return change->action == MS_AUTH_GRANT_PERMISSION && change->access == MS_AUTH_READ_WRITE &&
           ms_tenants_defaults(auth).creation == MS_TENANT_AUTOMATIC &&
           ms_auth_find(auth, MS_AUTH_ADD_ROLE, change->name) != NULL &&
           ms_auth_find(auth, MS_AUTH_GRANT_PERMISSION, change->name) == NULL &&
           ms_tenant_prefix_is_valid(prefix) && prefix.data[prefix.len_bytes - 1] == '/' &&
           is_prefix_end(change->range_end, prefix);
}

/* ---- plans ---- */

static void add_change(struct ms_tenant_plan *plan, struct ms_auth_change change)
{
    plan->changes[plan->count++] = change;
}

/* Adds the change that stores plan->settings, after updating them from the request. */
static void add_settings(struct ms_tenant_plan *plan, const struct ms_tenant_request *request,
                         struct ms_auth_change change)
{
    struct ms_wire wire = ms_wire_writer(plan->encoded, sizeof(plan->encoded));
    struct ms_tenant_settings *settings = &plan->settings;
    const struct ms_tenant_amounts *quota = &request->quota;

    settings->state = request->state != 0 ? request->state : settings->state;
    settings->creation = request->creation != 0 ? request->creation : settings->creation;
    settings->quota.bytes = quota->bytes != 0 ? quota->bytes : settings->quota.bytes;
    settings->quota.keys = quota->keys != 0 ? quota->keys : settings->quota.keys;
    settings->quota.leases = quota->leases != 0 ? quota->leases : settings->quota.leases;
    ms_tenant_settings_wire(&wire, settings);
    change.range_end = ms_bytes_of(plan->encoded, sizeof(plan->encoded));
    add_change(plan, change);
}

static enum ms_result_code add_user(const struct ms_auth *auth,
                                    const struct ms_tenant_request *request,
                                    struct ms_tenant_plan *plan)
{
    if (request->user.len_bytes == 0) {
        return MS_RESULT_OK;
    }
    if (ms_auth_find(auth, MS_AUTH_ADD_USER, request->user) == NULL) {
        add_change(plan, (struct ms_auth_change){MS_AUTH_ADD_USER, .name = request->user});
    }
    add_change(plan, (struct ms_auth_change){MS_AUTH_GRANT_ROLE, .name = request->user,
                                             .argument = request->name});
    return other_role(auth, request->user, request->name).len_bytes > 0
               ? MS_RESULT_TENANT_USER_HAS_ROLE
               : MS_RESULT_OK;
}

static enum ms_result_code plan_add(const struct ms_auth *auth,
                                    const struct ms_tenant_request *request, uint64_t revision,
                                    struct ms_tenant_plan *plan)
{
    const struct ms_bytes prefix = request->prefix;
    enum ms_result_code code;

    if (!ms_tenant_prefix_is_valid(prefix) ||
        (request->source_revision != 0) != (request->state == MS_TENANT_IMPORTING)) {
        return MS_RESULT_INVALID_TENANT;
    }
    code = ms_tenants_by_name(auth, request->name) != NULL ? MS_RESULT_TENANT_EXISTS
                                                           : check_new(auth, request->name, prefix);
    if (code != MS_RESULT_OK) {
        return code;
    }
    plan->settings = (struct ms_tenant_settings){
        .id = 1, .state = MS_TENANT_ACTIVE, .quota = ms_tenants_defaults(auth).quota};
    while (ms_tenants_by_id(auth, plan->settings.id) != NULL) {
        plan->settings.id++;
    }
    if (request->source_revision != 0) {
        plan->settings.jumped_from = revision;
        plan->settings.first_revision = MAX(revision, request->source_revision + SOURCE_MARGIN);
    }
    if (ms_auth_find(auth, MS_AUTH_ADD_ROLE, request->name) == NULL) {
        add_change(plan, (struct ms_auth_change){MS_AUTH_ADD_ROLE, .name = request->name});
    }
    add_change(
        plan, (struct ms_auth_change){
                  MS_AUTH_GRANT_PERMISSION, MS_AUTH_READ_WRITE, request->name, prefix,
                  ms_bytes_of(plan->prefix_end,
                              ms_key_prefix_end(prefix.data, prefix.len_bytes, plan->prefix_end))});
    add_settings(
        plan, request,
        (struct ms_auth_change){MS_AUTH_SET_TENANT, .name = request->name, .argument = prefix});
    return add_user(auth, request, plan);
}

void ms_tenants_hide_history(struct ms_tenant_plan *plan, uint64_t revision)
{
    struct ms_wire wire = ms_wire_writer(plan->encoded, sizeof(plan->encoded));

    if (plan->settings.first_revision == 0 && revision > 1) {
        plan->settings.jumped_from = revision;
        plan->settings.first_revision = revision;
        ms_tenant_settings_wire(&wire, &plan->settings);
    }
}

static enum ms_result_code plan_set(const struct ms_auth *auth,
                                    const struct ms_tenant_request *request,
                                    struct ms_tenant_plan *plan)
{
    const struct ms_tenant *tenant = ms_tenants_by_name(auth, request->name);

    if (tenant == NULL) {
        return MS_RESULT_TENANT_NOT_FOUND;
    }
    if (request->state == MS_TENANT_IMPORTING || request->prefix.len_bytes > 0) {
        return MS_RESULT_INVALID_TENANT;
    }
    /* The change frees the row that holds the prefix. */
    memcpy(plan->prefix, tenant->prefix.data, tenant->prefix.len_bytes);
    plan->settings = tenant->settings;
    add_settings(
        plan, request,
        (struct ms_auth_change){MS_AUTH_SET_TENANT, .name = request->name,
                                .argument = ms_bytes_of(plan->prefix, tenant->prefix.len_bytes)});
    return add_user(auth, request, plan);
}

enum ms_result_code ms_tenants_plan(const struct ms_auth *auth,
                                    const struct ms_tenant_request *request, uint64_t revision,
                                    struct ms_tenant_plan *out)
{
    enum ms_result_code code = MS_RESULT_OK;

    out->count = 0;
    if (!auth->is_enabled) {
        return MS_RESULT_TENANT_NEEDS_AUTH;
    }
    if (auth->size_bytes + PLAN_BYTES > MS_AUTH_STATE_BYTES_MAX ||
        auth->next_id + sizeof(out->changes) / sizeof(out->changes[0]) >= MS_USER_SYSTEM) {
        return MS_RESULT_AUTH_FULL;
    }
    switch (request->action) {
    case MS_TENANT_ADD:
        code = plan_add(auth, request, revision, out);
        break;
    case MS_TENANT_SET:
        code = plan_set(auth, request, out);
        break;
    case MS_TENANT_SET_DEFAULTS:
        out->settings = ms_tenants_defaults(auth);
        add_settings(out, request, (struct ms_auth_change){.action = MS_AUTH_SET_TENANT_DEFAULTS});
        break;
    }
    for (size_t i = 0; i < out->count && code == MS_RESULT_OK; i++) {
        code = ms_auth_change_check(&out->changes[i]);
    }
    return code;
}
