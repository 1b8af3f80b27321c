/*
 * Disk budget: divides disk space between the Raft log, snapshots and MVCC history.
 *
 * The limits on the log are proportional to the size of the state, and all limits are capped by the
 * free disk space. Space for the next snapshot is always reserved, because the log can be compacted
 * only after a snapshot has been written. This module only computes the limits. The checkpointer
 * acts on them.
 */
#ifndef METASTORE_STORAGED_DISK_BUDGET_H
#define METASTORE_STORAGED_DISK_BUDGET_H

#include <stdbool.h>
#include <stdint.h>

#include "common/config/config.h"
#include "common/types.h"
#include "storaged/applier.h"
#include "storaged/engine/engine.h"
#include "storaged/log/store.h"
#include "storaged/snapshot/files.h"

/*
 * A snapshot or flush is due when the Raft log has grown by DISK_BUDGET_LOG_FACTOR times the size
 * of the last snapshot.
 *
 * This threshold is normally at least DISK_BUDGET_LOG_BYTES. Small writes are padded on disk, so
 * they would otherwise cause frequent snapshots.
 *
 * On a nearly full disk, the threshold drops to half of the available space, but never below
 * DISK_BUDGET_LOG_BYTES_MIN.
 */
#define DISK_BUDGET_LOG_FACTOR    2
#define DISK_BUDGET_LOG_BYTES     (UINT64_C(32) << 20)
#define DISK_BUDGET_LOG_BYTES_MIN (UINT64_C(16) << 20)
/*
 * Amount of log kept for slow followers: 1/DISK_BUDGET_CATCH_UP_SHARE of the state size, or
 * DISK_BUDGET_CATCH_UP_BYTES if that is larger.
 */
#define DISK_BUDGET_CATCH_UP_SHARE 4
#define DISK_BUDGET_CATCH_UP_BYTES (UINT64_C(16) << 20)
/*
 * Limits on the size of the MVCC history. The default limit is the smaller of
 * DISK_BUDGET_HISTORY_BYTES and the engine's size limit divided by DISK_BUDGET_HISTORY_SHARE. When
 * space is low, the node lowers the history limit. It goes below DISK_BUDGET_HISTORY_BYTES_MIN only
 * when no space is left.
 */
#define DISK_BUDGET_HISTORY_SHARE     4
#define DISK_BUDGET_HISTORY_BYTES     (UINT64_C(2) << 30)
#define DISK_BUDGET_HISTORY_BYTES_MIN (UINT64_C(1) << 20)
/*
 * Extra disk space reserved for the next snapshot. It is needed because the state can still grow
 * after disk space has become low: the node still applies the proposals that are already in flight,
 * and a follower still applies the entries from the leader.
 */
#define DISK_BUDGET_IN_FLIGHT_BYTES (UINT64_C(16) << 20)
/*
 * After large deletes, storaged reclaims disk space by writing a snapshot (memory engine) or by
 * starting a manual compaction (RocksDB). It does so when disk usage exceeds
 * DISK_BUDGET_SHRUNK_FACTOR times the remaining state plus DISK_BUDGET_SHRUNK_BYTES.
 */
#define DISK_BUDGET_SHRUNK_FACTOR 3
#define DISK_BUDGET_SHRUNK_BYTES  (UINT64_C(64) << 20)
/*
 * When free space is low, a manual RocksDB compaction starts early if it can reclaim more than
 * 1/DISK_BUDGET_COMPACTION_SHARE of the engine's size. On a full disk, any amount is worth
 * reclaiming.
 */
#define DISK_BUDGET_COMPACTION_SHARE 16
/*
 * A manual RocksDB compaction is due when compacted MVCC history still occupies at least this many
 * bytes on disk, and at least half of the engine's size.
 */
#define DISK_BUDGET_WASTE_BYTES (UINT64_C(48) << 20)
/*
 * A snapshot, flush or manual RocksDB compaction is overdue when disk usage reaches this multiple
 * of the threshold at which it became due. Writes are then paused (a write stall).
 */
#define DISK_BUDGET_OVERDUE_FACTOR 2
/*
 * Number of times to retry a manual RocksDB compaction if the disk is still full afterward. RocksDB
 * does not report whether a compaction failed, so a disk that stays full is treated as a possible
 * failure.
 */
#define DISK_BUDGET_COMPACTION_RETRIES 3

/* All pointers are borrowed. */
struct disk_budget_options {
    const struct ms_config *config; /* may change at run time */
    const struct snapshot_files *files;
    const struct engine *engine;
    const struct applier *applier;
    struct log_store *store;
};

/*
 * Growth of the Raft log since the last flush or the last snapshot. For a snapshot, growth is
 * measured from the moment the snapshot was started, even if it is still being written.
 */
struct disk_budget_log_growth {
    raft_index since;
    /* size of the log data that already followed the entry `since` when the measurement began */
    uint64_t baseline_bytes;
    /* growth of the Raft log since baseline_bytes was recorded, as of the last measurement */
    uint64_t bytes;
    /* Applied index at the last measurement. */
    raft_index measured_at_index;
    uint64_t measured_at_bytes; /* total bytes applied (applier_bytes()) at the last measurement */
};

/*
 * A snapshot that is being written. The disk budget tracks it until it is complete and the previous
 * snapshot has been deleted.
 */
struct disk_budget_pending_snapshot {
    struct snapshot_file file; /* file.index is 0 if no snapshot is in progress */
    uint64_t bytes;            /* upper bound on the snapshot's size */
    uint64_t freed_bytes;      /* net disk space freed once the snapshot is complete */
    /*
     * Value of net_growth_bytes() when the snapshot started: the bytes applied minus the bytes
     * removed by history compaction.
     */
    uint64_t net_growth;
    uint64_t applied_bytes; /* total bytes applied (applier_bytes()) when the snapshot started */
    /* growth of the Raft log, in bytes, between the previous snapshot and the start of this one */
    uint64_t log_bytes;
    /* growth of the keys and their history, in bytes, from startup to the start of this snapshot */
    uint64_t kept_bytes;
    uint64_t history_bytes; /* bytes of MVCC history in the snapshot */
    /* bytes by which the MVCC history in the snapshot exceeds the history limit */
    uint64_t excess_bytes;
};

struct disk_budget {
    struct disk_budget_options options;
    struct snapshot_file newest; /* newest snapshot; index is 0 if none exists */
    /* true if the newest snapshot is much smaller than its predecessor */
    bool newest_is_much_smaller;
    /*
     * true if this process wrote the newest snapshot, and therefore knows what the snapshot
     * contains
     */
    bool newest_content_known;
    /* value of net_growth_bytes() when storaged began to write the newest snapshot */
    uint64_t net_growth_at_newest;
    /*
     * total bytes applied (applier_bytes()) when the newest snapshot was started, or at
     * initialization if no snapshot has been started since
     */
    uint64_t applied_at_newest;
    /*
     * growth of the keys and their history, in bytes, from startup to the start of the newest
     * snapshot (see kept_bytes())
     */
    uint64_t kept_at_newest;
    uint64_t history_in_newest; /* bytes of history in the newest snapshot */
    /*
     * Number of bytes by which the MVCC history in the newest snapshot exceeds the history size
     * limit.
     */
    uint64_t excess_in_newest;
    struct disk_budget_log_growth growth;
    /* Log growth, in bytes, at which a snapshot or flush is due. */
    uint64_t growth_max;
    /*
     * Disk space available to the log and the snapshots: the free space plus what the log and the
     * newest snapshot already use. Memory engine only.
     */
    uint64_t disk_bytes;
    struct disk_budget_pending_snapshot pending;
    /* disk space that the Raft log must leave free, as last passed to log_store_reserve() */
    uint64_t reserve_bytes;
    /*
     * True once this process has started a manual RocksDB compaction. Before that, the files may
     * hold an unknown amount of reclaimable data, so a full store is always worth compacting.
     */
    bool has_compacted;
    /* total bytes of history removed before the last manual RocksDB compaction started */
    uint64_t dropped_at_compaction;
    uint64_t used_at_compaction;     /* engine size when the last manual compaction started */
    uint64_t expected_reclaim_bytes; /* bytes that the last manual compaction should free */
    unsigned compaction_retries;     /* remaining retries of the last manual compaction */
    /* highest value of net_growth_bytes() since the last manual RocksDB compaction */
    uint64_t net_growth_peak;
    bool compacting; /* true while a manual compaction is running */
    /* value of dropped_at_compaction for the last manual RocksDB compaction that finished */
    uint64_t dropped_at_finished_compaction;
    /*
     * estimate of the disk space that an on-disk engine needs for its live data; see
     * update_needed_bytes()
     */
    uint64_t needed_bytes;
};

/*
 * Initializes the budget at startup or after a snapshot was installed. `newest` is the newest
 * snapshot, and has index 0 if there is none. durable_index is the index of the last entry that a
 * snapshot or flush covers. Log growth is measured from that index.
 */
void disk_budget_init(struct disk_budget *budget, const struct disk_budget_options *options,
                      const struct snapshot_file *newest, raft_index durable_index);

/*
 * Updates the size measurements and the disk space that the log must leave free. Call this function
 * after each applied batch of entries. Most calls are cheap.
 */
void disk_budget_update(struct disk_budget *budget);

/* Returns true if the log has grown enough that a snapshot or flush is due. */
bool disk_budget_log_is_long(const struct disk_budget *budget);

/* Returns true if the Raft log has grown so far past its limit that writes must be paused. */
bool disk_budget_log_is_overdue(const struct disk_budget *budget);

/*
 * Returns true if compacted history occupies so much space in an on-disk engine that writes must be
 * paused.
 */
bool disk_budget_compaction_is_overdue(const struct disk_budget *budget);

/*
 * Returns true if deletes have shrunk the state so far that a new snapshot would free most of the
 * disk space in use.
 */
bool disk_budget_has_shrunk(const struct disk_budget *budget);

/*
 * Returns true if deletes have probably made the current state much smaller than the snapshot on
 * disk. Such a snapshot should be replaced, because followers would otherwise still receive the
 * oversized file.
 */
bool disk_budget_has_stale_snapshot(const struct disk_budget *budget,
                                    const struct snapshot_file *newest);

/*
 * Returns the bytes that history compaction has removed since the last manual RocksDB compaction.
 * In an on-disk engine, those bytes might still occupy disk space.
 */
uint64_t disk_budget_dead_bytes(const struct disk_budget *budget);

/*
 * Returns true if a manual RocksDB compaction would free enough disk space to be worth running. The
 * space comes from deleted revisions. If the disk is full (is_full), even a small gain is enough.
 */
bool disk_budget_compaction_is_due(const struct disk_budget *budget, bool is_full);

/* Records that a manual compaction has started. */
void disk_budget_compaction_started(struct disk_budget *budget);

/*
 * Returns the number of bytes that a retry of the last manual RocksDB compaction is expected to
 * free, or 0 if no retry is due. A retry is due if the compaction freed less than half of the
 * expected bytes and the retry limit has not been reached. Each nonzero result counts toward that
 * limit.
 */
uint64_t disk_budget_take_compaction_retry(struct disk_budget *budget);

/* Records that a snapshot of the currently applied state has started. */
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

/*
 * Returns the index up to which the log can be compacted after a snapshot or flush at `index`. The
 * result can be lower than `index`, because some entries are kept for slow followers.
 */
raft_index disk_budget_log_compact_index(const struct disk_budget *budget, raft_index index);

/*
 * Returns the configured limit on the size of the MVCC history: --history-max-bytes, or its
 * default.
 */
uint64_t disk_budget_history_bytes_max(const struct disk_budget *budget);

/*
 * Returns the effective limit on the size of the MVCC history. It is lower than the configured
 * limit if the node is nearly out of space.
 */
uint64_t disk_budget_history_bytes_available(const struct disk_budget *budget);

#endif
