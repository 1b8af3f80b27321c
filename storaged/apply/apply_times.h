/*
 * Apply times: records how long ago each log index was applied, in shared memory that survives a
 * restart of storaged.
 *
 * storaged uses these ages to restore its lease timers if it restarts within the same leadership
 * term. Each lease stores the log index of its last renewal, so the age of that index is the time
 * since the renewal. Ages are underestimated by a few percent, so a lease can expire late but never
 * early.
 *
 * Clients cannot renew leases while storaged is down, so an outage of any length counts as at most
 * APPLY_TIMES_GAP_MAX_MS.
 */
#ifndef METASTORE_STORAGED_APPLY_APPLY_TIMES_H
#define METASTORE_STORAGED_APPLY_APPLY_TIMES_H

#include <stdatomic.h>
#include <stdint.h>

#include "common/types.h"

/*
 * Number of levels of samples. The samples in each level are twice as far apart as those in the
 * previous level.
 */
#define APPLY_TIMES_LEVELS        24
#define APPLY_TIMES_LEVEL_SAMPLES 16

/*
 * Maximum time that a gap between two calls of apply_times_record() adds to the age of a lease.
 * This keeps leases from expiring because storaged was down and could not renew them.
 */
#define APPLY_TIMES_GAP_MAX_MS 600

struct apply_times_sample {
    _Atomic uint64_t clock_ms;
    _Atomic raft_index applied; /* applied index at clock_ms */
};

/*
 * Samples of the times at which log indexes were applied. Initially zeroed. The fields are atomic
 * so that they are written in program order, which keeps the data valid if the writer is killed
 * midway.
 */
struct apply_times {
    _Atomic raft_term term;            /* leadership term that the samples belong to */
    _Atomic uint64_t last_recorded_ms; /* time of the last apply_times_record() call */
    /* time elapsed so far, with long gaps shortened to APPLY_TIMES_GAP_MAX_MS */
    _Atomic uint64_t clock_ms;
    uint64_t record_count;
    struct apply_times_sample samples[APPLY_TIMES_LEVELS * APPLY_TIMES_LEVEL_SAMPLES];
};

/*
 * Records that this node is the leader in `term`. Discards samples from any other term, because a
 * new leader restarts all lease timers.
 */
void apply_times_set_term(struct apply_times *apply_times, raft_term term);

/* Records that all entries up to `applied` have been applied at time `now`. */
void apply_times_record(struct apply_times *apply_times, raft_index applied, struct ms_instant now);

/*
 * Returns a lower bound on the time between applying the entry at index and the last
 * apply_times_record() call.
 */
uint64_t apply_times_age_ms(const struct apply_times *apply_times, raft_index index);

#endif
