/*
 * The disk policy of an on-disk engine (RocksDB), whose state is durable after each flush.
 *
 * Unlike a snapshot, a flush writes only the recent changes, so flushes need not become less
 * frequent as the state grows. Compacted history keeps its disk space until RocksDB rewrites the
 * files, so the policy also schedules manual compactions.
 *
 * This module performs no I/O and reads no clock.
 */
#ifndef METASTORE_STORAGED_SPACE_FLUSH_POLICY_H
#define METASTORE_STORAGED_SPACE_FLUSH_POLICY_H

#include "storaged/space/policy.h"

/* Minimum intervals between flushes. The shorter one applies when log compaction is urgent. */
#define FLUSH_POLICY_INTERVAL_MS        2000
#define FLUSH_POLICY_URGENT_INTERVAL_MS 100
/*
 * When free space is low, a manual compaction starts early if it can reclaim more than
 * 1/FLUSH_POLICY_COMPACTION_SHARE of the engine's size. On a full disk, any amount is worth
 * reclaiming.
 */
#define FLUSH_POLICY_COMPACTION_SHARE 16
/*
 * A manual compaction is due when compacted MVCC history still occupies at least this many bytes on
 * disk, and at least half of the engine's size.
 */
#define FLUSH_POLICY_WASTE_BYTES (UINT64_C(48) << 20)
/*
 * How often, and at which interval, a manual compaction is retried if the disk is still full
 * afterward. RocksDB does not report whether a compaction failed, so a disk that stays full is
 * treated as a possible failure.
 */
#define FLUSH_POLICY_RETRIES  3
#define FLUSH_POLICY_RETRY_MS 5000

struct flush_policy {
    /* estimate of the disk space that the engine needs for its live data */
    uint64_t needed_bytes;
    /* highest value of space_net_growth() since the last manual compaction */
    uint64_t net_growth_peak;
    /*
     * True once this process has started a manual compaction. Before that, the files may hold an
     * unknown amount of reclaimable data, so a full store is always worth compacting.
     */
    bool has_compacted;
    bool compacting; /* true while a manual compaction is running */
    /* total bytes of history removed before the last manual compaction started */
    uint64_t dropped_at_compaction;
    /* value of dropped_at_compaction for the last manual compaction that finished */
    uint64_t dropped_at_finished_compaction;
    uint64_t used_at_compaction;     /* engine size when the last manual compaction started */
    uint64_t expected_reclaim_bytes; /* bytes that the last manual compaction should free */
    unsigned retries;                /* remaining retries of the last manual compaction */
    struct ms_instant retry_at;
};

struct flush_decision {
    bool compacts_log; /* up to the last flushed entry */
    bool flushes;
};

/* Initializes the policy at startup or after a snapshot was installed. */
void flush_policy_init(struct flush_policy *policy, const struct space_input *input);

/* Updates the estimates. Call this after each applied batch of entries. */
void flush_policy_update(struct flush_policy *policy, const struct space_input *input);

/* Returns whether a log compaction and a flush are due. */
struct flush_decision flush_policy_decide(const struct space_input *input, struct ms_instant now);

/* Returns true if writes must be paused, because a flush or a manual compaction is overdue. */
bool flush_policy_needs_write_stall(const struct flush_policy *policy,
                                    const struct space_input *input);

/* Returns the current limits. */
struct space_limits flush_policy_limits(const struct flush_policy *policy,
                                        const struct space_input *input);

/* Returns the disk space that the log must leave free for the engine. */
uint64_t flush_policy_reserve_bytes(const struct space_input *input);

/*
 * Returns the bytes that history compaction has removed since the last manual compaction. They
 * might still occupy disk space.
 */
uint64_t flush_policy_dead_bytes(const struct flush_policy *policy,
                                 const struct space_input *input);

/* Returns true if a manual compaction would now free enough disk space to be worth running. */
bool flush_policy_compaction_is_due(const struct flush_policy *policy,
                                    const struct space_input *input);

/* Records that a manual compaction has started. */
void flush_policy_compaction_started(struct flush_policy *policy, const struct space_input *input,
                                     struct ms_instant now);

/*
 * Returns the number of bytes that a retry of the last manual compaction is expected to free, or 0
 * if no retry is due. A retry is due if the disk is full and the compaction freed less than half of
 * the expected bytes. Each nonzero result counts toward the retry limit.
 */
uint64_t flush_policy_take_retry(struct flush_policy *policy, const struct space_input *input,
                                 struct ms_instant now);

#endif
