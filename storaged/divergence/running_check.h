/*
 * Compares this member's running hash (common/kv/running_hash.h) with those that the other members
 * report. The majority is determined as in a state check (state_machine/state_check.h).
 */
#ifndef METASTORE_STORAGED_DIVERGENCE_RUNNING_CHECK_H
#define METASTORE_STORAGED_DIVERGENCE_RUNNING_CHECK_H

#include "common/kv/running_hash.h"
#include "common/kv/state_check.h"

struct running_result {
    /* the highest index at which a majority confirms this member's hash, or 0 */
    raft_index confirmed_index;
    /* the lowest index at which a majority of at least two members has another hash, or 0 */
    raft_index diverged_index;
    bool has_difference; /* true if any member's hash differs from this member's */
};

/*
 * Compares the hashes at each mark of the member at position `self`. `members` gives the members
 * and their MS_CHECK_VOTER flags, and hashes[i] is the report of the member at position i, or zero.
 * Performs no I/O.
 */
struct running_result running_check_compare(const struct ms_check *members,
                                            const struct ms_running_hash *hashes, size_t self);

#endif
