/*
 * What the disk policies of the two engines have in common: their input, their limits and the
 * formulas that both use.
 *
 * A policy divides disk space between the Raft log, the state and the MVCC history. The memory
 * engine's policy is in snapshot_policy.h, and that of an on-disk engine is in flush_policy.h. The
 * policies perform no I/O and read no clock. storaged/space/disk_budget.h measures their input, and
 * the reclaimer acts on their decisions.
 */
#ifndef METASTORE_STORAGED_SPACE_POLICY_H
#define METASTORE_STORAGED_SPACE_POLICY_H

#include <stdint.h>

#include "common/base/clock.h"
#include "common/base/types.h"
#include "common/config/config.h"
#include "storaged/engine/engine.h"
#include "storaged/snapshot/files.h"

/*
 * A snapshot or flush is normally not due before the Raft log has grown by SPACE_LOG_BYTES. Small
 * writes are padded on disk, so they would otherwise cause frequent snapshots.
 *
 * On a nearly full disk, the threshold drops to half of the available space, but never below
 * SPACE_LOG_BYTES_MIN.
 */
#define SPACE_LOG_BYTES     (UINT64_C(32) << 20)
#define SPACE_LOG_BYTES_MIN (UINT64_C(16) << 20)
/*
 * Amount of log kept for slow followers: 1/SPACE_CATCH_UP_SHARE of the state size, or
 * SPACE_CATCH_UP_BYTES if that is larger.
 */
#define SPACE_CATCH_UP_SHARE 4
#define SPACE_CATCH_UP_BYTES (UINT64_C(16) << 20)
/*
 * A byte of history takes up to this many bytes of disk space, in snapshots and the log, or in
 * RocksDB's files before they are rewritten.
 */
#define SPACE_HISTORY_SHARE 4
/*
 * After large deletes, storaged reclaims disk space by writing a snapshot (memory engine) or by
 * starting a manual compaction (RocksDB). It does so when disk usage exceeds SPACE_SHRUNK_FACTOR
 * times the remaining state plus SPACE_SHRUNK_BYTES.
 */
#define SPACE_SHRUNK_FACTOR 3
#define SPACE_SHRUNK_BYTES  (UINT64_C(64) << 20)
/*
 * A snapshot, flush or manual RocksDB compaction is overdue when disk usage reaches this multiple
 * of the threshold at which it became due. Writes are then paused (a write stall).
 */
#define SPACE_OVERDUE_FACTOR 2

/* Growth of the Raft log since the last flush, or since the last snapshot was started. */
struct space_log_growth {
    raft_index since;
    uint64_t bytes;     /* as of the last measurement */
    uint64_t bytes_max; /* growth at which a snapshot or flush is due */
};

/* What the reclaimer has done so far. */
struct space_progress {
    struct snapshot_file newest; /* newest snapshot; index is 0 if none exists */
    /* total bytes applied when the newest snapshot was started */
    uint64_t bytes_at_newest;
    raft_index requested_compact_index; /* highest index requested for log compaction */
    /* the on-disk engine's last flushed index, as most recently reported to the log thread */
    raft_index recorded_flush_index;
    struct ms_instant flush_requested_at;
    bool log_full;
    /*
     * true if a new snapshot is needed because entries are missing between the newest snapshot and
     * the start of the Raft log, as happens after a corrupt snapshot is discarded
     */
    bool snapshot_missing;
};

/* The input of both policies. */
struct space_input {
    const struct ms_config *config; /* borrowed */
    struct engine_stats engine;
    struct space_log_growth log;
    struct space_progress progress;
    raft_index applied;
    uint64_t compact_revision;
    uint64_t history_bytes;       /* current size of the MVCC history */
    uint64_t history_limit_bytes; /* its limit, as storaged/space/retention.h last decided it */
    /* The following sizes are totals since startup. */
    uint64_t applied_bytes; /* of the applied entries */
    uint64_t stored_bytes;  /* of the versions written */
    uint64_t dropped_bytes; /* of the compacted history */
};

/* The limits that a policy sets. */
struct space_limits {
    uint64_t history_bytes;  /* amount of MVCC history that fits on the disk */
    uint64_t catch_up_bytes; /* amount of log to keep for slow followers */
    /* true if log compaction must also remove the entries that followers may still need */
    bool compacts_fully;
    uint64_t dead_bytes; /* part of the engine's size that is history and already compacted */
};

/* Returns a - b, or 0 if b is greater than a. */
static inline uint64_t space_sub(uint64_t a, uint64_t b)
{
    return a > b ? a - b : 0;
}

/*
 * Returns the net growth of the state since startup, modulo 2^64. That is the bytes applied minus
 * the bytes removed by history compaction.
 */
static inline uint64_t space_net_growth(const struct space_input *input)
{
    return input->applied_bytes - input->dropped_bytes;
}

/* Returns true if the log has grown enough that a snapshot or flush is due. */
static inline bool space_log_is_long(const struct space_input *input)
{
    return input->log.bytes >= input->log.bytes_max;
}

/*
 * Returns true if an entry has been applied since the last snapshot or flush. Without such an
 * entry, a long log must not pause writes, because the pause could deadlock. Only a log compaction
 * ends the pause. That compaction needs a newly committed entry, and committing an entry can
 * require the paused writes.
 */
static inline bool space_log_is_compactable(const struct space_input *input)
{
    return input->applied > input->log.since;
}

/*
 * Returns true if the engine has physically removed all history below the compact revision. A new
 * snapshot is delayed until then, so that it does not contain compacted history. Starting the
 * snapshot earlier would also pause the removal until the snapshot was written.
 */
static inline bool space_physical_compaction_done(const struct space_input *input)
{
    return input->engine.compacted_to >= input->compact_revision;
}

/*
 * Returns true if a snapshot of snapshot_bytes is much larger than a state of state_bytes. Such a
 * snapshot should be replaced, because followers would otherwise still receive the oversized file.
 */
bool space_snapshot_is_stale(uint64_t snapshot_bytes, uint64_t state_bytes);

/*
 * Returns the log growth at which a snapshot or flush is due. It is wanted_bytes, adjusted to the
 * bounds above and to the disk space that the log can use.
 */
uint64_t space_log_growth_max(uint64_t wanted_bytes, uint64_t available_bytes);

/* Returns how much log to keep for slow followers of a state of state_bytes. */
uint64_t space_catch_up_bytes(const struct space_input *input, uint64_t state_bytes);

#endif
