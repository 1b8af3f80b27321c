/*
 * The index of the tenants, by ID and by prefix.
 */
#include "common/auth/tenants.h"

#include <stdlib.h>
#include <string.h>

#include "common/auth/private.h"

/* The settings until an operator chooses others. Log entries depend on them. */
static const struct ms_tenant_settings builtin = {
    .creation = MS_TENANT_MANUAL,
    .quota = {.bytes = UINT64_C(512) << 20, .keys = 200000, .leases = 10000}};

static struct ms_tenant_settings settings_of(const struct ms_auth_change *row)
{
    struct ms_tenant_settings settings;

    (void)ms_tenant_settings_decode(row->range_end, &settings); /* Every row is valid. */
    return settings;
}

/* Returns the number of tenants whose prefix does not sort after `key`. */
static size_t count_up_to(const struct ms_auth *auth, struct ms_bytes key)
{
    size_t low = 0;
    size_t high = auth->tenant_count;

    while (low < high) {
        const size_t middle = low + (high - low) / 2;

        if (ms_bytes_compare(ms_tenants_at(auth, middle)->prefix, key) <= 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

const struct ms_tenant *ms_tenants_by_key(const struct ms_auth *auth, struct ms_bytes key)
{
    const size_t count = count_up_to(auth, key);

    return count > 0 && ms_bytes_has_prefix(key, ms_tenants_at(auth, count - 1)->prefix)
               ? ms_tenants_at(auth, count - 1)
               : NULL;
}

bool ms_tenants_overlap(const struct ms_auth *auth, struct ms_bytes prefix)
{
    const size_t next = count_up_to(auth, prefix);

    return ms_tenants_by_key(auth, prefix) != NULL ||
           (next < auth->tenant_count &&
            ms_bytes_has_prefix(ms_tenants_at(auth, next)->prefix, prefix));
}

const struct ms_tenant *ms_tenants_of_row(const struct ms_auth *auth, const struct ms_auth_row *row)
{
    return row != NULL ? &auth->tenants->by_id[settings_of(&row->value).id] : NULL;
}

int ms_tenants_index(struct ms_auth *auth, const struct ms_auth_change *row)
{
    const struct ms_tenant tenant = {row->name, row->argument, settings_of(row)};
    const size_t at = count_up_to(auth, tenant.prefix);

    if (ms_tenants_by_id(auth, tenant.settings.id) != NULL ||
        ms_tenants_overlap(auth, tenant.prefix)) {
        return MS_ECORRUPT;
    }
    if (auth->tenants == NULL && (auth->tenants = calloc(1, sizeof(*auth->tenants))) == NULL) {
        return MS_ENOMEM;
    }
    memmove(auth->tenants->by_prefix + at + 1, auth->tenants->by_prefix + at,
            (auth->tenant_count++ - at) * sizeof(auth->tenants->by_prefix[0]));
    auth->tenants->by_prefix[at] = (uint16_t)tenant.settings.id;
    auth->tenants->by_id[tenant.settings.id] = tenant;
    return MS_OK;
}

void ms_tenants_unindex(struct ms_auth *auth, const struct ms_auth_change *row)
{
    const size_t next = count_up_to(auth, row->argument);

    memmove(auth->tenants->by_prefix + next - 1, auth->tenants->by_prefix + next,
            (auth->tenant_count-- - next) * sizeof(auth->tenants->by_prefix[0]));
    auth->tenants->by_id[settings_of(row).id] = (struct ms_tenant){0};
}

struct ms_tenant_settings ms_tenants_defaults_of(const struct ms_auth_row *row)
{
    return row != NULL ? settings_of(&row->value) : builtin;
}

uint64_t ms_tenants_skipped_revisions(const struct ms_auth *auth, uint64_t revision, uint64_t count)
{
    uint64_t skipped = 0;
    uint64_t known;

    /* Each jump that is found extends the search to the revisions before it. */
    do {
        known = skipped;
        skipped = 0;
        for (size_t i = 0; i < auth->tenant_count; i++) {
            const struct ms_tenant_settings *tenant = &ms_tenants_at(auth, i)->settings;

            if (tenant->first_revision <= revision &&
                revision - tenant->first_revision < count + known) {
                skipped += tenant->first_revision - tenant->jumped_from;
            }
        }
    } while (skipped > known);
    return skipped;
}
