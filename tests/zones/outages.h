/*
 * Cuts off and restores the zones of a cluster under load.
 */
#ifndef METASTORE_TESTS_ZONES_OUTAGES_H
#define METASTORE_TESTS_ZONES_OUTAGES_H

#include "tests/zones/deployment.h"

struct outages_options {
    const struct layout *layout; /* Must have the zones a, b and c, and priorities. */
    uint64_t seed;
    unsigned seconds;       /* No further outage begins after this time. */
    size_t value_bytes_max; /* See struct large_values for these two fields. */
    unsigned pause_factor;
};

/*
 * Runs the test and prints its results. Returns true if all of these conditions hold:
 *
 *   - The history is linearizable, and no acknowledged write is lost.
 *   - The term changes only when the leader's zone is cut off, and once more after its return.
 *   - Leadership moves to zone b while zone a is cut off, and then returns.
 *   - The median write at the leader takes at most 1.2 round trips to its nearest quorum.
 */
bool outages_run(const struct outages_options *options);

#endif
