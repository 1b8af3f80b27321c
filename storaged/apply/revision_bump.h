/*
 * Revision bump: ensures that a restored cluster never reuses a revision.
 *
 * A backup does not show which revisions its cluster used later, or whether the backup was restored
 * before. If revisions simply continued from the backup, one revision could refer to two different
 * values. That would break ETags, conditional writes and watch positions. The first revision after
 * a restore is therefore derived from the wall clock:
 *
 *   - A restored node's initial term is the time of the restore (revision_bump_first_term()).
 *     Terms only have to increase and may differ between nodes.
 *   - A metadata record marks the state as restored and holds the backup's last term.
 *   - The first entry with a higher term is the new cluster's first entry. Its term is the same
 *     on every node and is higher than the initial terms of a majority. The revision jumps to
 *     that term times REVISION_BUMP_PER_TERM. All lower revisions are compacted, because it is
 *     unknown which of them were used.
 *
 * To reach the first revision of a later restore, a cluster would have to create
 * REVISION_BUMP_PER_TERM revisions in every millisecond of its life.
 *
 * If the backup is ahead of the clock, nothing orders two restores of it. The operator must then
 * name a minimum revision, which the record holds too. It counts as the backup's revision.
 *
 * Lua prints numbers with 14 digits, so revisions should stay below REVISION_BUMP_SHORT_END. They
 * do until 2069. Builds without version negotiation used the larger REVISION_BUMP_LONG_PER_TERM.
 * That factor still applies to the records that those builds wrote, so that their logs replay with
 * the same results. It also applies to a backup whose revision is already that high.
 */
#ifndef METASTORE_STORAGED_APPLY_REVISION_BUMP_H
#define METASTORE_STORAGED_APPLY_REVISION_BUMP_H

#include <stdbool.h>
#include <stdint.h>

#include "common/kv/kv.h"
#include "common/le.h"
#include "common/types.h"

/*
 * After a restore from a backup, the revision is set to the first term times this factor. That term
 * counts milliseconds, so the factor should exceed a cluster's average number of revisions per
 * millisecond.
 */
#define REVISION_BUMP_PER_TERM      UINT64_C(64)
#define REVISION_BUMP_LONG_PER_TERM UINT64_C(2048)

/* The lowest revision that has 15 decimal digits. */
#define REVISION_BUMP_SHORT_END UINT64_C(100000000000000)

/*
 * Amount by which a restore from a backup raises the revision if the clock is wrong. The clock
 * counts as wrong if the revision derived from it does not exceed the backup's revision.
 */
#define REVISION_BUMP_FALLBACK (UINT64_C(1) << 40)

/*
 * Size of the ENGINE_RECORD_RESTORED record's value, which is a term, a format byte and the
 * minimum revision. Builds without version negotiation wrote only the term. The record's name is
 * just the tag.
 */
#define REVISION_BUMP_RECORD_BYTES     17
#define REVISION_BUMP_OLD_RECORD_BYTES 8
#define REVISION_BUMP_RECORD_FORMAT    2

/*
 * Returns the initial term of a node restored at wall_ms (from ms_clock_wall_ms()). last_term is
 * the term of the backup's last entry.
 */
raft_term revision_bump_first_term(uint64_t wall_ms, raft_term last_term);

/*
 * Returns the revision at which a restored cluster continues, given its first term and the backup's
 * revision.
 */
uint64_t revision_bump_next_revision(raft_term term, uint64_t revision);

/*
 * Returns true if a restore at wall_ms derives its first revision from the clock, so that it is
 * above the revisions of earlier restores. `backup` is the metadata of the backup's state.
 */
bool revision_bump_follows_clock(uint64_t wall_ms, const struct ms_store_meta *backup);

/* Encodes the value of the ENGINE_RECORD_RESTORED record. */
static inline void revision_bump_encode_record(raft_term last_term, uint64_t min_revision,
                                               uint8_t dst[REVISION_BUMP_RECORD_BYTES])
{
    ms_le_put_u64(dst, last_term);
    dst[REVISION_BUMP_OLD_RECORD_BYTES] = REVISION_BUMP_RECORD_FORMAT;
    ms_le_put_u64(dst + REVISION_BUMP_OLD_RECORD_BYTES + 1, min_revision);
}

#endif
