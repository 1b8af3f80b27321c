/*
 * The ID of a restored or forced cluster shows which cluster its data first came from.
 *
 * The upper 24 bits are inherited, and the rest tells the restores of one cluster apart. Every
 * member and every backup thus carries the origin, in a form that every release stores. The layout
 * must never change.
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
    const uint64_t id = source != 0 ? (source & ~own) | (hash & own) : hash;

    return id != 0 ? id : 1;
}

/*
 * Returns true if two different clusters have the same origin. That is also true of one in 16
 * million unrelated pairs, so a caller needs further evidence before it acts.
 */
static inline bool ms_cluster_id_is_related(uint64_t id, uint64_t other)
{
    return id != 0 && other != 0 && id != other && (id ^ other) >> MS_CLUSTER_ID_OWN_BITS == 0;
}

#endif
