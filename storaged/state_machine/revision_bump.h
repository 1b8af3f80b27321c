/*
 * Revision bump: makes the revision of a restored cluster jump (common/kv/revision_jump.h), at the
 * same log entry and by the same amount on every member.
 *
 *   - Each restored node uses the reading of the revision clock as its initial Raft term
 *     (revision_bump_first_term()). These terms can differ between nodes.
 *   - A metadata record (struct revision_bump) holds the last term of the old cluster's log.
 *   - The first entry with a higher term is the new cluster's first entry. Its term is the clock
 *     reading for the jump. All lower revisions are compacted.
 *
 * Before that entry, the log can hold entries of the old cluster. They get their original
 * revisions, because a transaction can compare the revision of an earlier write. An entry that is
 * not known to be committed is called unconfirmed. The old cluster may have given its revision to
 * another write, so the bump writes the keys that unconfirmed entries changed again, with new
 * revisions in the same order. All other keys keep their revisions.
 *
 * The old cluster's entries can include the bump of an earlier restore, so a state can have several
 * records. They take effect in the order of their names.
 */
#ifndef METASTORE_STORAGED_STATE_MACHINE_REVISION_BUMP_H
#define METASTORE_STORAGED_STATE_MACHINE_REVISION_BUMP_H

#include <stddef.h>
#include <stdint.h>

#include "common/base/err.h"
#include "common/base/types.h"
#include "common/kv/kv.h"

#define REVISION_BUMP_NAME_BYTES_MAX  9
#define REVISION_BUMP_VALUE_BYTES_MAX 33

/* A bump that has not taken place yet. */
struct revision_bump {
    raft_term last_term;   /* term of the old cluster's last entry */
    bool follows_another;  /* true if the record of an earlier restore preceded this one */
    uint64_t min_revision; /* the highest revision that the operator knows to be used, or 0 */
    /* index of the last entry that is known to be committed, or 0 if all of them are */
    raft_index confirmed_index;
    /* the revision at confirmed_index, or the current revision until that entry is applied */
    uint64_t confirmed_revision;
};

/* The metadata record of a bump. */
struct revision_bump_record {
    uint8_t name[REVISION_BUMP_NAME_BYTES_MAX];
    size_t name_bytes;
    uint8_t value[REVISION_BUMP_VALUE_BYTES_MAX];
    size_t value_bytes;
};

/* Returns the metadata record that stores *bump. */
struct revision_bump_record revision_bump_encode(const struct revision_bump *bump);

/* Decodes a record whose name has name_bytes bytes. Returns MS_ECORRUPT if it is invalid. */
int revision_bump_decode(size_t name_bytes, const uint8_t *value, size_t value_bytes,
                         struct revision_bump *out, struct ms_err *err);

/*
 * Returns the first Raft term of a node that is restored at the Unix time wall_ms. It is never
 * lower than last_term, the term of the backup's last entry.
 */
raft_term revision_bump_first_term(uint64_t wall_ms, raft_term last_term);

/*
 * Returns the first term `term`, unless the jump from the revision `highest` would then not pass
 * `used`, a revision of a later history. The clock is behind in that case, and the result is the
 * reading of one day after `used`.
 */
raft_term revision_bump_term_above(raft_term term, uint64_t highest, uint64_t used);

/*
 * Returns true if a restore at time wall_ms can derive the cluster's first revision from the clock.
 * A revision derived from the clock is higher than the first revision of any earlier restore.
 * `backup` is the store metadata in the backup.
 */
bool revision_bump_follows_clock(uint64_t wall_ms, const struct ms_store_meta *backup);

#endif
