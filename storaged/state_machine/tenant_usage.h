/*
 * Counts the keys of each tenant, whoever writes them. The lease table counts the leases.
 *
 * A tenant's counters are one metadata record, which is committed together with the keys.
 */
#ifndef METASTORE_STORAGED_STATE_MACHINE_TENANT_USAGE_H
#define METASTORE_STORAGED_STATE_MACHINE_TENANT_USAGE_H

#include "common/auth/tenants.h"
#include "storaged/engine/engine.h"
#include "storaged/state_machine/history_size.h"

struct tenant_counters {
    uint64_t bytes;
    uint64_t keys;
    uint64_t history_bytes; /* all that the tenant has produced, even if it is compacted */
    uint64_t put_bytes;     /* since the state was loaded; it is not stored */
    uint32_t generation;    /* changes when the ID goes to a new tenant; it is not stored */
    bool has_changed;       /* since the last commit */
};

/* A zeroed struct has no tenants. */
struct tenant_usage {
    size_t changed_count;
    uint16_t changed[MS_TENANTS_MAX];
    struct tenant_counters by_id[MS_TENANT_SLOTS];
};

/* Returns what a key counts toward its tenant's quota of bytes. */
static inline uint64_t tenant_usage_bytes_of(const struct ms_kv *kv)
{
    return kv->key_bytes + kv->value_bytes + HISTORY_SIZE_VERSION_BYTES;
}

/* Loads the counters into a zeroed struct. Returns MS_ECORRUPT or an engine error. */
int tenant_usage_load(struct tenant_usage *usage, struct engine *engine, struct ms_err *err);

/* Writes the changed counters to the open batch, with one operation for each tenant. */
int tenant_usage_store(struct tenant_usage *usage, struct engine *engine, struct ms_err *err);

/* Counts the keys below a prefix, as of the last commit. Returns an engine error on failure. */
int tenant_usage_count(struct engine *engine, struct ms_bytes prefix, struct tenant_counters *out,
                       struct ms_err *err);

/* Starts the counters of a new tenant with the result of tenant_usage_count(). */
void tenant_usage_begin(struct tenant_usage *usage, uint32_t id,
                        const struct tenant_counters *counted);

/* Removes the record of a tenant that has ended from the open batch. */
int tenant_usage_end(struct tenant_usage *usage, uint32_t id, struct engine *engine,
                     struct ms_err *err);

/* Accounts for a change that adds history_bytes. `old` is the version that it replaces, or NULL. */
void tenant_usage_change(struct tenant_usage *usage, const struct ms_auth *auth,
                         const struct engine_change *change, const struct ms_kv *old,
                         uint64_t history_bytes);

#endif
