/*
 * In-memory storage of one node in a conformance script. It keeps a snapshot of the node's state
 * machine after each applied entry.
 */
#ifndef METASTORE_TESTS_CONFORMANCE_STORE_H
#define METASTORE_TESTS_CONFORMANCE_STORE_H

#include "raftd/core/raft.h"

/* The malloc-based allocator shared by the Raft core and the test driver. */
extern const struct raft_alloc store_alloc;

/*
 * The storage of one node. entries[i] has the log index dummy_index + 1 + i. dummy_index is the
 * last log index that was compacted or restored from a snapshot.
 */
struct store {
    raft_index dummy_index;
    raft_term dummy_term;
    struct raft_entry *entries;
    size_t count;
    size_t capacity;
    raft_index snapshot_index;   /* Index of the last snapshot installed. */
    struct raft_conf_state conf; /* Initial cluster configuration. */
    struct raft_snapshot **history;
    size_t history_count;
    size_t history_capacity;
};

/* Initializes the store from a snapshot at `index`, or as empty if index is 0. */
void store_init(struct store *store, raft_index index, raft_term term,
                const struct raft_conf_state *conf);

/* Frees the store's entries and snapshots. */
void store_fini(struct store *store);
/*
 * Returns the storage callbacks for the Raft core. The struct store must not be moved in memory
 * afterward.
 */
struct raft_storage store_interface(struct store *store);

/* Returns the first index that has not been compacted. */
raft_index store_first_index(const struct store *store);

/* Returns the index of the last entry. */
raft_index store_last_index(const struct store *store);
/*
 * Appends entries, replacing existing entries from the first new index onward. Returns MS_ERANGE if
 * that would leave a gap.
 */
int store_append(struct store *store, const struct raft_entry *entries, size_t count);
/*
 * Replaces the log with a snapshot. Returns MS_EEXIST unless the snapshot is newer than the
 * previous snapshot.
 */
int store_apply_snapshot(struct store *store, const struct raft_snapshot *snapshot);
/*
 * Compacts the log up to `index`. Returns MS_ECOMPACTED if the index is already compacted, and
 * MS_ERANGE if it is after the last entry.
 */
int store_compact(struct store *store, raft_index index);

/* Returns the latest snapshot of the state machine. The store keeps ownership. */
struct raft_snapshot *store_newest(const struct store *store);
/*
 * Records that an entry was applied. `conf` is the new cluster configuration, or NULL if the
 * configuration did not change.
 */
void store_applied(struct store *store, const struct raft_entry *entry,
                   const struct raft_conf_state *conf);

#endif
