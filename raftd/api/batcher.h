/*
 * Decides how long the leader collects proposals before it appends them.
 *
 * A round of replication costs the same wakeups and syncs for one entry as for several. The leader
 * therefore waits for as many proposals as it has just seen in progress at once. A lone writer is
 * that number by itself, and never waits. A few writers that each wait for their response fall
 * into step, and then wait only for each other. Requests that arrive independently wait for a time
 * that is proportional to a round, so a fast machine keeps its low latency.
 *
 * This module reads no clock and performs no I/O.
 */
#ifndef METASTORE_RAFTD_API_BATCHER_H
#define METASTORE_RAFTD_API_BATCHER_H

#include <stddef.h>
#include <stdint.h>

#include "common/base/types.h"

/* A batch of this many proposals or bytes gains too little from more. */
#define BATCHER_COUNT_MAX 8u
#define BATCHER_BYTES_MAX (64u * 1024u)

/* Zero it, and set delay_ms_max. */
struct batcher {
    uint64_t delay_ms_max; /* The longest wait of a proposal. 0 turns waiting off. */
    size_t wanted;         /* The most proposals in progress at once, since the last batch. */
    struct ms_instant due; /* The end of the current wait, or 0 if there is none. */
    struct ms_instant submitted_at;
    raft_index timed_index; /* The end of the batch whose round is being timed, or 0. */
    struct ms_instant timed_at;
    uint64_t round_ns; /* A moving average of the time that a batch takes to commit. */
};

/* What the leader knows when proposals are pending. */
struct batcher_facts {
    size_t count;
    size_t bytes;
    size_t uncommitted; /* The number of entries in the log that are not committed yet. */
};

/* Returns true if the pending proposals should wait for more. */
bool batcher_holds(struct batcher *batcher, struct batcher_facts facts, struct ms_instant now);

/* Records that `count` proposals were appended, and that the log now ends at last_index. */
void batcher_submitted(struct batcher *batcher, size_t count, raft_index last_index,
                       struct ms_instant now);

/* Records the leader's commit index. Call this function before batcher_holds(). */
void batcher_committed(struct batcher *batcher, raft_index commit, struct ms_instant now);

/* Forgets all observations. Call this function while the node is not a settled leader. */
void batcher_reset(struct batcher *batcher);

/* Returns the milliseconds until the current wait ends, rounded up, or -1 if there is none. */
int batcher_wait_ms(const struct batcher *batcher, struct ms_instant now);

#endif
