/*
 * Decides whether a key may be put. Single-key commands, transactions and imports all ask here, so
 * a limit on what the store holds needs no other check. A tenant's quota is decided for the whole
 * command, so that a transaction can make space for its own puts.
 *
 * A command asks for each of its puts before it changes anything, and is rejected as a whole. A put
 * is admitted only once: not again for the result of a retry, for the last part of a staged write,
 * or when a restore rewrites the key. The decision is part of the result of a log entry, so a new
 * rule may apply only from a new cluster version on.
 */
#ifndef METASTORE_STORAGED_STATE_MACHINE_ADMISSION_H
#define METASTORE_STORAGED_STATE_MACHINE_ADMISSION_H

#include "storaged/state_machine/private.h"

/* Where a put gets its lease from. */
enum apply_lease_source {
    APPLY_LEASE_NAMED, /* the command names a lease, or 0 for none */
    APPLY_LEASE_OWN,   /* the put in apply->plan will grant one (MS_OP_OWN_LEASE) */
    APPLY_LEASE_KEPT,  /* from the key's current version or a mirror's source; it may have ended */
};

/*
 * Returns MS_RESULT_OK if `kv` may be stored, or the code that rejects the command. `current` is
 * the version that it replaces. It is NULL for a new key, and for an imported key, which is looked
 * up only when it is written.
 */
static inline enum ms_result_code apply_admit_put(const struct apply *apply, const struct ms_kv *kv,
                                                  const struct ms_kv *current,
                                                  enum apply_lease_source source)
{
    if (source == APPLY_LEASE_OWN &&
        lease_table_count(apply->lease_table) + apply->plan.effect_count >= LEASES_MAX) {
        return MS_RESULT_TOO_MANY_LEASES;
    }
    if (source == APPLY_LEASE_NAMED && kv->lease != 0) {
        const struct lease *lease = apply_find_lease(apply, kv->lease);

        /* Another key's private lease ends with that key, maybe before this one is attached. */
        if (lease == NULL ||
            (lease->is_key_owned && (current == NULL || current->lease != kv->lease))) {
            return MS_RESULT_LEASE_NOT_FOUND;
        }
    }
    return MS_RESULT_OK;
}

/* Adds a put to *growth. `current` is the version that it replaces, or NULL. */
static inline void apply_grow(struct apply_growth *growth, const struct ms_kv *kv,
                              const struct ms_kv *current)
{
    growth->bytes += current != NULL ? (int64_t)kv->value_bytes - (int64_t)current->value_bytes
                                     : (int64_t)tenant_usage_bytes_of(kv);
    growth->keys += current == NULL;
    growth->has_new_key |= current == NULL;
}

/*
 * Returns MS_RESULT_OK if the caller's tenant may grow this much. Existing keys may grow to 110% of
 * the quota, so that Kubernetes can still renew its leader leases and mark objects for deletion.
 */
static inline enum ms_result_code apply_admit_growth(const struct apply *apply,
                                                     const struct apply_growth *growth)
{
    const uint32_t id = apply->caller.tenant;
    const struct tenant_counters *used = &apply->tenant_usage.by_id[id];
    struct ms_tenant_amounts quota;

    if (id == 0) {
        return MS_RESULT_OK;
    }
    quota = ms_tenants_by_id(&apply->auth, id)->settings.quota;
    quota.bytes += growth->has_new_key ? 0 : quota.bytes / 10;
    if ((growth->bytes > 0 && used->bytes + (uint64_t)growth->bytes > quota.bytes) ||
        (growth->keys > 0 && used->keys + (uint64_t)growth->keys > quota.keys) ||
        (growth->leases > 0 &&
         lease_table_count_owned(apply->lease_table, id) + (uint64_t)growth->leases >
             quota.leases)) {
        return MS_RESULT_TENANT_FULL;
    }
    return MS_RESULT_OK;
}

#endif
