/*
 * The ID of a restored or forced cluster identifies the cluster that its data came from.
 *
 * The upper 16 bits are inherited, the next 8 count the restores, and the rest tells restores of
 * one cluster apart. Every member and every backup thus carries the lineage, in a form that every
 * release stores. The layout must never change.
 */
#ifndef METASTORE_COMMON_NODE_CLUSTER_ID_H
#define METASTORE_COMMON_NODE_CLUSTER_ID_H

#include <stdint.h>

#define MS_CLUSTER_ID_OWN_BITS 40

/*
 * Returns the ID for a restore of the cluster `source`, with the lower MS_CLUSTER_ID_OWN_BITS of
 * `hash`. If `source` is 0, which means unknown, all bits come from `hash`. The result is never 0.
 */
static inline uint64_t ms_cluster_id_after(uint64_t source, uint64_t hash)
{
    const uint64_t own = UINT64_MAX >> (64 - MS_CLUSTER_ID_OWN_BITS);
    const uint64_t generation = UINT64_C(0xff) << MS_CLUSTER_ID_OWN_BITS;
    const uint64_t next = (source & ~generation & ~own) | ((source + own + 1) & generation);
    const uint64_t id = source != 0 ? next | (hash & own) : hash;

    return id != 0 ? id : 1;
}

/*
 * Returns true if `id` results from `earlier` through one to 32 restores. That is also true of one
 * in half a million unrelated pairs, so a caller needs further evidence before it acts.
 */
static inline bool ms_cluster_id_succeeds(uint64_t id, uint64_t earlier)
{
    const uint8_t restores =
        (uint8_t)((id >> MS_CLUSTER_ID_OWN_BITS) - (earlier >> MS_CLUSTER_ID_OWN_BITS));

    return id != 0 && earlier != 0 && id >> 48 == earlier >> 48 && restores >= 1 && restores <= 32;
}

#endif
