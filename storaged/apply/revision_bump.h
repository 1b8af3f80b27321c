/*
 * Revision bump: ensures that a restored cluster never reuses a revision.
 *
 * A backup does not show which revisions were used after it was taken. If revisions simply
 * continued from the backup, one revision could refer to two different values. That would break
 * ETags, conditional writes and watch positions. The first revision after a restore is therefore
 * derived from the wall clock:
 *
 *   - Each restored node uses the time of its restore as its initial Raft term
 *     (revision_bump_first_term()). These terms can differ between nodes.
 *   - A metadata record marks the state as restored and holds the backup's last term.
 *   - The first entry with a higher term is the new cluster's first entry. All nodes see the same
 *     term in it, which is higher than the initial terms of a majority.
 *   - The revision jumps to that term times REVISION_BUMP_PER_TERM. All lower revisions are
 *     compacted, because it is unknown which of them were used.
 *
 * A later restore thus starts above all earlier revisions, provided that the cluster averaged fewer
 * than REVISION_BUMP_PER_TERM revisions per millisecond.
 *
 * If the backup's term or revision is already ahead of the clock, the operator must specify a
 * minimum revision. It is stored in the metadata record, and replaces the backup's revision if it
 * is higher.
 *
 * Lua clients print at most 14 digits of a number. REVISION_BUMP_PER_TERM keeps revisions that
 * short until 2069. The larger factor REVISION_BUMP_LONG_PER_TERM applies if the backup's revision
 * is already longer (REVISION_BUMP_SHORT_END). It also applies when replaying a restore made by an
 * old build without version negotiation, because those builds used that factor.
 */
#ifndef METASTORE_STORAGED_APPLY_REVISION_BUMP_H
#define METASTORE_STORAGED_APPLY_REVISION_BUMP_H

#include <stdbool.h>
#include <stdint.h>

#include "common/kv/kv.h"
#include "common/kv/revision_clock.h"
#include "common/le.h"
#include "common/types.h"

/*
 * After a restore from a backup, the revision is set to this factor times the new cluster's first
 * Raft term. A restore uses a timestamp in milliseconds as that term. The new revision therefore
 * exceeds every revision of the old cluster, provided that the old cluster averaged fewer than
 * REVISION_BUMP_PER_TERM revisions per millisecond.
 */
#define REVISION_BUMP_PER_TERM      MS_REVISION_CLOCK_PER_MS
#define REVISION_BUMP_LONG_PER_TERM UINT64_C(2048)

/* The lowest revision that has 15 decimal digits. */
#define REVISION_BUMP_SHORT_END UINT64_C(100000000000000)

/*
 * A restore normally derives the new revision from the clock. If that revision would not be higher
 * than the backup's revision, the restore instead uses the backup's revision plus this amount.
 */
#define REVISION_BUMP_FALLBACK (UINT64_C(1) << 40)

/*
 * Layout of the record that marks a restore from a backup. Its name is just the tag
 * ENGINE_RECORD_RESTORED. Its value holds a term, a format byte and the minimum revision. Builds
 * without cluster versions wrote a shorter value that holds only the term.
 */
#define REVISION_BUMP_RECORD_BYTES     17
#define REVISION_BUMP_OLD_RECORD_BYTES 8
#define REVISION_BUMP_RECORD_FORMAT    2

/*
 * Returns the first Raft term of a restored node. The term is normally derived from wall_ms, the
 * time of the restore (from ms_clock_wall_ms()). It is never lower than last_term, the term of the
 * backup's last entry.
 */
raft_term revision_bump_first_term(uint64_t wall_ms, raft_term last_term);

/*
 * Returns the revision at which a restored cluster continues, given its first term and the backup's
 * revision.
 */
uint64_t revision_bump_next_revision(raft_term term, uint64_t revision);

/*
 * Returns true if a restore at time wall_ms can derive the cluster's first revision from the clock.
 * A revision derived from the clock is higher than the first revision of any earlier restore.
 * `backup` is the store metadata in the backup.
 */
bool revision_bump_follows_clock(uint64_t wall_ms, const struct ms_store_meta *backup);

struct revision_bump_promotion {
    uint64_t revision;        /* the standby's revision */
    uint64_t source_revision; /* the source's highest known revision, or 0 */
    /*
     * True if the copy is complete. source_revision is then at least the source's revision at time
     * synced_ms. Otherwise, synced_ms is only a time before source_revision was read.
     */
    bool is_complete;
    uint64_t min_revision; /* value of `mirror promote --min-revision`, or 0 */
    uint64_t synced_ms;
    uint64_t wall_ms; /* the time of the promotion, at most MS_IMPORT_TIME_MS_MAX */
};

/*
 * Returns the revision at which a standby continues after its promotion. The result exceeds every
 * revision that the source cluster can have used since synced_ms, even if the source was restored
 * from a backup in the meantime. As for a restore, this assumes that the source averaged fewer than
 * REVISION_BUMP_PER_TERM revisions per millisecond.
 */
uint64_t revision_bump_after_promotion(const struct revision_bump_promotion *promotion);

/*
 * Encodes the value of ENGINE_RECORD_RESTORED, the metadata record that marks a state as just
 * restored from a backup.
 */
static inline void revision_bump_encode_record(raft_term last_term, uint64_t min_revision,
                                               uint8_t dst[REVISION_BUMP_RECORD_BYTES])
{
    ms_le_put_u64(dst, last_term);
    dst[REVISION_BUMP_OLD_RECORD_BYTES] = REVISION_BUMP_RECORD_FORMAT;
    ms_le_put_u64(dst + REVISION_BUMP_OLD_RECORD_BYTES + 1, min_revision);
}

/* Returns the minimum revision in a value of ENGINE_RECORD_RESTORED, or 0 if it has none. */
static inline uint64_t revision_bump_record_min_revision(const uint8_t *value, size_t value_bytes)
{
    return value_bytes == REVISION_BUMP_RECORD_BYTES
               ? ms_le_get_u64(value + REVISION_BUMP_OLD_RECORD_BYTES + 1)
               : 0;
}

#endif
