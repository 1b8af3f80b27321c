/*
 * Commit coalescer: briefly delays the leader's commit index updates, which are MsgApps without
 * entries.
 *
 * The leader sends an update to every follower whenever an entry commits. If a MsgApp with new
 * entries follows during the delay, it carries the commit index and replaces the update. That saves
 * one message, one response and two wakeups per follower.
 *
 * An update waits until another message is sent to that follower, or for at most delay_ms. The
 * delay matters only to the follower whose client is waiting for the committed entry. Losing an
 * update is harmless, because heartbeats repeat the commit index.
 *
 * An update that waits in vain costs a wakeup, and delays the follower's watches. The next
 * COMMIT_COALESCER_BACKOFF updates are then sent at once.
 *
 * A follower need not acknowledge an update, because that tells the leader nothing new.
 *
 * This module reads no clock and performs no I/O. Use it only from the node's thread.
 */
#ifndef METASTORE_RAFTD_PEER_COMMIT_COALESCER_H
#define METASTORE_RAFTD_PEER_COMMIT_COALESCER_H

#include <stddef.h>
#include <stdint.h>

#include "common/base/clock.h"
#include "common/status/status_page.h"
#include "raftd/core/raft.h"

/*
 * All followers share this count. With four of them, one of a lone writer's commits in 256 is then
 * late, which leaves the 99th percentile of its events alone.
 */
#define COMMIT_COALESCER_BACKOFF 1024u

/* The delayed commit index update for one follower. */
struct commit_slot {
    node_id peer; /* The follower's id, or 0 if the slot is unused. */
    /*
     * While this is nonzero, commit index updates go to the follower without delay. It is reset to
     * 0 once a commit index of at least this value has been sent.
     */
    raft_index urgent_index;
    /* The delayed commit index update. message.to is RAFT_NONE if there is none. */
    struct raft_message message;
    struct ms_instant due; /* Time at which the delayed commit index update must be sent. */
};

struct commit_coalescer {
    /* The allocator that owns the memory of the delayed messages. Borrowed. */
    const struct raft_alloc *alloc;
    /* Maximum delay of a commit index update. If 0, updates are never delayed. */
    uint64_t delay_ms;
    unsigned backoff; /* The number of updates that are still to be sent at once. */
    /* A follower's last acknowledgment, and its commit index at that time. */
    struct commit_ack {
        raft_term term;
        raft_index index;
        raft_index commit;
    } ack;
    size_t held;
    size_t used; /* Number of slots at the start of the array that have ever been used. */
    struct commit_slot slots[MS_STATUS_MEMBERS_MAX];
};

/*
 * Initializes a coalescer that delays updates by at most delay_ms. `alloc` must outlive the
 * coalescer.
 */
void commit_coalescer_init(struct commit_coalescer *coalescer, const struct raft_alloc *alloc,
                           uint64_t delay_ms);
/* Drops all delayed commit index updates. */
void commit_coalescer_fini(struct commit_coalescer *coalescer);

/*
 * Makes commit index updates go to the peer without delay. The usual delay resumes once the peer
 * has been sent a commit index of at least `index`.
 */
void commit_coalescer_expedite(struct commit_coalescer *coalescer, node_id peer, raft_index index);

/*
 * Decides whether to delay an outgoing message. Call this function for every message to a peer.
 *
 * Returns true if the coalescer has taken the message. commit_coalescer_next() returns it later,
 * unless a newer message supersedes it.
 *
 * Returns false if the caller must send the message now. In that case, *before can hold a
 * previously delayed update, which the caller then owns and must send first. before->to is
 * RAFT_NONE if there is no such update.
 */
bool commit_coalescer_hold(struct commit_coalescer *coalescer, struct raft_message *message,
                           struct ms_instant now, struct raft_message *before);

/*
 * Moves the next commit index update that is due into *out, which the caller then owns. If `all` is
 * true, every delayed update counts as due. Returns false if no update is due.
 */
bool commit_coalescer_next(struct commit_coalescer *coalescer, struct ms_instant now, bool all,
                           struct raft_message *out);

/*
 * Returns the number of milliseconds until the next delayed commit index update is due, or -1 if
 * there is none.
 */
int commit_coalescer_wait_ms(const struct commit_coalescer *coalescer, struct ms_instant now);

/*
 * Returns true if a follower can drop `message`: it repeats the last acknowledgment, in response to
 * a message that has advanced the follower's commit index to `commit`. A leader that has missed the
 * acknowledgment asks again after the next heartbeat, and then gets it.
 */
bool commit_coalescer_drops_ack(struct commit_coalescer *coalescer,
                                const struct raft_message *message, raft_index commit);

/* Makes the follower send its next acknowledgment, because the last one may have been lost. */
void commit_coalescer_forget_ack(struct commit_coalescer *coalescer);

#endif
