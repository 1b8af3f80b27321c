/*
 * claim: a place in the queue for a lock or a leadership, by the recipe of etcd's clients
 * (clientv3/concurrency), so that they and we exclude each other.
 *
 * Each contender makes the key NAME/<its lease in hexadecimal>. The oldest key holds. A contender
 * watches only the key before its own, so a release wakes one; the holder watches its own.
 */
#ifndef METASTORE_SUPERVISOR_CTL_CLIENT_MUTEX_H
#define METASTORE_SUPERVISOR_CTL_CLIENT_MUTEX_H

#include "supervisor/ctl/client/watcher.h"
#include "supervisor/ctl/client/scan.h"
#include "supervisor/ctl/client/lease.h"

/* The owner sets the first three, and the rest to zero. */
struct client_mutex {
    struct client *client;
    const char *prefix;  /* "NAME/"; borrowed */
    struct client_lease lease; /* its ttl_s */

    char *key;
    uint64_t revision; /* at which it was made; grows from holder to holder */
    bool is_holder;
    bool position_known; /* else the queue is to be read again */
    struct client_watcher watcher;
};

/* Joins the queue. Whatever this returns, claim_release follows. Errors as client_call. */
int client_mutex_enqueue(struct client_mutex *mutex, struct bytes value, struct ms_err *err);

/*
 * Keeps the claim up: renews its lease and follows the queue. Returns when something has happened,
 * so the owner calls it in a loop. MS_EPEER: the claim is lost, or will be at lease.ends_at.
 * MS_EAGAIN: until has passed. MS_EINTR.
 */
int client_mutex_poll(struct client_mutex *mutex, struct ms_instant until, struct ms_err *err);

/* Leaves the queue and frees the claim. After an error the key stays until its lease ends. */
int client_mutex_release(struct client_mutex *mutex, struct ms_err *err);

/* Reads the key that holds, if there is one, into *page. */
int client_mutex_read_holder(struct client *client, const char *prefix, struct page *page,
                      struct ms_err *err);

#endif
