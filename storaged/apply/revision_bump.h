/*
 * restored: the revisions after a restore are none that were ever given before.
 *
 * A backup knows nothing of what its cluster did afterwards, nor whether it was restored before.
 * Were revisions counted on from it, the same number would stand for two values, and clients that
 * hold one (ETags, conditions, the place of a watch) would take the one for the other. So they go
 * on from a number that only time leads to:
 *
 *   - A restored node begins with a term that is the time of its restore (restored_first_term).
 *     Terms only have to grow, and need not be equal on all nodes.
 *   - The state has a record that says so: the last term of what was restored.
 *   - The first entry of a later term is the new cluster's first. Its term is the same on every
 *     node, and above that of a restored majority. Revisions go on from that many times
 *     RESTORED_REVISIONS_PER_TERM, and all below are compacted: nobody can tell which were given.
 *
 * No cluster reaches what a later restore begins with: for that it would have to write
 * RESTORED_REVISIONS_PER_TERM revisions in every millisecond of its life.
 */
#ifndef METASTORE_STORAGED_APPLY_REVISION_BUMP_H
#define METASTORE_STORAGED_APPLY_REVISION_BUMP_H

#include <stdint.h>

#include "common/le.h"
#include "common/types.h"

/* More than any cluster gives out in a millisecond, on average over its life. */
#define REVISION_BUMP_PER_TERM UINT64_C(2048)

/* How far revisions go ahead where a clock was so wrong that the term leads nowhere new. */
#define REVISION_BUMP_FALLBACK (UINT64_C(1) << 40)

/* The value of the record ENGINE_RECORD_RESTORED, whose name is its tag: a term. */
#define REVISION_BUMP_RECORD_BYTES 8

/*
 * The term that a node begins with which is restored now (ms_clock_wall_ms), from what ends with an
 * entry of last_term.
 */
raft_term revision_bump_first_term(uint64_t wall_ms, raft_term last_term);

/* Where revisions go on after this one, in what was restored at the time that the term is. */
uint64_t revision_bump_next_revision(raft_term term, uint64_t revision);

static inline void revision_bump_encode_record(raft_term last_term, uint8_t dst[REVISION_BUMP_RECORD_BYTES])
{
    ms_le_put_u64(dst, last_term);
}

#endif
