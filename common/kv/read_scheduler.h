/*
 * long_reads: operations that change nothing and look at much, carried out in steps between which
 * the process does its other work.
 *
 * An operation is first tried at once, with a small allowance. If that is not enough it gets in
 * line. Every other step is the oldest one's, so that some end in time however many there are; the
 * rest go round, so that a short one need not wait for the end of a long one.
 */
#ifndef METASTORE_COMMON_KV_READ_SCHEDULER_H
#define METASTORE_COMMON_KV_READ_SCHEDULER_H

#include "common/kv/read_txn.h"
#include "common/kv/incremental_scan.h"
#include "common/queue.h"

/* In line at a time. */
#define MS_LONG_READS_MAX 2048

/* In the caller's memory, where it stays while it is in line. */
struct ms_long_read {
    struct ms_result_writer result; /* when it is done; the caller may take it */
    enum ms_result_code code;       /* likewise, as of ms_op_read */
    /* ---- the line's ---- */
    struct ms_queue_node age_node;
    struct ms_queue_node round_robin_node;
    size_t held_bytes;
    struct ms_op_reader op_reader;
    struct ms_incremental_scan scan;
};

/* All zero is an empty line. */
struct ms_read_scheduler {
    size_t count;
    size_t held_bytes;
    bool is_for_oldest; /* the step at hand */
    struct ms_queue by_age;
    struct ms_queue round_robin;
};

/*
 * As ms_op_read, into a writer that is emptied first; *cost_bytes grows by what was looked at.
 * MS_EAGAIN: it is a long one. MS_EBUSY: that, and the line is full.
 */
int ms_read_scheduler_try(const struct ms_read_scheduler *scheduler, const struct ms_kv_reader *reader,
                      const struct ms_op *op, struct ms_result_writer *writer,
                      enum ms_result_code *code, size_t *cost_bytes);

/* Puts an operation in line of which ms_long_reads_try said MS_EAGAIN; borrowed until removed. */
void ms_read_scheduler_add(struct ms_read_scheduler *scheduler, struct ms_long_read *read,
                       const struct ms_op *op);

/* Takes it out, done or not, and frees what it holds. */
void ms_read_scheduler_remove(struct ms_read_scheduler *scheduler, struct ms_long_read *read);

/* Whose step is next. NULL: the line is empty. */
struct ms_long_read *ms_read_scheduler_next(struct ms_read_scheduler *scheduler);

/*
 * One step. All are as of the revision that the first one found; if that is compacted, the reading
 * begins anew. MS_EAGAIN: more are needed. Else it is to be removed: MS_OK, done; MS_ENOMEM; or as
 * the source says.
 */
int ms_read_scheduler_step(struct ms_read_scheduler *scheduler, struct ms_long_read *read,
                       const struct ms_kv_reader *reader);

#endif
