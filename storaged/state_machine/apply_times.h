/*
 * Apply times: records how long ago each log index was applied, in shared memory that survives a
 * restart of storaged.
 *
 * storaged uses these ages to restore its lease timers if it restarts within the same leadership
 * term. Each lease stores the log index of its last renewal, so the age of that index is the time
 * since the renewal. Ages are underestimated by a few percent. The remaining time of a lease is
 * therefore overestimated, so the lease can expire late but never early. Renewals that are not in
 * the log are recorded in a hash table.
 *
 * Clients cannot renew leases while storaged is down, so the downtime adds at most
 * APPLY_TIMES_GAP_MAX_MS to an age, however long it lasts.
 */
#ifndef METASTORE_STORAGED_STATE_MACHINE_APPLY_TIMES_H
#define METASTORE_STORAGED_STATE_MACHINE_APPLY_TIMES_H

#include <stdatomic.h>
#include <stdint.h>

#include "common/base/types.h"

/*
 * Number of levels of samples. A sample records when a log index was applied. The samples in each
 * level are twice as far apart as those in the previous level.
 */
#define APPLY_TIMES_LEVELS        24
#define APPLY_TIMES_LEVEL_SAMPLES 16

/*
 * A lease ages by at most this much between two calls of apply_times_record(). The limit keeps
 * leases from expiring because storaged was down, when clients could not renew them.
 */
#define APPLY_TIMES_GAP_MAX_MS 600

/* Size of the table of renewals. Leases that share a slot all count as renewed, which is safe. */
#define APPLY_TIMES_RENEWAL_BITS 16

struct apply_times_sample {
    _Atomic uint64_t clock_ms;
    _Atomic raft_index applied; /* applied index at clock_ms */
};

/*
 * Samples that record when log entries were applied. The struct starts out zeroed. The fields are
 * atomic to force the writes to happen in program order. The data then stays valid even if the
 * writing process is killed in the middle of an update.
 */
struct apply_times {
    _Atomic raft_term term;            /* leadership term that the samples belong to */
    _Atomic uint64_t last_recorded_ms; /* time of the last apply_times_record() call */
    /*
     * Elapsed time, not counting most of any storaged downtime. Each update adds the time since the
     * previous update, but at most APPLY_TIMES_GAP_MAX_MS.
     */
    _Atomic uint64_t clock_ms;
    uint64_t record_count;
    struct apply_times_sample samples[APPLY_TIMES_LEVELS * APPLY_TIMES_LEVEL_SAMPLES];
    /* by the hash of the lease ID, an upper bound on clock_ms at the last renewal in memory */
    _Atomic uint64_t renewed_ms[1 << APPLY_TIMES_RENEWAL_BITS];
};

/*
 * Records that this node is the leader in `term`. Discards samples from any other term, because a
 * new leader restarts all lease timers.
 */
void apply_times_set_term(struct apply_times *apply_times, raft_term term);

/* Records that all entries up to `applied` have been applied at time `now`. */
void apply_times_record(struct apply_times *apply_times, raft_index applied, struct ms_instant now);

/* Records that a lease has been renewed without a log entry. Call it before acknowledging that. */
void apply_times_record_renewal(struct apply_times *apply_times, uint64_t lease);

/*
 * Returns a lower bound on how long ago a lease was renewed, as of the last apply_times_record()
 * call. `index` is the last entry that restarted its timer.
 */
uint64_t apply_times_age_ms(const struct apply_times *apply_times, uint64_t lease,
                            raft_index index);

#endif
