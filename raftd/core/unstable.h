/*
 * The unstable part of the log: entries and a snapshot that storage has not yet reported as
 * durable.
 *
 * Entries stay here while they are being written, so the whole log is always readable. An entry can
 * be replaced here while its write is still in progress.
 */
#ifndef METASTORE_RAFTD_CORE_UNSTABLE_H
#define METASTORE_RAFTD_CORE_UNSTABLE_H

#include "raftd/core/log_format.h"
#include "raftd/core/memory.h"
#include "raftd/core/raft.h"

/*
 * The unstable log holds `count` entries, starting at log index `offset`. They are stored in
 * block->entries, starting at array position `start`.
 *
 * The entries before offset_in_progress are being written. Invariant: offset <= offset_in_progress
 * <= offset + count.
 *
 * If `offset` is at or below storage's last index, the next write truncates the stored log first.
 */
struct unstable {
    struct raft_alloc alloc;
    const struct logger *logger;
    struct raft_block *block; /* Array that holds the unstable entries. NULL until first needed. */
    /*
     * A second entry array, allocated in advance for the next append that overwrites existing
     * entries.
     */
    struct raft_block *spare;
    size_t start;
    size_t count;
    uint64_t bytes; /* Total payload size of the entries. */
    raft_index offset;
    raft_index offset_in_progress;
    struct raft_snapshot *snapshot; /* Snapshot that is not yet durable, or NULL. */
    bool snapshot_in_progress;
};

/* Initializes an empty unstable log whose first entry will have index `offset`. */
void unstable_init(struct unstable *unstable, const struct raft_alloc *alloc,
                   const struct logger *logger, raft_index offset);

/* Releases all entries and the snapshot. */
void unstable_fini(struct unstable *unstable);

/*
 * Reserves capacity so that one unstable_append() of `count` entries cannot fail. Pass replacing =
 * true if the new entries might overwrite existing entries. On MS_ENOMEM the log is unchanged.
 */
int unstable_reserve(struct unstable *unstable, size_t count, bool replacing);
/*
 * Copies entries into the reserved space after the last entry, without appending them. The caller
 * may modify the returned copies before passing them to unstable_append().
 */
struct raft_entry *unstable_stage(struct unstable *unstable, const struct raft_entry *entries,
                                  size_t count);
/* Appends one or more entries, replacing any existing entries from the first new index onward. */
void unstable_append(struct unstable *unstable, const struct raft_entry *entries, size_t count);
/* Discards all entries and stores a new reference to the snapshot. */
void unstable_restore(struct unstable *unstable, struct raft_snapshot *snapshot);

/* Returns the entry at `index`, or NULL if it is not in the unstable log. */
const struct raft_entry *unstable_entry(const struct unstable *unstable, raft_index index);

/*
 * Looks up the term at `index` in the unstable entries or snapshot. Returns false if the index is
 * in neither.
 */
bool unstable_term(const struct unstable *unstable, raft_index index, raft_term *term);
/*
 * Sets *index to the index of the last unstable entry, or to the snapshot's index if there are no
 * entries. Returns false if the unstable log has neither entries nor a snapshot.
 */
bool unstable_last_index(const struct unstable *unstable, raft_index *index);
/* Returns a new reference to the entries in [first, end), which must all be in the unstable log. */
struct raft_slice unstable_slice(const struct unstable *unstable, raft_index first, raft_index end);

/* Returns true if some entries have not yet been passed to storage. */
bool unstable_has_next(const struct unstable *unstable);

/* Returns a new reference to the entries that have not yet been passed to storage. */
struct raft_slice unstable_next(const struct unstable *unstable);
/* Marks all entries and the snapshot as being written. */
void unstable_accept(struct unstable *unstable);
/*
 * Drops the entries up to `index`, which are now durable. Does nothing unless the entry at `index`
 * still has the given term.
 */
void unstable_stable_to(struct unstable *unstable, raft_index index, raft_term term);

/*
 * Drops the unstable snapshot if its index equals `index`, because storage has made that snapshot
 * durable.
 */
void unstable_snapshot_stable(struct unstable *unstable, raft_index index);

#endif
