/*
 * The rule by which tenants share a pool, such as memory or connections (Choudhury and Hahne,
 * "Dynamic queue length thresholds for shared-memory packet switches", 1998).
 *
 * A tenant may take more only while it holds less than what is still free. One greedy tenant thus
 * gets half of the pool, and n of them leave 1/(n + 1) of it to the others.
 */
#ifndef METASTORE_COMMON_BASE_SHARE_H
#define METASTORE_COMMON_BASE_SHARE_H

#include <stddef.h>

/* Returns true if a tenant that holds `own` may take more. `used` includes `own`. */
static inline bool ms_share_allows(size_t own, size_t used, size_t capacity)
{
    return own + used < capacity;
}

#endif
