/*
 * Tenants. A tenant is a role that owns a prefix, and has quotas. Its definition is a row of the
 * auth state, which keeps these rules:
 *
 *   - Tenants exist only while authentication is enabled.
 *   - The prefixes of two tenants do not overlap.
 *   - A tenant's role may write only below its prefix.
 *   - A tenant's user has no other role. The exception is root, which exempts it from all limits.
 *
 * A command of a tenant's user therefore changes the keys of exactly one tenant.
 */
#ifndef METASTORE_COMMON_AUTH_TENANTS_H
#define METASTORE_COMMON_AUTH_TENANTS_H

#include "common/auth/state.h"
#include "common/kv/tenant.h"

/* It points into the auth state, and is valid until that changes. */
struct ms_tenant {
    struct ms_bytes name;
    struct ms_bytes prefix;
    struct ms_tenant_settings settings;
};

struct ms_tenant_index {
    uint16_t by_prefix[MS_TENANTS_MAX]; /* the IDs, of which ms_auth.tenant_count are valid */
    struct ms_tenant by_id[MS_TENANT_SLOTS];
};

/* Returns the tenant at a position below auth->tenant_count, in the order of the prefixes. */
static inline const struct ms_tenant *ms_tenants_at(const struct ms_auth *auth, size_t position)
{
    return &auth->tenants->by_id[auth->tenants->by_prefix[position]];
}

/* Returns the tenant with an ID below MS_TENANT_SLOTS, or NULL. */
static inline const struct ms_tenant *ms_tenants_by_id(const struct ms_auth *auth, uint32_t id)
{
    return auth->tenant_count > 0 && auth->tenants->by_id[id].settings.id != 0
               ? &auth->tenants->by_id[id]
               : NULL;
}

/* Returns the tenant whose role has this name, or NULL. */
const struct ms_tenant *ms_tenants_by_name(const struct ms_auth *auth, struct ms_bytes name);

/* Returns the tenant that owns a key, or NULL. */
const struct ms_tenant *ms_tenants_by_key(const struct ms_auth *auth, struct ms_bytes key);

/* Returns the settings for new tenants. */
struct ms_tenant_settings ms_tenants_defaults(const struct ms_auth *auth);

/* Returns how many revisions the store has skipped for tenants among its last `count` real ones. */
uint64_t ms_tenants_skipped_revisions(const struct ms_auth *auth, uint64_t revision,
                                      uint64_t count);

/* ---- tenant_rules.c ---- */

/* The changes to the auth state that carry out a request. They point into the plan and request. */
struct ms_tenant_plan {
    struct ms_auth_change changes[5];
    size_t count;
    struct ms_tenant_settings settings;
    uint8_t encoded[MS_TENANT_SETTINGS_BYTES];
    uint8_t prefix[MS_TENANT_PREFIX_BYTES_MAX];
    uint8_t prefix_end[MS_TENANT_PREFIX_BYTES_MAX];
};

/*
 * Plans a request while the store is at `revision`. Returns the reason to reject it, or
 * MS_RESULT_OK if ms_auth_apply() will accept all of the plan's changes.
 */
enum ms_result_code ms_tenants_plan(const struct ms_auth *auth,
                                    const struct ms_tenant_request *request, uint64_t revision,
                                    struct ms_tenant_plan *out);

/* Amends a new tenant's plan, so that its users find all earlier revisions compacted. */
void ms_tenants_hide_history(struct ms_tenant_plan *plan, uint64_t revision);

/* Returns true if the defaults say that this change makes its role a tenant, where possible. */
bool ms_tenants_is_implied(const struct ms_auth *auth, const struct ms_auth_change *change);

#endif
