/*
 * Read scheduler: runs large read-only operations in bounded steps, so that the process can do
 * other work in between.
 *
 * Each operation is first tried immediately, with a small limit on the bytes scanned. An operation
 * that exceeds the limit is queued as a "long read".
 *
 * The oldest long read gets half of the steps, so that reads keep finishing even under heavy load.
 * All long reads take turns for the other half, so that a moderately large read does not have to
 * wait for a huge one.
 */
#ifndef METASTORE_COMMON_READ_READ_SCHEDULER_H
#define METASTORE_COMMON_READ_READ_SCHEDULER_H

#include "common/base/queue.h"
#include "common/read/events.h"
#include "common/read/incremental_scan.h"
#include "common/read/read_txn.h"

/* Maximum number of queued long reads. */
#define MS_LONG_READS_MAX 2048

/*
 * A long read, which is a read that is too large to run in one step and is queued in the scheduler.
 * The caller allocates the struct and must not move it while it is queued.
 */
struct ms_long_read {
    /*
     * the encoded result, valid once the read is done; the caller is allowed to take ownership of
     * the buffer
     */
    struct ms_result_writer result;
    /* the read's result code, valid once the read is done; see ms_op_read() */
    enum ms_result_code code;
    struct ms_queue_node age_node; /* node in the scheduler's by_age queue, which lists all reads */
    bool is_claimed; /* set by the caller to make ms_read_scheduler_next() pass over this read */
    /* The remaining fields are private to the scheduler. */
    struct ms_queue_node round_robin_node;
    size_t held_bytes;
    const struct ms_events_request *events; /* NULL for an operation */
    struct ms_op_reader op_reader;
    struct ms_incremental_scan scan;
};

/* The queue of long reads. A zeroed struct is an empty scheduler. */
struct ms_read_scheduler {
    size_t result_bytes_max; /* limit on the result of one read; 0 means MS_READ_BODY_MAX */
    bool has_threads;        /* true if the steps run on other threads than the first tries */
    size_t count;
    size_t held_bytes;
    /*
     * toggled at each step; if true, the step runs the oldest read, which therefore gets at least
     * half of the steps
     */
    bool is_for_oldest;
    struct ms_queue by_age;
    struct ms_queue round_robin;
    struct ms_count_cache counts;
    /* the read that ms_read_scheduler_try() has paused; tried_reader.op is NULL if there is none */
    struct ms_op_reader tried_reader;
    struct ms_incremental_scan tried_scan;
};

/*
 * Frees the data that the scheduler has cached from earlier reads. Queued reads are not affected.
 */
void ms_read_scheduler_clear(struct ms_read_scheduler *scheduler);

/*
 * Empties `writer` and tries to run `op` in a single step, as ms_op_read() does. Adds the number of
 * bytes scanned to *cost_bytes.
 *
 * Returns MS_EAGAIN if `op` needs several steps, in which case the caller should queue it. Returns
 * MS_EBUSY if `op` needs several steps but the queue is full.
 */
int ms_read_scheduler_try(struct ms_read_scheduler *scheduler, const struct ms_kv_reader *reader,
                          const struct ms_op *op, struct ms_result_writer *writer,
                          enum ms_result_code *code, size_t *cost_bytes);

/*
 * Queues the operation for which ms_read_scheduler_try() has just returned MS_EAGAIN. The read
 * continues where ms_read_scheduler_try() stopped, and takes over the buffer of the writer that was
 * passed to that function. read and op must stay valid until ms_read_scheduler_remove().
 */
void ms_read_scheduler_add(struct ms_read_scheduler *scheduler, struct ms_long_read *read,
                           const struct ms_op *op);

/*
 * Queues the read of a page of events (common/read/events_page.h), which takes one step. read and
 * request must stay valid until ms_read_scheduler_remove().
 */
void ms_read_scheduler_add_events(struct ms_read_scheduler *scheduler, struct ms_long_read *read,
                                  const struct ms_events_request *request);

/* Removes a read from the queue, whether or not it has finished, and frees its buffers. */
void ms_read_scheduler_remove(struct ms_read_scheduler *scheduler, struct ms_long_read *read);

/* Returns the read that should run the next step, or NULL if no unclaimed read may run. */
struct ms_long_read *ms_read_scheduler_next(struct ms_read_scheduler *scheduler);

/*
 * Runs one step of a long (multi-step) read. All steps read at the revision of the first step. If
 * that revision has been compacted, the read restarts from the beginning.
 *
 * Returns MS_EAGAIN if more steps are needed. Otherwise returns MS_OK, MS_ENOMEM or an error from
 * the reader, and the caller must remove the read.
 */
int ms_read_scheduler_step(struct ms_read_scheduler *scheduler, struct ms_long_read *read,
                           const struct ms_kv_reader *reader);

/*
 * Like ms_read_scheduler_step(), but may run on any thread while the read is claimed. The
 * scheduler's own thread must call ms_read_scheduler_measure() afterwards.
 */
int ms_read_scheduler_run(struct ms_read_scheduler *scheduler, struct ms_long_read *read,
                          const struct ms_kv_reader *reader);

/* Updates the scheduler's record of the memory that a read holds. */
void ms_read_scheduler_measure(struct ms_read_scheduler *scheduler, struct ms_long_read *read);

#endif
