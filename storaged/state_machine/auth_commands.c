/*
 * The commands that change users, roles and tenants. A new tenant's keys are counted, and the
 * leases of a tenant that ends are revoked, in the same engine commit.
 */
#include <assert.h>
#include <stdlib.h>

#include "common/base/array.h"
#include "storaged/state_machine/private.h"

/* Upper bounds on what the changes of one struct ms_tenant_plan write. */
#define PLAN_OPERATIONS 24
#define PLAN_BYTES      8192

int apply_auth_change(struct apply_step *step, const struct ms_auth_change *change)
{
    struct apply *apply = step->apply;
    const struct ms_tenant *tenant = ms_tenants_by_name(&apply->auth, change->name);
    const uint32_t old_id = tenant != NULL ? tenant->settings.id : 0;
    struct tenant_counters counted;

    MS_TRY(apply_auth_store(step, change));
    tenant = ms_tenants_by_name(&apply->auth, change->name);
    if (old_id != 0 && tenant == NULL) {
        return tenant_usage_end(&apply->tenant_usage, old_id, apply->engine, step->err);
    }
    if (old_id == 0 && tenant != NULL) {
        MS_TRY(tenant_usage_count(apply->engine, tenant->prefix, &counted, step->err));
        tenant_usage_begin(&apply->tenant_usage, tenant->settings.id, &counted);
    }
    return MS_OK;
}

/* ---- the leases of a tenant ---- */

struct owned {
    uint32_t owner;
    uint64_t *ids;
    size_t count;
};

static void collect_owned(void *ctx, const struct lease *lease)
{
    struct owned *owned = ctx;

    if (lease->owner == owned->owner) {
        owned->ids[owned->count++] = lease->node.id;
    }
}

/* Revokes one lease or, if batch_size is not NULL, only adds the space for that. */
static int revoke_one(const struct apply_step *step, uint64_t id,
                      struct engine_batch_size *batch_size)
{
    const struct ms_command command = {.kind = MS_COMMAND_LEASE_REVOKE, .lease.lease = id};
    struct apply_step revocation = *step;
    struct engine_batch_size size;

    revocation.command = &command;
    if (batch_size == NULL) {
        return apply_revoke(&revocation);
    }
    MS_TRY(apply_revoke_estimate(&revocation, &size));
    batch_size->operations += size.operations;
    batch_size->bytes += size.bytes;
    return MS_OK;
}

/* Calls revoke_one() in order for the leases of the tenant that a change ends, if it does. */
static int revoke_owned(const struct apply_step *step, const struct ms_auth_change *change,
                        struct engine_batch_size *batch_size)
{
    const struct apply *apply = step->apply;
    const struct ms_tenant *tenant = ms_tenants_by_name(&apply->auth, change->name);
    struct owned owned = {0};
    int rc = MS_OK;

    if (change->action != MS_AUTH_DELETE_ROLE || tenant == NULL) {
        return MS_OK;
    }
    owned.owner = tenant->settings.id;
    owned.ids =
        calloc(lease_table_count_owned(apply->lease_table, owned.owner) + 1, sizeof(*owned.ids));
    if (owned.ids == NULL) {
        return ms_err_set(step->err, MS_ENOMEM, 0, "out of memory listing the leases of a tenant");
    }
    lease_table_each(apply->lease_table, collect_owned, &owned);
    qsort(owned.ids, owned.count, sizeof(*owned.ids), ms_array_compare_u64);
    for (size_t i = 0; i < owned.count; i++) {
        MS_TRY_GOTO(out, revoke_one(step, owned.ids[i], batch_size));
    }
out:
    free(owned.ids);
    return rc;
}

/* ---- MS_COMMAND_TENANT ---- */

/* `counted` has the keys of a new tenant, and is NULL for any other plan. */
static int apply_plan(struct apply_step *step, struct ms_tenant_plan *plan,
                      const struct tenant_counters *counted)
{
    /* The history of an empty prefix belongs to a former owner. */
    if (counted != NULL && counted->keys == 0) {
        ms_tenants_hide_history(plan, step->meta->revision);
    }
    for (size_t i = 0; i < plan->count; i++) {
        MS_TRY(apply_auth_store(step, &plan->changes[i]));
        assert(step->outcome.code == MS_RESULT_OK);
    }
    if (counted != NULL) {
        tenant_usage_begin(&step->apply->tenant_usage, plan->settings.id, counted);
    }
    return MS_OK;
}

/* Only the quotas that are being set are checked, so that a full tenant can still be changed. */
static bool is_below_usage(const struct apply *apply, uint32_t id,
                           const struct ms_tenant_amounts *quota,
                           const struct tenant_counters *used)
{
    return (quota->bytes != 0 && quota->bytes < used->bytes) ||
           (quota->keys != 0 && quota->keys < used->keys) ||
           (quota->leases != 0 && quota->leases < lease_table_count_owned(apply->lease_table, id));
}

static int add_tenant(struct apply_step *step, const struct ms_tenant_request *request,
                      struct ms_tenant_plan *plan)
{
    struct apply *apply = step->apply;
    const struct ms_tenant_settings *settings = &plan->settings;
    const uint64_t time_ms = apply->times.open.time_ms;
    struct tenant_counters counted;

    MS_TRY(tenant_usage_count(apply->engine, request->prefix, &counted, step->err));
    if (settings->state == MS_TENANT_IMPORTING && counted.keys > 0) {
        step->outcome.code = MS_RESULT_TENANT_HAS_KEYS;
        return MS_OK;
    }
    if (is_below_usage(apply, settings->id, &settings->quota, &counted)) {
        step->outcome.code = MS_RESULT_TENANT_QUOTA_TOO_LOW;
        return MS_OK;
    }
    MS_TRY(apply_plan(step, plan, &counted));
    if (settings->first_revision <= step->meta->revision) {
        return MS_OK;
    }
    step->meta->revision = settings->first_revision;
    MS_TRY(revision_times_end(&apply->times, settings->jumped_from, apply->engine, step->err));
    return time_ms == 0 ? MS_OK
                        : revision_times_begin(&apply->times, step->meta->revision, time_ms,
                                               apply->entry_term, apply->engine, step->err);
}

int apply_tenant_estimate(struct apply_step *step, struct engine_batch_size *batch_size)
{
    (void)step;
    *batch_size = (struct engine_batch_size){
        .operations = PLAN_OPERATIONS + REVISION_TIMES_OPERATIONS, .bytes = PLAN_BYTES};
    return MS_OK;
}

int apply_tenant_command(struct apply_step *step)
{
    const struct apply *apply = step->apply;
    struct ms_tenant_request request;
    struct ms_tenant_plan plan;

    /* This cannot fail, because apply_check_understood() has decoded the request before. */
    (void)ms_tenant_request_decode(ms_bytes_of(step->command->body, step->command->body_bytes),
                                   &request);
    step->outcome.code = ms_tenants_plan(&apply->auth, &request, step->meta->revision, &plan);
    if (step->outcome.code != MS_RESULT_OK) {
        return MS_OK;
    }
    if (request.action == MS_TENANT_ADD) {
        return add_tenant(step, &request, &plan);
    }
    if (request.action == MS_TENANT_SET &&
        is_below_usage(apply, plan.settings.id, &request.quota,
                       &apply->tenant_usage.by_id[plan.settings.id])) {
        step->outcome.code = MS_RESULT_TENANT_QUOTA_TOO_LOW;
        return MS_OK;
    }
    return apply_plan(step, &plan, NULL);
}

/* ---- MS_COMMAND_AUTH ---- */

static struct ms_auth_change change_of(const struct apply_step *step)
{
    struct ms_auth_change change = {0};

    /* This cannot fail, because apply_check_understood() has decoded the change before. */
    (void)ms_auth_change_decode(step->command->body, step->command->body_bytes, &change);
    return change;
}

int apply_auth_estimate(struct apply_step *step, struct engine_batch_size *batch_size)
{
    const struct ms_auth_change change = change_of(step);

    *batch_size = (struct engine_batch_size){
        .operations = ms_auth_count_affected(&step->apply->auth, &change) + PLAN_OPERATIONS,
        .bytes = PLAN_BYTES};
    return revoke_owned(step, &change, batch_size);
}

/* Grants a role its first permission, which makes it a tenant unless that would break a rule. */
static int add_implied_tenant(struct apply_step *step, const struct ms_auth_change *change)
{
    const struct ms_tenant_request request = {MS_TENANT_ADD, .name = change->name,
                                              .prefix = change->argument};
    struct ms_tenant_plan plan;
    const enum ms_result_code code =
        ms_tenants_plan(&step->apply->auth, &request, step->meta->revision, &plan);
    struct tenant_counters counted;

    /* The caller expects a tenant, and must not get a role without limits instead. */
    if (code == MS_RESULT_TOO_MANY_TENANTS || code == MS_RESULT_AUTH_FULL) {
        step->outcome.code = code;
        return MS_OK;
    }
    if (code != MS_RESULT_OK) {
        return apply_auth_change(step, change);
    }
    MS_TRY(tenant_usage_count(step->apply->engine, request.prefix, &counted, step->err));
    return apply_plan(step, &plan, &counted);
}

int apply_auth_command(struct apply_step *step)
{
    const struct ms_auth_change change = change_of(step);

    if (ms_tenants_is_implied(&step->apply->auth, &change)) {
        return add_implied_tenant(step, &change);
    }
    MS_TRY(revoke_owned(step, &change, NULL));
    return apply_auth_change(step, &change);
}
