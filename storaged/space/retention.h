/*
 * History retention: decides when history is compacted automatically, and up to which revision.
 *
 * A revision is normally compacted only if three conditions hold: it is older than
 * --history-retention, it is not among the last --history revisions, and no reader on any member
 * still needs it.
 *
 * When space is low, history is compacted regardless of these conditions until the shortage ends.
 * The compaction then goes somewhat further, so that space does not run low again at once. This
 * extra part never includes a revision that a reader needs.
 *
 * A standby must keep all the history that its source has, so it compacts by itself only to make
 * space. It does so even with `--history 0`, and also to stay within its quota.
 *
 * This module performs no I/O and reads no clock. The ages of revisions are not stored on disk, so
 * after a restart all history counts as just written.
 */
#ifndef METASTORE_STORAGED_SPACE_RETENTION_H
#define METASTORE_STORAGED_SPACE_RETENTION_H

#include <stddef.h>
#include <stdint.h>

#include "common/base/clock.h"
#include "common/config/config.h"
#include "storaged/state_machine/history_size.h"

/*
 * Minimum retention period. Each member needs this much time to report which old revisions its
 * readers still need, before the leader compacts those revisions.
 */
#define RETENTION_MIN_MS 500
/*
 * Capacity of the ring buffer of revision samples. Samples are spaced so that one retention period
 * fills at most half of the buffer.
 */
#define RETENTION_SAMPLES 512
/*
 * A follower that is out of disk space asks for all MVCC history to be compacted, unless the
 * history is smaller than this. Compacting a smaller history would free little space, and would
 * still remove the history on every member.
 */
#define RETENTION_FOLLOWER_BYTES_MIN (UINT64_C(1) << 20)

/* The store had reached `revision` at the time `at`. */
struct retention_sample {
    struct ms_instant at;
    uint64_t revision;
};

/*
 * Samples of the store's revision over time, in a ring buffer with the oldest sample first. A
 * zeroed struct has no samples.
 */
struct retention {
    struct retention_sample samples[RETENTION_SAMPLES];
    size_t first;
    size_t count;
};

/* The inputs of retention_decide(). The pointers are borrowed. */
struct retention_input {
    const struct ms_config *config;
    const struct history_size *size;
    struct ms_instant now;
    uint64_t revision;
    uint64_t compact_revision;
    uint64_t hold;      /* oldest revision that a reader needs, or UINT64_MAX if there is none */
    uint64_t bytes_max; /* maximum number of bytes that the history is allowed to use */
    bool is_full;       /* true if the engine or the Raft log is out of space */
    bool is_leader;
    bool is_standby;
};

struct retention_decision {
    uint64_t revision; /* revision to compact to; 0 if no compaction is due */
    /* true if a lack of space forces the removal of history that would otherwise be kept */
    bool is_forced;
};

/*
 * Returns the limit on the history of a standby whose current keys take live_bytes: half of the
 * rest of the quota, but at least one bucket. Returns UINT64_MAX if quota_bytes is 0.
 */
uint64_t retention_standby_bytes_max(uint64_t quota_bytes, uint64_t live_bytes);

/*
 * Records the store's current revision together with the current time. Returns the history
 * compaction that is due, if any. Call this after each batch of applied entries and on each tick.
 */
struct retention_decision retention_decide(struct retention *retention,
                                           const struct retention_input *input);

#endif
