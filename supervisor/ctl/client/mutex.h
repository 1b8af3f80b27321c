/*
 * Distributed mutex for `lock` and `elect`. It uses the same protocol as etcd's
 * clientv3/concurrency package, so metastorectl and other etcd clients can share a mutex.
 *
 * Each contender creates the key NAME/<lease id in hex>. The contender with the oldest key holds
 * the mutex. A waiter watches only the key just before its own, so a release wakes one waiter. The
 * holder watches its own key.
 */
#ifndef METASTORE_SUPERVISOR_CTL_CLIENT_MUTEX_H
#define METASTORE_SUPERVISOR_CTL_CLIENT_MUTEX_H

#include "supervisor/ctl/client/lease.h"
#include "supervisor/ctl/client/scan.h"
#include "supervisor/ctl/client/watcher.h"

/* The caller sets client, prefix and lease.ttl_s, and zeroes all other fields. */
struct client_mutex {
    struct client *client;
    /* Key prefix of the mutex, in the form "NAME/". The string is borrowed. */
    const char *prefix;
    struct client_lease lease; /* The lease attached to this client's key in the wait queue. */

    char *key;
    /*
     * Create revision of this client's key in the wait queue. Each new holder of the mutex has a
     * higher revision than the previous holder.
     */
    uint64_t revision;
    bool is_holder;
    /*
     * If false, this client's position in the wait queue is unknown, and the queue must be read
     * again.
     */
    bool position_known;
    struct client_watcher watcher;
    struct records queue; /* The keys that were read last. The watcher borrows one of them. */
};

/*
 * Grants the mutex's lease and joins the wait queue by creating this client's key. The caller must
 * call client_mutex_release() afterwards, even on error. Returns the same errors as
 * client_invoke().
 */
int client_mutex_enqueue(struct client_mutex *mutex, struct ms_bytes value, struct ms_err *err);

/*
 * Renews the mutex's lease and tracks this client's position in the wait queue. This function
 * handles only one event per call, so call it in a loop.
 *
 *   MS_EPEER   The mutex is lost, or will be lost when the lease expires.
 *   MS_EAGAIN  The time `until` has passed.
 *   MS_EINTR   A signal arrived.
 */
int client_mutex_poll(struct client_mutex *mutex, struct ms_instant until, struct ms_err *err);

/*
 * Leaves the wait queue by revoking the lease, and frees the mutex's memory. After an error, the
 * key remains until the lease expires.
 */
int client_mutex_release(struct client_mutex *mutex, struct ms_err *err);

/*
 * Reads the key of the mutex's current holder with a range request, and stores the result in *page.
 * *page has no records if there is no holder.
 */
int client_mutex_read_holder(struct client *client, const char *prefix, struct page *page,
                             struct ms_err *err);

#endif
