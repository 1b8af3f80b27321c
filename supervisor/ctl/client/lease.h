/*
 * Client-side view of a lease. The functions return the same errors as client_invoke().
 *
 * A lease always expires on the client before it expires in the cluster. The reason is that the
 * client starts counting the TTL earlier, before it sends the grant or renewal request.
 */
#ifndef METASTORE_SUPERVISOR_CTL_CLIENT_LEASE_H
#define METASTORE_SUPERVISOR_CTL_CLIENT_LEASE_H

#include "supervisor/ctl/client/client.h"

struct client_lease {
    uint64_t id;
    uint64_t ttl_s;
    /* Time at which to renew the lease. This is when a quarter of the TTL has elapsed. */
    struct ms_instant renew_at;
    /*
     * Time at which the client treats the lease as lost. This is when three quarters of the TTL
     * have elapsed. The last quarter is left for stopping the work that depends on the lease.
     */
    struct ms_instant give_up_at;
    struct ms_instant expires_at;
};

/*
 * Grants the lease, or renews the lease if it already exists. The requested TTL is lease->ttl_s,
 * but the cluster can grant a longer TTL. If lease->id is 0, this function picks a random id. A
 * retry uses the same id, so it cannot create a second lease.
 */
int client_lease_grant(struct client_lease *lease, struct client *client, struct ms_err *err);

/*
 * Renews the lease. lease->id is the only field that the caller needs to set. Returns MS_ENOENT if
 * the lease no longer exists.
 */
int client_lease_renew(struct client_lease *lease, struct client *client, struct ms_err *err);

/* Revokes the lease. Succeeds even if the lease no longer exists. */
int client_lease_revoke(const struct client_lease *lease, struct client *client,
                        struct ms_err *err);

/* Sets *ttl_s to the lease's granted TTL, or to 0 if the lease no longer exists. */
int client_lease_get_ttl(struct client *client, uint64_t id, uint64_t *ttl_s, struct ms_err *err);

/* The last result of client_lease_has_ended(). Zero-initialize it. */
struct client_lease_cache {
    uint64_t id;
    uint64_t ttl_s;
};

/* Sets *out to true if `id` is not 0 and no such lease exists. Asks only if the id is another. */
int client_lease_has_ended(struct client *client, struct client_lease_cache *cache, uint64_t id,
                           bool *out, struct ms_err *err);

#endif
