/*
 * Derives a revision from the wall clock.
 *
 * A restored cluster or a promoted standby continues at this revision, so that it does not reuse
 * revisions of the earlier cluster. This works as long as the earlier cluster's revision was below
 * the value derived from the clock.
 */
#ifndef METASTORE_COMMON_KV_REVISION_CLOCK_H
#define METASTORE_COMMON_KV_REVISION_CLOCK_H

#include <stdint.h>

/*
 * The epoch of the revision clock: 2020-01-01, in Unix milliseconds. A recent epoch keeps revisions
 * below 2^53 for a long time.
 */
#define MS_REVISION_CLOCK_EPOCH_MS UINT64_C(1577836800000)
/* Revisions per millisecond of wall-clock time. A cluster's average write rate must be lower. */
#define MS_REVISION_CLOCK_PER_MS UINT64_C(64)

/*
 * Returns the milliseconds from MS_REVISION_CLOCK_EPOCH_MS to wall_ms, or 0 if wall_ms is earlier.
 */
static inline uint64_t ms_revision_clock_ms(uint64_t wall_ms)
{
    return wall_ms > MS_REVISION_CLOCK_EPOCH_MS ? wall_ms - MS_REVISION_CLOCK_EPOCH_MS : 0;
}

#endif
