/*
 * ages: how long ago entries were applied, in memory that outlives storaged.
 *
 * A lease names the entry that renewed it last. So a storaged that replaces another one under the
 * same leadership learns here how much of each lease is over. Each answer is a lower bound, some
 * percent short: a lease may end late, never early. Of the time without a storaged, when nobody
 * could renew, little counts.
 */
#ifndef METASTORE_STORAGED_APPLY_APPLY_TIMES_H
#define METASTORE_STORAGED_APPLY_APPLY_TIMES_H

#include <stdatomic.h>
#include <stdint.h>

#include "common/types.h"

/* Marks lie twice as far apart in each level as in the one before. */
#define APPLY_TIMES_LEVELS      24
#define APPLY_TIMES_LEVEL_SAMPLES 16

/* Of the time between two notes no more than this counts. */
#define APPLY_TIMES_GAP_MAX_MS 600

struct apply_times_sample {
    _Atomic uint64_t clock_ms;
    _Atomic raft_index applied; /* by then */
};

/* All zero at first. Atomic for the order of stores: it is true wherever its writer is killed. */
struct apply_times {
    _Atomic raft_term term;    /* of all marks */
    _Atomic uint64_t last_recorded_ms; /* the time of the last note */
    _Atomic uint64_t clock_ms; /* all the time that has counted */
    uint64_t record_count;
    struct apply_times_sample samples[APPLY_TIMES_LEVELS * APPLY_TIMES_LEVEL_SAMPLES];
};

/* This node leads in a term. Forgets what it knows of another: a new leader begins anew. */
void apply_times_set_term(struct apply_times *apply_times, raft_term term);

/* Entries up to this one are applied by now. */
void apply_times_record(struct apply_times *apply_times, raft_index applied, struct ms_instant now);

/* For how long an entry had been applied at the last note, at least. */
uint64_t apply_times_age_ms(const struct apply_times *apply_times, raft_index index);

#endif
