/*
 * tenure: a lease as its holder sees it.
 *
 * Its time is counted from before the request that granted or renewed it, so it ends here no later
 * than in the cluster. Errors are those of client_call.
 */
#ifndef METASTORE_SUPERVISOR_CTL_CLIENT_LEASE_H
#define METASTORE_SUPERVISOR_CTL_CLIENT_LEASE_H

#include "supervisor/ctl/client/client.h"

struct client_lease {
    uint64_t id;
    uint64_t ttl_s;
    struct ms_instant renew_at;   /* after a quarter of its time */
    struct ms_instant give_up_at; /* after three quarters: the last is for ending the work */
    struct ms_instant expires_at;
};

/*
 * Has the lease granted for tenure->ttl_s, which the cluster may raise, or renews it if it exists.
 * An id of 0 is drawn at random: with an id of the client's the request can be repeated.
 */
int client_lease_grant(struct client_lease *lease, struct client *client, struct ms_err *err);

/* Needs only the id. MS_ENOENT: the lease is gone. */
int client_lease_renew(struct client_lease *lease, struct client *client, struct ms_err *err);

/* Revokes the lease, unless it is gone already. */
int client_lease_revoke(const struct client_lease *lease, struct client *client, struct ms_err *err);

/* The time to live that a lease was granted; 0 if it is gone. */
int client_lease_get_ttl(struct client *client, uint64_t id, uint64_t *ttl_s, struct ms_err *err);

/* A request about that lease, as message.h makes them. */
json_t *client_lease_request(uint64_t id);

#endif
