/*
 * Table of in-flight operations: client operations that were accepted but have no result yet.
 *
 * The table assigns sequence numbers, tracks which operations need to be sent or resent, and finds
 * an operation when its result arrives. It also provides the ack watermark, which is the lowest
 * pending sequence number. It does no I/O.
 *
 * A resent operation keeps its sequence number. Each attempt to send the operation can be lost or
 * rejected independently, so the operation counts as rejected only when every attempt has been
 * rejected.
 */
#ifndef METASTORE_APID_STORE_INFLIGHT_H
#define METASTORE_APID_STORE_INFLIGHT_H

#include <stddef.h>
#include <stdint.h>

#include "common/base/err.h"
#include "common/base/hash_table.h"
#include "common/base/queue.h"
#include "common/base/types.h"

/*
 * An in-flight operation, embedded in the caller's request. Remove it from the table before freeing
 * it.
 */
struct inflight_op {
    uint64_t seq; /* sequence number, or 0 while the operation is not in an in-flight table */
    struct ms_queue_node order;
    /* links the operation into the table's `unsent` or `sent` queue */
    struct ms_queue_node send_node;
    struct ms_hash_node by_seq;
    struct ms_instant sent_at; /* time at which the operation was last sent */
    /*
     * number of copies of the operation that were sent and not rejected; any of these copies might
     * still be applied
     */
    uint32_t copies;
    bool sent;
};

struct inflight {
    struct ms_hash_table by_seq;
    size_t limit;
    uint64_t next_seq;
    struct ms_queue order;  /* all operations, ordered by seq */
    struct ms_queue unsent; /* operations to send, in sending order */
    struct ms_queue sent;   /* operations awaiting a response, in the order sent */
};

/*
 * Initializes an in-flight table that holds at most `limit` operations. The table must not be moved
 * in memory afterwards. Returns MS_ENOMEM on failure.
 */
int inflight_init(struct inflight *table, size_t limit);

/* Frees the table. The operations belong to their callers and are not freed. */
void inflight_fini(struct inflight *table);

/*
 * Assigns the next sequence number to op and adds op to the queue of unsent operations. Returns
 * MS_EFULL, leaving op unchanged, if the table is full.
 */
int inflight_add(struct inflight *table, struct inflight_op *op);

/* Removes an operation that has completed or been canceled. */
void inflight_remove(struct inflight *table, struct inflight_op *op);

/* Returns the operation with this sequence number, or NULL if it is not in flight. */
struct inflight_op *inflight_find(const struct inflight *table, uint64_t seq);

/*
 * Returns the ack watermark, which is the lowest pending sequence number. All operations with lower
 * numbers have completed or been canceled.
 */
uint64_t inflight_ack(const struct inflight *table);

/* Returns the next operation to send, or NULL if there is none. */
struct inflight_op *inflight_next_unsent(const struct inflight *table);

/* Marks op as sent. op must be the operation that inflight_next_unsent() returned. */
void inflight_mark_sent(struct inflight *table, struct inflight_op *op, struct ms_instant now);

/* Queues op for resending, unless it is already waiting to be sent. */
void inflight_resend(struct inflight *table, struct inflight_op *op);

/*
 * Queues all sent operations for resending, ahead of the unsent ones. Returns how many were
 * requeued.
 */
size_t inflight_resend_all(struct inflight *table);

/*
 * Requeues the operations that were sent at or before the time `limit`, behind the operations that
 * are already waiting to be sent. Returns how many were requeued.
 */
size_t inflight_resend_older(struct inflight *table, struct ms_instant limit);

/*
 * Sets *out to the send time of the oldest operation that awaits a response. Returns false if there
 * is none.
 */
bool inflight_oldest_sent(const struct inflight *table, struct ms_instant *out);

/*
 * Records the rejection of one copy of op, which may have been sent several times. Returns true if
 * every copy has now been rejected. In that case op cannot be applied unless it is sent again.
 * Returns false if another copy might still be applied.
 */
bool inflight_rejected(struct inflight_op *op);

#endif
