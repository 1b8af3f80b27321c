/*
 * Ticket: the key with which one Lock or Campaign call stands in a wait queue (wait_queue.h).
 *
 * A call that ends without the lock must not leave its key behind, because the lease may live on.
 * The ticket therefore outlives the call. It waits for the outcome of a write in progress, and then
 * deletes the key, retrying until the deletion is committed.
 *
 * The client may meanwhile have retried on another member with the same lease, and thus the same
 * key. Two rules keep a late deletion from releasing the lock of that second call:
 *
 *   - A ticket deletes the key only if the key still has the mod revision that the ticket wrote.
 *   - A call acquires the lock only with a mod revision that no ticket will delete: one that it
 *     wrote itself, or one with which this process has already granted the lock.
 *
 * A key that must be deleted is also recorded in the ticket table (ticket_table.h), so that the
 * next apid deletes it if this process dies. The record is removed before the lock is granted.
 */
#ifndef METASTORE_APID_V3_SERVICES_TICKET_H
#define METASTORE_APID_V3_SERVICES_TICKET_H

#include "apid/v3/rpc/rpc.h"

/*
 * New Lock and Campaign calls are rejected while this many ended calls still have a key to delete.
 */
#define TICKETS_ABANDONED_MAX 16384

struct ticket;

/* The state of a ticket's key after a write. */
struct ticket_position {
    uint64_t create_revision;
    uint64_t mod_revision;
    uint64_t version;
    uint64_t revision; /* The store's revision at the time of the write. */
    bool is_first;
};

struct ticket_options {
    struct ms_key_range queue; /* All keys of the wait queue. */
    uint64_t lease;
    struct v3_span value;
    /* Called after each successful ticket_write(). */
    void (*on_written)(struct rpc *rpc, const struct ticket_position *position);
};

/*
 * Creates a ticket (a wait queue entry) for a Lock or Campaign call. `options` is copied. Returns
 * NULL if memory is exhausted or TICKETS_ABANDONED_MAX is reached.
 */
struct ticket *ticket_create(struct rpc *rpc, const struct ticket_options *options);

/* Returns the ticket's key, which is valid until ticket_release(). */
struct ms_key_range ticket_key(const struct ticket *ticket);

/*
 * Writes the ticket's key to the store, and then calls on_written. On failure, ends the RPC with an
 * error instead. If the key already exists, it keeps its place in the wait queue.
 */
void ticket_write(struct ticket *ticket);

/*
 * Records that the lock is being granted to the client, so that ticket_release() does not delete
 * the ticket's key. The key must be first in the wait queue.
 */
void ticket_grant(struct ticket *ticket);

/*
 * Detaches the ticket from its RPC. Unless the lock was granted, the ticket's key is then deleted
 * from the store.
 */
void ticket_release(struct ticket *ticket);

/*
 * Opens the ticket table in `fd`, and schedules the deletion of the lock keys that a previous apid
 * recorded there. The caller keeps ownership of `fd`. Call this function before the first request.
 * Returns the errors of ticket_table_open().
 */
int tickets_open_table(struct v3 *v3, int fd, struct ms_err *err);

/*
 * A Lock or Campaign call that ends without the lock must have its key deleted. This function
 * retries the deletions that have failed. Call it in every event loop iteration.
 */
void tickets_pump(struct v3 *v3, struct ms_instant now);

/*
 * Frees the tickets whose keys have not been deleted yet. Their records stay in the ticket table,
 * so that the next apid deletes those keys. Call this function only when apid exits.
 */
void tickets_fini(struct v3 *v3);

#endif
