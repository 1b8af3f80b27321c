/*
 * The Raft log: a combined view of stable storage and the unstable (not yet durable) entries. The
 * log also tracks which entries are committed, being applied, and applied.
 */
#ifndef METASTORE_RAFTD_CORE_RAFTLOG_H
#define METASTORE_RAFTD_CORE_RAFTLOG_H

#include "raftd/core/raft.h"
#include "raftd/core/unstable.h"

/* Identifies a log entry. Two entries with the same term and index are identical (Raft 5.3). */
struct entry_id {
    raft_term term;
    raft_index index;
};

/*
 * Invariant: applied <= applying <= committed <= last index. Entries up to `applying` have been
 * passed to the state machine. Entries up to `applied` have been reported as applied.
 */
struct raftlog {
    struct raft_storage storage;
    const struct logger *logger;
    struct unstable unstable;
    raft_index committed;
    raft_index applying;
    raft_index applied;
    /* Limit on the bytes passed to the state machine and not yet applied. */
    uint64_t max_applying_bytes;
    uint64_t applying_bytes;
    /*
     * True if the entries being applied have reached max_applying_bytes. No more entries are then
     * passed to the state machine.
     */
    bool applying_paused;
    bool applying_fetch; /* True while waiting for storage to load the next committed entries. */
};

/* Initializes the Raft log from options->storage. `logger` must outlive the Raft log. */
void raftlog_init(struct raftlog *log, const struct raft_options *options,
                  const struct logger *logger);

/* Releases the unstable entries and snapshot. */
void raftlog_fini(struct raftlog *log);

/* Returns the first index that has not been compacted. */
raft_index raftlog_first_index(const struct raftlog *log);

/* Returns the index of the last entry, whether stable or unstable. */
raft_index raftlog_last_index(const struct raftlog *log);
/*
 * Looks up the term of an entry. Returns MS_ECOMPACTED if the entry has been compacted, and
 * MS_EUNAVAILABLE if the index is beyond the end of the log.
 */
int raftlog_term(const struct raftlog *log, raft_index index, raft_term *term);
/* Returns the term of an entry, or 0 if the term is unknown. */
raft_term raftlog_term_or_zero(const struct raftlog *log, raft_index index);

/* Returns the term and index of the last entry. */
struct entry_id raftlog_last_id(const struct raftlog *log);

/* Returns true if the log contains an entry with this term and index. */
bool raftlog_match(const struct raftlog *log, struct entry_id id);
/*
 * Returns true if a log whose last entry is `id` is at least as up to date as this log (Raft
 * 5.4.1).
 */
bool raftlog_up_to_date(const struct raftlog *log, struct entry_id id);

/*
 * Returns a new reference to the entries in [first, end). Their size is limited to max_bytes, but
 * at least one entry is included. Requires first < end <= last index + 1.
 *
 * The range can span stable entries (in storage) and unstable ones (not yet durable). If there is
 * not enough memory to combine the two kinds, only the stable entries are returned.
 *
 * Returns MS_EAGAIN if storage must load the entries first. Can also return MS_ECOMPACTED or
 * MS_ENOMEM.
 */
int raftlog_slice(const struct raftlog *log, raft_index first, raft_index end, uint64_t max_bytes,
                  struct raft_slice *out);

/*
 * Compares the given entries with the log, and returns the index of the first entry that is missing
 * or has a different term. Returns 0 if the log contains all of the entries. A term conflict
 * produces a diagnostic message.
 */
raft_index raftlog_find_conflict(const struct raftlog *log, const struct raft_entry *entries,
                                 size_t count);
/*
 * Finds the last entry at or before `index` whose term is at most `term`, by searching backward. If
 * the search first reaches an entry whose term is unknown, returns that entry's index with a term
 * of 0.
 */
struct entry_id raftlog_find_by_term(const struct raftlog *log, raft_index index, raft_term term);

/*
 * Truncates the log at the first new entry's index and appends the entries. Capacity must have been
 * reserved.
 */
void raftlog_append(struct raftlog *log, const struct raft_entry *entries, size_t count);
/* Advances the commit index to `index`, which must be in the log. Never lowers the commit index. */
void raftlog_commit_to(struct raftlog *log, raft_index index);
/* Replaces the whole log with a snapshot. */
void raftlog_restore(struct raftlog *log, struct raft_snapshot *snapshot);

/*
 * Returns true if committed entries are ready to be applied. Unstable entries count only if
 * allow_unstable is true.
 */
bool raftlog_has_committed(const struct raftlog *log, bool allow_unstable);
/*
 * Returns a new reference to the next committed entries to apply, or an empty slice if none are
 * available now. Returns MS_ENOMEM if allocation fails.
 */
int raftlog_next_committed(struct raftlog *log, bool allow_unstable, struct raft_slice *out);
/* Records that the entries in `slice` have been passed to the state machine. */
void raftlog_accept_applying(struct raftlog *log, const struct raft_slice *slice,
                             bool allow_unstable);
/*
 * Records that all entries up to `index` are applied. `bytes` is the encoded size of the newly
 * applied entries.
 */
void raftlog_applied_to(struct raftlog *log, raft_index index, uint64_t bytes);

/*
 * Returns the total encoded size of the entries, which is what they count toward
 * max_applying_bytes.
 */
uint64_t core_entries_encoded_bytes(const struct raft_entry *entries, size_t count);

#endif
