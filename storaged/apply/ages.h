/*
 * ages: how long ago entries were applied, in memory that outlives storaged.
 *
 * A lease names the entry that renewed it last. So a storaged that replaces another one under the
 * same leadership learns here how much of each lease is over. Each answer is a lower bound, some
 * percent short: a lease may end late, never early. Of the time without a storaged, when nobody
 * could renew, little counts.
 */
#ifndef METASTORE_STORAGED_APPLY_AGES_H
#define METASTORE_STORAGED_APPLY_AGES_H

#include <stdatomic.h>
#include <stdint.h>

#include "common/types.h"

/* Marks lie twice as far apart in each level as in the one before. */
#define AGES_LEVELS      24
#define AGES_LEVEL_MARKS 16

/* Of the time between two notes no more than this counts. */
#define AGES_GAP_MS 600

struct ages_mark {
    _Atomic uint64_t clock_ms;
    _Atomic raft_index applied; /* by then */
};

/* All zero at first. Atomic for the order of stores: it is true wherever its writer is killed. */
struct ages {
    _Atomic raft_term term;    /* of all marks */
    _Atomic uint64_t last_recorded_ms; /* the time of the last note */
    _Atomic uint64_t clock_ms; /* all the time that has counted */
    uint64_t record_count;
    struct ages_mark samples[AGES_LEVELS * AGES_LEVEL_MARKS];
};

/* This node leads in a term. Forgets what it knows of another: a new leader begins anew. */
void ages_lead(struct ages *ages, raft_term term);

/* Entries up to this one are applied by now. */
void ages_note(struct ages *ages, raft_index applied, struct ms_instant now);

/* For how long an entry had been applied at the last note, at least. */
uint64_t ages_of_ms(const struct ages *ages, raft_index index);

#endif
