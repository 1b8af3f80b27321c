/*
 * Disk budget: measures the Raft log, the snapshots and the free disk space for the disk policy of
 * the node's engine (storaged/space/policy.h). Also tells the log how much space to leave free.
 */
#ifndef METASTORE_STORAGED_SPACE_DISK_BUDGET_H
#define METASTORE_STORAGED_SPACE_DISK_BUDGET_H

#include <stdint.h>

#include "storaged/log/store.h"
#include "storaged/raft_link/applier.h"
#include "storaged/space/flush_policy.h"
#include "storaged/space/snapshot_policy.h"

/* All pointers are borrowed. */
struct disk_budget_options {
    const struct ms_config *config; /* may change at run time */
    const struct snapshot_files *files;
    const struct engine *engine;
    const struct applier *applier;
    const struct space_progress *progress;
    struct log_store *store;
};

struct disk_budget {
    struct disk_budget_options options;
    bool is_on_disk; /* selects the policy */
    union {
        struct snapshot_policy snapshots;
        struct flush_policy flushes;
    };
    struct space_input input;
    /* size of the log data that already followed input.log.since when the measurement began */
    uint64_t baseline_bytes;
    raft_index measured_at_index; /* applied index at the last measurement of the log */
    uint64_t measured_at_bytes;   /* total bytes applied at that measurement */
    uint64_t reserve_bytes;       /* as last passed to log_store_reserve() */
};

/* Initializes the budget at startup or after a snapshot was installed. */
void disk_budget_init(struct disk_budget *budget, const struct disk_budget_options *options);

/* Returns the current input of the policy, which points into `budget`. Performs no I/O. */
const struct space_input *disk_budget_input(struct disk_budget *budget);

/*
 * Updates the size measurements and the disk space that the log must leave free. Call this function
 * after each applied batch of entries. Most calls are cheap.
 */
void disk_budget_update(struct disk_budget *budget);

/* Returns the policy's current limits. */
struct space_limits disk_budget_limits(struct disk_budget *budget);

/*
 * Returns true if the policy wants writes to be paused, and the engine is able to free the space
 * that ends the pause.
 */
bool disk_budget_needs_write_stall(struct disk_budget *budget);

/*
 * Returns the index up to which the log can be compacted after a snapshot or flush at `index`, if
 * up to catch_up_bytes of older entries are kept for slow followers.
 */
raft_index disk_budget_log_compact_index(const struct disk_budget *budget, raft_index index,
                                         uint64_t catch_up_bytes);

/*
 * Records that a snapshot of the currently applied state has started. This function and the next
 * two do nothing for an on-disk engine, whose snapshots are written only on request and free no
 * space.
 */
void disk_budget_snapshot_started(struct disk_budget *budget);

/* Records that the snapshot in progress was written successfully. */
void disk_budget_snapshot_written(struct disk_budget *budget, const struct snapshot_file *file);

/* Records that the snapshot in progress has failed. */
void disk_budget_snapshot_failed(struct disk_budget *budget);

/* Records that an on-disk engine has flushed all entries up to index. */
void disk_budget_flushed(struct disk_budget *budget, raft_index index);

/*
 * Records that the log was compacted and old snapshots were deleted. Pass true for `busy` if
 * another snapshot is already being written.
 */
void disk_budget_log_compacted(struct disk_budget *budget, bool busy);

#endif
