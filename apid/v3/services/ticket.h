/*
 * A ticket manages the key that one Lock or Campaign call adds to a wait queue (wait_queue.h).
 *
 * If the call ends without the lock, its key must be deleted. Otherwise the key would block the
 * queue for as long as its lease lives. The ticket therefore outlives the call. It waits for any
 * write in progress, and then deletes the key, retrying until the deletion is committed.
 *
 * Meanwhile, the client might retry the call on another member. The retry uses the same lease and
 * therefore the same key. Two rules keep a late deletion from releasing the retry's lock:
 *
 *   - A ticket deletes the key only if the key has not changed since the ticket wrote it.
 *   - A call rewrites the key before it takes the lock, so that older deletions fail. The call
 *     skips this write only if this process has already granted the lock to the current version of
 *     the key.
 *
 * The keys to delete are also recorded in the ticket table (ticket_table.h), so that the next apid
 * deletes them if this process dies. A key's record is removed before the lock is granted.
 */
#ifndef METASTORE_APID_V3_SERVICES_TICKET_H
#define METASTORE_APID_V3_SERVICES_TICKET_H

#include "apid/v3/rpc/rpc.h"

/* Maximum length of a positive lease ID in a key, in hexadecimal. */
#define TICKET_LEASE_DIGITS_MAX 16

/*
 * Maximum number of Lock and Campaign calls that have ended but whose keys still have to be
 * deleted. At this limit, new Lock and Campaign calls are rejected.
 */
#define TICKETS_ABANDONED_MAX 16384

struct ticket;

/*
 * The state of the key that a Lock or Campaign call uses to wait for the lock, after the call has
 * written that key.
 */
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
    bool owns_lease; /* The call granted the lease, which is revoked unless it gets the lock. */
    struct ms_bytes value;
    /* Called after each successful ticket_write(). */
    void (*on_written)(struct rpc *rpc, const struct ticket_position *position);
};

/*
 * Creates a ticket (a wait queue entry) for a Lock or Campaign call. `options` is copied. Returns
 * NULL if memory is exhausted.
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
 * Records that the client is getting the lock, so that ticket_release() does not delete the
 * client's lock key. Call this only if that key is first in the lock's wait queue.
 */
void ticket_grant(struct ticket *ticket);

/*
 * Detaches the ticket from its Lock or Campaign call. If the call was not granted the lock, its key
 * in the wait queue is then deleted from the store.
 */
void ticket_release(struct ticket *ticket);

/*
 * Opens the ticket table in `fd`, and schedules the deletion of the keys that a previous apid left
 * in it. Those keys belong to Lock and Campaign calls that never got their lock. The caller keeps
 * ownership of `fd`. Call this function before the first request. Returns the errors of
 * ticket_table_open().
 */
int tickets_open_table(struct v3 *v3, int fd, struct ms_err *err);

/*
 * Retries failed deletions of the keys that Lock and Campaign calls have left behind. If such a
 * call ends without getting the lock, its key in the wait queue must be deleted. Call this function
 * in every event loop iteration.
 */
void tickets_pump(struct v3 *v3, struct ms_instant now);

/*
 * Frees the remaining tickets. Call this function only when apid exits.
 *
 * The lock and election keys of these tickets are not deleted now. They stay recorded in the ticket
 * table, which outlives this process, so that the next apid can delete them.
 */
void tickets_fini(struct v3 *v3);

#endif
