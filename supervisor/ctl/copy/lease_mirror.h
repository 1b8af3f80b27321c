/*
 * Mirrors the leases of copied keys. Each lease is granted in the target with its original id and
 * TTL, so that its holder can continue to renew it there. This module renews the leases while the
 * import runs.
 */
#ifndef METASTORE_SUPERVISOR_CTL_COPY_LEASE_MIRROR_H
#define METASTORE_SUPERVISOR_CTL_COPY_LEASE_MIRROR_H

#include "supervisor/ctl/client/client.h"

/* To initialize the struct, set target and source and zero all other fields. */
struct lease_mirror {
    struct client *target;
    struct client *source; /* NULL when importing from a file. */
    json_t *due;           /* Maps the raw bytes of a lease id to the time of its next renewal. */
    struct ms_instant next_due;
};

/*
 * Ensures that the lease exists in the target. Does nothing if id is 0. *ttl_s is the lease's TTL.
 * If ttl_s is NULL, the TTL is read from the source. Returns the same errors as client_call().
 */
int lease_mirror_ensure(struct lease_mirror *leases, uint64_t id, const uint64_t *ttl_s,
                        struct ms_err *err);

/*
 * Renews the leases that are due, and returns quickly if none is due. A lease that no longer exists
 * in the source is renewed one last time. Returns MS_ENOENT if a lease has expired in the target,
 * which means that its keys were deleted there.
 */
int lease_mirror_renew(struct lease_mirror *leases, struct ms_err *err);

/* Frees the renewal schedule. The leases remain in the target. */
void lease_mirror_fini(struct lease_mirror *leases);

#endif
