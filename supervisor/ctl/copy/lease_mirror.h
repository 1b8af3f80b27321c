/*
 * Mirrors the leases of the keys in an export. Each lease is granted in the target store with its
 * original id and TTL, so that the lease's holder can continue to renew the lease in that store.
 * This module renews the leases while the import runs.
 */
#ifndef METASTORE_SUPERVISOR_CTL_COPY_LEASE_MIRROR_H
#define METASTORE_SUPERVISOR_CTL_COPY_LEASE_MIRROR_H

#include "supervisor/ctl/client/lease.h"

/* To initialize this struct, set the `target` field and zero all other fields. */
struct lease_mirror {
    struct client *target;
    json_t *due; /* Maps the raw bytes of a lease id to the time of its next renewal. */
    struct ms_instant next_due;
};

/*
 * Ensures that the lease exists in the target store. Does nothing if its id is 0. Returns the same
 * errors as client_invoke().
 */
int lease_mirror_ensure(struct lease_mirror *leases, struct client_lease lease, struct ms_err *err);

/*
 * Renews each lease in the target store whose renewal is due. Returns quickly if none is due.
 *
 * Returns MS_ENOENT if a lease has expired in the target store. That store has then deleted the
 * lease's keys.
 */
int lease_mirror_renew(struct lease_mirror *leases, struct ms_err *err);

/* Frees the renewal schedule. The leases remain in the target. */
void lease_mirror_fini(struct lease_mirror *leases);

#endif
