/*
 * Simulated disk: a node's durable state, and the records waiting to be written.
 *
 * The disk holds the log, the hard state, the configuration after each membership change, and one
 * snapshot. Records become durable in order, so a crash preserves a prefix of the pending records.
 */
#ifndef METASTORE_TESTS_SIM_DISK_H
#define METASTORE_TESTS_SIM_DISK_H

#include <sys/queue.h>

#include "raftd/core/raft.h"
#include "tests/sim/machine.h"

/* An in-memory log of the entries after base_index. Each entry holds a reference to its data. */
struct entry_log {
    raft_index base_index;
    raft_term base_term;
    struct raft_entry *items;
    size_t count;
    size_t capacity;
};

/* Returns the index of the last entry, or base_index if the log is empty. */
raft_index entry_log_last(const struct entry_log *log);
/*
 * Looks up the term at `index`. Returns false if the index is below base_index or after the last
 * entry.
 */
bool entry_log_term(const struct entry_log *log, raft_index index, raft_term *term);
/* Returns the entry at `index`, which must be in the log. */
const struct raft_entry *entry_log_at(const struct entry_log *log, raft_index index);
/*
 * Truncates the log at the first new entry's index, then appends the entries and takes references
 * to their data.
 */
void entry_log_append(struct entry_log *log, const struct raft_slice *entries);
/* Discards the entries up to `index`, which must be in the log. */
void entry_log_compact(struct entry_log *log, raft_index index);
/* Empties the log, so that the next entry has index base_index + 1. */
void entry_log_reset(struct entry_log *log, raft_index base_index, raft_term base_term);

/* Releases all entries and frees the log. */
void entry_log_fini(struct entry_log *log);

/* One write to the Raft log. The whole record becomes durable atomically. */
struct record {
    STAILQ_ENTRY(record) next;
    uint64_t seq;
    struct raft_slice entries; /* The record's own copies of the entries. */
    bool has_hard;
    struct raft_hard_state hard;
    /* The record's own copy of a snapshot that replaces the log and the state machine, or NULL. */
    struct raft_snapshot *snapshot;
    /*
     * Index of the membership change that produced `conf`, or 0 if the record has no configuration.
     */
    raft_index conf_index;
    struct raft_conf_state conf;
};

STAILQ_HEAD(record_list, record);

#define DISK_CONFS_MAX 64

struct disk_conf {
    raft_index index;
    struct raft_conf_state conf;
};

struct disk {
    struct entry_log log;
    struct raft_hard_state hard;
    struct ms_log_loss loss; /* What the log mark says that the log has lost. */
    /* The cluster configuration after each membership change, sorted by log index. */
    struct disk_conf confs[DISK_CONFS_MAX];
    size_t conf_count;
    struct machine snapshot; /* The latest snapshot. snapshot.applied is 0 if there is none. */
};

/* Writes the oldest record in `records` to the disk and frees that record. */
void disk_write(struct disk *disk, struct record_list *records);
/* Discards all pending records. */
void disk_lose(struct record_list *records);
/*
 * Stores the state machine `machine` as the disk's snapshot, and compacts the log up to index
 * keep_after. Does nothing unless that state is newer than the current snapshot.
 */
void disk_snapshot(struct disk *disk, const struct machine *machine, raft_index keep_after);
/*
 * Rebuilds the state machine from the snapshot and the log, up to the stored commit index. Stops
 * early at a membership change whose resulting configuration is not on disk. storaged cannot
 * compute that configuration without raftd.
 */
void disk_rebuild(const struct disk *disk, struct machine *machine);

/* Erases the entries after `index`, which must not precede the snapshot, and their traces. */
void disk_erase_after(struct disk *disk, raft_index index);

/* Frees the disk's log. */
void disk_fini(struct disk *disk);

#endif
