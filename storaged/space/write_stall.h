/*
 * Write stalls: decides whether writes are accepted, stalled (delayed) or rejected.
 *
 * Writes stall while snapshots, flushes or compactions have fallen too far behind.
 *
 * A full disk normally causes writes to be rejected. If clients have been overwriting or deleting
 * data, writes stall instead, because compaction is likely to free space soon. This stall lasts at
 * most half the request timeout, so that clients get an error rather than a timeout.
 */
#ifndef METASTORE_STORAGED_SPACE_WRITE_STALL_H
#define METASTORE_STORAGED_SPACE_WRITE_STALL_H

#include <stdint.h>

#include "storaged/space/reclaimer.h"

/* All pointers are borrowed. */
struct write_stall_options {
    const struct ms_config *config; /* may change at run time */
    const struct applier *applier;
    struct reclaimer *reclaimer;
    struct log_thread *log;
    struct ms_metrics *metrics; /* may be NULL */
};

/* Set `options` and zero the other fields to initialize it. Other modules only read the fields. */
struct write_stall {
    struct write_stall_options options;
    bool engine_full;
    bool engine_rejects; /* true if the apids must reject puts, because the engine is full */
    bool log_full;
    struct ms_err log_full_reason;
    /* true if the Raft log is out of disk space and writes are rejected rather than stalled */
    bool log_rejects;
    struct log_thread_write_stall stall;
    struct ms_instant stalled_at; /* start of the current or last stall */
    struct ms_instant last_had_space_at;
    /*
     * total bytes that clients had overwritten or deleted when a full disk last caused writes to be
     * rejected
     */
    uint64_t replaced_at_rejection;
};

/* Records whether the log is out of disk space, and why. */
void write_stall_set_log_full(struct write_stall *state, bool is_full, const struct ms_err *reason);

/*
 * Decides whether writes are accepted, stalled or rejected, and tells the log thread. Call it after
 * reclaimer_run().
 */
void write_stall_update(struct write_stall *state, struct ms_instant now);

#endif
