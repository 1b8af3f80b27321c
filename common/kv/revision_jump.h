/*
 * The one rule for the revision at which a cluster continues after a restore, an import or the
 * promotion of a standby.
 *
 * The new cluster cannot know which revisions the old one has used. It therefore derives its
 * revision from the wall clock, which no cluster overtakes as long as it averages fewer than
 * MS_REVISION_CLOCK_PER_MS revisions per millisecond.
 */
#ifndef METASTORE_COMMON_KV_REVISION_JUMP_H
#define METASTORE_COMMON_KV_REVISION_JUMP_H

#include <stdint.h>

/*
 * The epoch of the revision clock: 2020-01-01, in Unix milliseconds. A recent epoch keeps revisions
 * below 2^53 for a long time.
 */
#define MS_REVISION_CLOCK_EPOCH_MS UINT64_C(1577836800000)

/* The lowest plausible reading of the clock: the start of 2025. */
#define MS_REVISION_CLOCK_MS_MIN UINT64_C(157766400000)

/*
 * Revisions per millisecond of the clock. Lua clients print at most 14 digits of a number, and this
 * factor keeps revisions that short until 2069.
 */
#define MS_REVISION_CLOCK_PER_MS UINT64_C(64)

/* The lowest revision with 15 digits, and the factor for a store that has reached it. */
#define MS_REVISION_LONG              UINT64_C(100000000000000)
#define MS_REVISION_CLOCK_LONG_PER_MS UINT64_C(2048)

/* The smallest jump of a store whose revision is ahead of the clock. */
#define MS_REVISION_JUMP_MARGIN (UINT64_C(1) << 40)

/* Returns the reading of the revision clock, in milliseconds, at the Unix time wall_ms. */
uint64_t ms_revision_clock_ms(uint64_t wall_ms);

/*
 * Returns the revision that belongs to the reading clock_ms, for a store whose highest known
 * revision is `highest`. Returns 0 if the reading is implausible, such as one before 2025.
 */
uint64_t ms_revision_by_clock(uint64_t clock_ms, uint64_t highest);

/*
 * Returns the revision at which to continue. `highest` is the highest revision that is known to be
 * used, including one that the operator has named. The result is the clock's revision or, if that
 * is not higher, `highest` plus a margin for the revisions that were used unseen.
 *
 * Log entries of released cluster versions depend on the result, so it must never change.
 */
uint64_t ms_revision_jump(uint64_t clock_ms, uint64_t highest);

#endif
