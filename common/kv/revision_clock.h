/*
 * The revision that corresponds to a point in time.
 *
 * A restore and the promotion of a standby continue at this revision. It is higher than every
 * revision that an earlier cluster has used, unless that cluster's revision was ahead of the clock.
 */
#ifndef METASTORE_COMMON_KV_REVISION_CLOCK_H
#define METASTORE_COMMON_KV_REVISION_CLOCK_H

#include <stdint.h>

/* 2020-01-01 in Unix milliseconds. A recent date keeps revisions below 2^53 for a long time. */
#define MS_REVISION_CLOCK_EPOCH_MS UINT64_C(1577836800000)
/* A cluster is assumed to average fewer revisions per millisecond than this. */
#define MS_REVISION_CLOCK_PER_MS UINT64_C(64)

/* Returns the milliseconds from the epoch above until wall_ms, or 0 for an earlier time. */
static inline uint64_t ms_revision_clock_ms(uint64_t wall_ms)
{
    return wall_ms > MS_REVISION_CLOCK_EPOCH_MS ? wall_ms - MS_REVISION_CLOCK_EPOCH_MS : 0;
}

#endif
