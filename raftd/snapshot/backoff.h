/*
 * Exponential backoff between failed snapshot transfers to a member.
 *
 * The Raft core resends a snapshot as soon as it learns that a transfer failed, so the caller
 * delays the retry by reporting the failure late. This module computes that delay. It is zero for
 * the first failure, and then doubles with each failure, up to a maximum.
 */
#ifndef METASTORE_RAFTD_SNAPSHOT_BACKOFF_H
#define METASTORE_RAFTD_SNAPSHOT_BACKOFF_H

#include <stdint.h>

#include "common/base/clock.h"
#include "common/base/types.h"
#include "raftd/core/raft.h"

/*
 * The retry delay starts at SNAPSHOT_BACKOFF_MS_MIN after the second consecutive failure, and grows
 * up to SNAPSHOT_BACKOFF_MS_MAX.
 */
#define SNAPSHOT_BACKOFF_MS_MIN 200u
#define SNAPSHOT_BACKOFF_MS_MAX 5000u

/* Backoff state of one member with recent failures. The fields are private to this module. */
struct snapshot_failures {
    node_id peer; /* 0 if the slot is unused. */
    uint32_t consecutive;
    uint64_t start_offset; /* File offset at which the last failed transfer started. */
    /*
     * True if the last failure has not been reported to the core yet. `due` is the time to report
     * it.
     */
    bool waiting;
    struct ms_instant due;
    struct ms_instant last;
    bool logged;
    struct ms_instant logged_at;
};

struct snapshot_backoff {
    struct snapshot_failures slots[RAFT_MEMBERS_MAX];
};

/* How the caller should handle a failed transfer. */
struct snapshot_backoff_decision {
    /*
     * Delay before the failure is reported to the Raft core. If the delay is 0, the caller reports
     * the failure now. Otherwise the caller reports it when snapshot_backoff_due() returns the
     * member's id.
     */
    uint64_t pause_ms;
    uint32_t consecutive; /* Number of consecutive failures. */
    bool log; /* True if the failure should be logged. Logging is rate limited per member. */
};

/*
 * Records a failed transfer and returns how to handle it. start_offset is the file offset at which
 * the transfer started, or 0 if it never started. The backoff is reset if start_offset has grown
 * since the previous attempt, because that shows progress.
 */
struct snapshot_backoff_decision snapshot_backoff_failed(struct snapshot_backoff *backoff,
                                                         node_id peer, uint64_t start_offset,
                                                         struct ms_instant now);

/*
 * Records that a new transfer to the member has started. If the failure of the previous transfer
 * has not been reported to the Raft core yet, that report is canceled.
 */
void snapshot_backoff_started(struct snapshot_backoff *backoff, node_id peer);
/* Records a successful transfer, which resets the member's backoff. */
void snapshot_backoff_succeeded(struct snapshot_backoff *backoff, node_id peer);

/*
 * Returns a member whose delayed failure must now be reported to the core, or 0 if there is none.
 * Each failure is returned once.
 */
node_id snapshot_backoff_due(struct snapshot_backoff *backoff, struct ms_instant now);

#endif
