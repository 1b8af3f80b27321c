/*
 * Replication progress: tracks how far a member's log is known to match the leader's, and limits
 * how much may be sent to that member (Raft thesis 10.2.1).
 */
#ifndef METASTORE_RAFTD_CORE_PROGRESS_H
#define METASTORE_RAFTD_CORE_PROGRESS_H

#include "raftd/core/log_format.h"
#include "raftd/core/quorum.h"
#include "raftd/core/raft.h"

#define PROGRESS_TEXT_MAX 192 /* Buffer size, in bytes, needed by progress_text(). */

/* A MsgApp that has been sent but not acknowledged. */
struct inflight {
    raft_index index; /* Log index of the last entry in the MsgApp. */
    uint64_t bytes;   /* Payload size of the message. */
};

/*
 * The inflight window: unacknowledged MsgApps, oldest first, in a ring buffer that grows on demand.
 */
struct inflights {
    struct inflight *ring; /* NULL while capacity is 0 */
    size_t capacity;
    size_t start;
    size_t count;
    uint64_t bytes;
    size_t max_count;
    /*
     * Limit on the total payload bytes in flight, or 0 for no limit. One message is allowed to push
     * the total over the limit.
     */
    uint64_t max_bytes;
};

/*
 * Ensures that the window can track `extra` more messages. The capacity never exceeds max_count.
 * Returns MS_ENOMEM if allocation fails.
 */
int inflights_reserve(const struct raft_alloc *alloc, struct inflights *inflights, size_t extra);

/* Frees the ring buffer. */
void inflights_fini(const struct raft_alloc *alloc, struct inflights *inflights);

/* Returns true if the window has reached its message limit or its byte limit. */
bool inflights_full(const struct inflights *inflights);
/* Removes the messages whose last entry is at or before `index`. */
void inflights_free_to(struct inflights *inflights, raft_index index);

/*
 * The leader's view of one member. Invariants: match < next, and in the snapshot state next ==
 * pending_snapshot + 1.
 */
struct progress {
    node_id id;
    raft_index match; /* Highest index at which the member's log is known to match. */
    raft_index next;  /* Next index to send. Earlier entries are matched or in flight. */
    /* Highest commit index sent to the member. The member might not have received it. */
    raft_index sent_commit;
    raft_index pending_snapshot; /* In the snapshot state, the index of the snapshot being sent. */
    enum raft_progress_state state;
    bool recent_active; /* True if the member has responded since the last quorum check. */
    bool flow_paused;   /* True if MsgApps are paused until the member responds again. */
    bool is_probe_sent; /* In the probe state, true once the entries at `next` have been sent. */
    bool is_learner;
    bool fetch_wait; /* True while waiting for storage to load the member's next entries. */
    enum quorum_vote vote;
    /*
     * Number of the latest heartbeat round that the member has acknowledged in this term. The
     * leader uses these rounds to confirm ReadIndex requests.
     */
    uint64_t read_acked;
    /*
     * Session number of the member, which changes when the member is removed and added again, and
     * when it reports a corrupt log. The leader ignores responses with an old session number,
     * because the member might have lost its log since it sent those responses. The number is 0 for
     * a member that has been in the configuration since the term began.
     */
    uint64_t session;
    uint64_t repair_id; /* The last repair that the member has named in this term; see repair.c. */
    /* Size limit for a MsgApp to this member, set by raft_limit_inflight(); 0 if there is none. */
    uint64_t max_message_bytes;
    struct inflights inflights;
};

/*
 * Enters the probe state, in which the leader searches for the last entry that the follower's log
 * shares with its own. The search starts after the highest index that is known to match, or after
 * the snapshot that was just delivered.
 */
void progress_become_probe(struct progress *progress);

/* Enters the replicate state, in which entries after the matched index are pipelined. */
void progress_become_replicate(struct progress *progress);

/* Enters the snapshot state. Replication pauses while the snapshot at `index` is being sent. */
void progress_become_snapshot(struct progress *progress, raft_index index);
/*
 * Resets the progress to the probe state with the given match and next indexes. Keeps the member's
 * id and learner flag.
 */
void progress_reset(struct progress *progress, raft_index match, raft_index next);

/*
 * Records that a MsgApp was sent. The message holds `count` entries, starting at index
 * progress->next, with a total payload size of `bytes`. Must not be called in the snapshot state.
 */
void progress_sent(struct progress *progress, size_t count, uint64_t bytes);
/*
 * Returns true if sending `commit` could advance the member's commit index. A member can commit
 * only entries that it has received. So `commit` must be above the last commit index sent
 * (progress->sent_commit), and entries above that index must have been sent too.
 */
bool progress_can_bump_commit(const struct progress *progress, raft_index commit);
/* Records that the member acknowledged `index`. Returns false if the acknowledgment is stale. */
bool progress_update(struct progress *progress, raft_index index);
/*
 * Moves progress->next back after the member rejected a MsgApp at index `rejected`. Returns false
 * if the rejection is stale.
 */
bool progress_decrease(struct progress *progress, raft_index rejected, raft_index hint);

/* Returns true if replication to the member is paused, so that no MsgApp can be sent right now. */
bool progress_paused(const struct progress *progress);

/* Appends a description such as "StateProbe match=0 next=1 paused inactive" to `text`. */
void progress_text(struct text *text, const struct progress *progress);

#endif
