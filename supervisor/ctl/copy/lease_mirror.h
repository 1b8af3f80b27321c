/*
 * twins: the leases of copied keys. Each is granted in the target with the id and the time to live
 * of the original, so that its holder can go on renewing it there. Until then it is renewed here.
 */
#ifndef METASTORE_SUPERVISOR_CTL_COPY_LEASE_MIRROR_H
#define METASTORE_SUPERVISOR_CTL_COPY_LEASE_MIRROR_H

#include "supervisor/ctl/client/client.h"

/* Begins as all zero but for the clients. */
struct lease_mirror {
    struct client *target;
    struct client *source; /* NULL: the keys come from a file */
    json_t *due;           /* by the bytes of an id: the instant of its next renewal */
    struct ms_instant next_due;
};

/*
 * Sees to it that the target has this lease (0: none). *ttl_s is its time to live; with NULL the
 * source is asked. Errors as client_call.
 */
int lease_mirror_ensure(struct lease_mirror *leases, uint64_t id, const uint64_t *ttl_s, struct ms_err *err);

/*
 * Renews those that are due, for the last time if the original is gone. Cheap when none is.
 * MS_ENOENT: one has ended in the target, and its keys with it.
 */
int lease_mirror_renew(struct lease_mirror *leases, struct ms_err *err);

void lease_mirror_fini(struct lease_mirror *leases);

#endif
