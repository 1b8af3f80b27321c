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
 * A snapshot or flush is due when the log has grown by DISK_BUDGET_LOG_FACTOR times the size of the
 * last snapshot, and by at least DISK_BUDGET_LOG_BYTES. That minimum exists because small log
 * writes consist mostly of padding. On a nearly full disk the threshold drops to half of the
 * available space, but never below DISK_BUDGET_LOG_BYTES_MIN.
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
 * Default limit on MVCC history: 1/DISK_BUDGET_HISTORY_SHARE of the space that the engine may use,
 * but at most DISK_BUDGET_HISTORY_BYTES. Until the node is full, a shortage of space never lowers
 * the limit below DISK_BUDGET_HISTORY_BYTES_MIN.
 */
#define DISK_BUDGET_HISTORY_SHARE     4
#define DISK_BUDGET_HISTORY_BYTES     (UINT64_C(2) << 30)
#define DISK_BUDGET_HISTORY_BYTES_MIN (UINT64_C(1) << 20)
/*
 * Extra disk space reserved for entries that the log still accepts while space is low, because
 * those entries enlarge the next snapshot. They are the proposals in flight and, on a follower, the
 * entries from the leader.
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
 * As free space runs low, a manual compaction starts earlier than usual. An early start requires
 * that the disk is full, or that dead history exceeds 1/DISK_BUDGET_COMPACTION_SHARE of the
 * engine's size. Dead history is compacted history that still occupies disk space.
 */
#define DISK_BUDGET_COMPACTION_SHARE 16
/*
 * A manual compaction is due when dead history is at least this large and also at least as large as
 * the rest of the state. Dead history is compacted history that still occupies disk space.
 */
#define DISK_BUDGET_WASTE_BYTES (UINT64_C(48) << 20)
/*
 * Writes are paused when disk usage reaches this multiple of the threshold that triggers a
 * snapshot, a flush or a manual compaction. Such a pause is called a write stall.
 */
#define DISK_BUDGET_OVERDUE_FACTOR 2
/*
 * Number of retries for a manual compaction that leaves the disk full. RocksDB does not report
 * whether a manual compaction failed.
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
 * Growth of the log since the last snapshot or flush. A snapshot that is still in progress counts
 * as the last snapshot.
 */
struct disk_budget_log_growth {
    raft_index since;
    uint64_t baseline_bytes; /* log_store_disk_bytes() when the measurement began */
    uint64_t bytes;          /* log growth in bytes at the last measurement */
    /* Applied index at the last measurement. */
    raft_index measured_at_index;
    uint64_t measured_at_bytes; /* applier_bytes() at the last measurement */
};

/* A snapshot in progress. It is tracked until the previous snapshot has been deleted. */
struct disk_budget_pending_snapshot {
    struct snapshot_file file; /* index is 0 if no snapshot is in progress */
    uint64_t bytes;            /* upper bound on the snapshot's size */
    uint64_t freed_bytes;      /* net disk space freed once the snapshot is complete */
    /* Net growth of the state when the snapshot started. */
    uint64_t net_growth;
    uint64_t applied_bytes; /* applier_bytes() when the snapshot started */
    uint64_t log_bytes;     /* log growth when the snapshot started */
    uint64_t kept_bytes;    /* growth of keys and history when the snapshot started */
    uint64_t history_bytes; /* history in the snapshot */
    uint64_t excess_bytes;  /* history in the snapshot that exceeds the history limit */
};

struct disk_budget {
    struct disk_budget_options options;
    struct snapshot_file newest; /* newest snapshot; index is 0 if none exists */
    /* true if the newest snapshot is much smaller than its predecessor */
    bool newest_is_much_smaller;
    bool newest_content_known;     /* true if the newest snapshot was written by this process */
    uint64_t net_growth_at_newest; /* net growth of the state when the newest snapshot started */
    /* applier_bytes() when the newest snapshot started, or at initialization */
    uint64_t applied_at_newest;
    uint64_t kept_at_newest;    /* growth of keys and history when the newest snapshot started */
    uint64_t history_in_newest; /* bytes of history in the newest snapshot */
    /* Bytes of history in the newest snapshot that exceed the history limit. */
    uint64_t excess_in_newest;
    struct disk_budget_log_growth growth;
    /* Log growth, in bytes, at which a snapshot or flush is due. */
    uint64_t growth_max;
    /* Memory engine only: free disk space plus the size of the log and the newest snapshot. */
    uint64_t disk_bytes;
    struct disk_budget_pending_snapshot pending;
    uint64_t reserve_bytes; /* value last passed to log_store_reserve() */
    /*
     * true if a manual compaction has started since initialization; until then, it is unknown how
     * much disk space compacted history occupies
     */
    bool has_compacted;
    /* total history dropped when the last manual compaction started */
    uint64_t dropped_at_compaction;
    uint64_t used_at_compaction;     /* engine size when the last manual compaction started */
    uint64_t expected_reclaim_bytes; /* bytes that the last manual compaction should free */
    unsigned compaction_retries;     /* remaining retries of the last manual compaction */
    uint64_t net_growth_peak; /* highest net growth of the state since the last manual compaction */
    bool compacting;          /* true while a manual compaction is running */
    /* value of dropped_at_compaction for the last completed manual compaction */
    uint64_t dropped_at_finished_compaction;
    /*
     * peak size of an on-disk engine since the last completed manual compaction, not counting
     * history that has already been compacted
     */
    uint64_t needed_bytes;
};

/*
 * Initializes the budget at startup or after a snapshot was installed. newest is the newest
 * snapshot (index 0 if none exists). Log growth is measured from durable_index, the last entry
 * covered by a snapshot or flush.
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

/* Returns true if the log has grown so far past its limit that writes must stall. */
bool disk_budget_log_is_overdue(const struct disk_budget *budget);

/*
 * Returns true if an on-disk engine still holds so much compacted history that writes must stall.
 */
bool disk_budget_compaction_is_overdue(const struct disk_budget *budget);

/*
 * Returns true if deletes have shrunk the state so far that a new snapshot would free most of the
 * disk space in use.
 */
bool disk_budget_has_shrunk(const struct disk_budget *budget);

/*
 * Returns true if deletes may have made the state much smaller than a snapshot on disk. Such a
 * snapshot is kept, and sent to followers, as long as the log still contains the entries that
 * follow the snapshot.
 */
bool disk_budget_has_stale_snapshot(const struct disk_budget *budget,
                                    const struct snapshot_file *newest);

/*
 * Returns the bytes of history dropped since the last manual compaction. In an on-disk engine, this
 * dead history may still occupy disk space.
 */
uint64_t disk_budget_dead_bytes(const struct disk_budget *budget);

/*
 * Returns true if a manual compaction is worthwhile. If is_full is true, the compaction is
 * worthwhile as soon as any compacted history occupies disk space.
 */
bool disk_budget_compaction_is_due(const struct disk_budget *budget, bool is_full);

/* Records that a manual compaction has started. */
void disk_budget_compaction_started(struct disk_budget *budget);

/*
 * Checks whether the last manual compaction freed less than half of the expected space. If so,
 * counts one retry and returns the number of bytes that the compaction was expected to free.
 * Returns 0 if no retry is due.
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
 * Returns the index up to which the log can be compacted after a snapshot or flush at `index`. Some
 * entries before `index` are kept for slow followers. Both the number and the total size of those
 * entries are limited.
 */
raft_index disk_budget_log_compact_index(const struct disk_budget *budget, raft_index index);

/* Returns the limit on the size of the history: --history-max-bytes, or its default. */
uint64_t disk_budget_history_bytes_max(const struct disk_budget *budget);

/* Returns the limit on the size of the history, lowered if the node is nearly out of space. */
uint64_t disk_budget_history_bytes_available(const struct disk_budget *budget);

#endif
