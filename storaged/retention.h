/*
 * History retention: decides when history is compacted automatically, and how far.
 *
 * A revision is normally kept until it is older than --history-retention, is not among the last
 * --history revisions, and is not held by a reader on any member. Only a lack of space overrides
 * these rules. A forced compaction then removes extra history so that the next one is not due at
 * once, but it overtakes a reader only as far as it must.
 *
 * This module performs no I/O and reads no clock. The ages of revisions are not stored, so a new
 * storaged counts the age of all existing history from its own start.
 */
#ifndef METASTORE_STORAGED_RETENTION_H
#define METASTORE_STORAGED_RETENTION_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/clock.h"
#include "common/config/config.h"
#include "storaged/apply/history_size.h"

/* Lower limit on the retention period. It gives a new reader's hold time to reach the leader. */
#define RETENTION_MIN_MS 500
/* Capacity for samples of the revision. Half of them span one retention period. */
#define RETENTION_SAMPLES 512
/* A follower that is out of space has all history compacted only if there is at least this much. */
#define RETENTION_FOLLOWER_BYTES_MIN (UINT64_C(1) << 20)

/* The store had reached `revision` at the time `at`. */
struct retention_sample {
    struct ms_instant at;
    uint64_t revision;
};

/* A ring of samples, oldest first. A zeroed struct is empty. */
struct retention {
    struct retention_sample samples[RETENTION_SAMPLES];
    size_t first;
    size_t count;
};

/* The state that a decision is based on. The pointers are borrowed. */
struct retention_input {
    const struct ms_config *config;
    const struct history_size *size;
    struct ms_instant now;
    uint64_t revision;
    uint64_t compact_revision;
    uint64_t hold;      /* oldest revision that a reader needs, or UINT64_MAX if there is none */
    uint64_t bytes_max; /* space that history may use */
    bool is_full;       /* the engine or the log is out of space */
    bool is_leader;
};

struct retention_decision {
    uint64_t revision; /* revision to compact to; 0 if no compaction is due */
    bool is_forced;    /* a lack of space removes history that would otherwise be kept */
};

/*
 * Records the age of the current revision and returns the compaction that is due. Call it after
 * each batch and on each tick.
 */
struct retention_decision retention_decide(struct retention *retention,
                                           const struct retention_input *input);

#endif
