/*
 * The disk policy of the memory engine, whose state is durable only in snapshots.
 *
 * Each snapshot rewrites the whole state, so the limits on the log are proportional to the size of
 * the state. Space for the next snapshot is always reserved, because the log can be compacted only
 * after a snapshot has been written.
 *
 * This module performs no I/O and reads no clock.
 */
#ifndef METASTORE_STORAGED_SPACE_SNAPSHOT_POLICY_H
#define METASTORE_STORAGED_SPACE_SNAPSHOT_POLICY_H

#include "storaged/space/policy.h"

/* A snapshot is due when the log has grown by this multiple of the size of the last snapshot. */
#define SNAPSHOT_POLICY_LOG_FACTOR 2
/*
 * Extra disk space reserved for the next snapshot. It is needed because the state can still grow
 * after disk space has become low: the node still applies the proposals that are already in flight,
 * and a follower still applies the entries from the leader.
 */
#define SNAPSHOT_POLICY_IN_FLIGHT_BYTES (UINT64_C(16) << 20)

/* The sizes at the moment when a snapshot was started. */
struct snapshot_policy_start {
    uint64_t applied_bytes;
    uint64_t net_growth;    /* see space_net_growth() */
    uint64_t kept_bytes;    /* net growth of the keys and their history since startup */
    uint64_t history_bytes; /* bytes of MVCC history in the snapshot */
    uint64_t excess_bytes;  /* bytes by which that history exceeds the history limit */
};

/* A snapshot from its start until it is complete and the previous snapshot has been deleted. */
struct snapshot_policy_pending {
    struct snapshot_file file; /* file.index is 0 if no snapshot is in progress */
    struct snapshot_policy_start start;
    uint64_t bytes;       /* upper bound on the snapshot's size */
    uint64_t freed_bytes; /* net disk space freed once the snapshot is complete */
    uint64_t log_bytes;   /* growth of the log between the previous snapshot and this one */
};

struct snapshot_policy {
    struct snapshot_file newest; /* index is 0 if no snapshot exists */
    /* The sizes at initialization take the place of those of a snapshot that was found on disk. */
    struct snapshot_policy_start newest_start;
    bool newest_content_known;   /* true if this process wrote the newest snapshot */
    bool newest_is_much_smaller; /* than its predecessor */
    struct snapshot_policy_pending pending;
    /* the free disk space, plus what the log and the newest snapshot already use */
    uint64_t disk_bytes;
    uint64_t removed_bytes; /* the input's dropped_bytes when physical compaction last finished */
};

enum snapshot_policy_action {
    SNAPSHOT_POLICY_WAIT,
    SNAPSHOT_POLICY_COMPACT_LOG, /* up to the newest snapshot */
    SNAPSHOT_POLICY_WRITE,
};

/* Initializes the policy at startup or after a snapshot was installed. */
void snapshot_policy_init(struct snapshot_policy *policy, const struct space_input *input);

/* Returns what is due. Call this only while no snapshot is being written. */
enum snapshot_policy_action snapshot_policy_decide(const struct snapshot_policy *policy,
                                                   const struct space_input *input);

/* Notes the progress of physical compaction. Call it before snapshot_policy_limits(). */
void snapshot_policy_update(struct snapshot_policy *policy, const struct space_input *input);

/*
 * Returns true if writes must be paused: the log has grown far past its limit, or the engine is
 * full of history that is already compacted. A snapshot in progress delays its removal.
 */
bool snapshot_policy_needs_write_stall(const struct snapshot_policy *policy,
                                       const struct space_input *input);

/* Returns the current limits. */
struct space_limits snapshot_policy_limits(const struct snapshot_policy *policy,
                                           const struct space_input *input);

/* Returns the log growth at which a snapshot is due, given the free disk space. */
uint64_t snapshot_policy_log_growth_max(const struct snapshot_policy *policy, uint64_t free_bytes);

/*
 * Returns the size of the entries that were applied since the last snapshot was started. The log
 * has grown by at least this amount.
 */
uint64_t snapshot_policy_log_growth_min(const struct snapshot_policy *policy,
                                        const struct space_input *input);

/*
 * Returns the disk space that the log must leave free for snapshots. written_bytes is the space
 * that the pending snapshot, if any, already uses.
 */
uint64_t snapshot_policy_reserve_bytes(const struct snapshot_policy *policy,
                                       const struct space_input *input, uint64_t written_bytes);

/* Records the free disk space and the size of the log. Call this while no snapshot is pending. */
void snapshot_policy_disk_measured(struct snapshot_policy *policy, uint64_t free_bytes,
                                   uint64_t log_bytes);

/*
 * Records that a snapshot of the applied state has started. `term` is the term of the last applied
 * entry, and covered_log_bytes is the size of the log up to that entry.
 */
void snapshot_policy_started(struct snapshot_policy *policy, const struct space_input *input,
                             raft_term term, uint64_t covered_log_bytes);

/* Records that the pending snapshot was written successfully. */
void snapshot_policy_written(struct snapshot_policy *policy, const struct snapshot_file *file);

/* Records that the pending snapshot has failed, or that its predecessor has been deleted. */
void snapshot_policy_finished(struct snapshot_policy *policy);

#endif
