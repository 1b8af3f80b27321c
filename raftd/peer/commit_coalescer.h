/*
 * commit_notes: a leader's messages that bring nothing but a higher commit index, held for a
 * moment.
 *
 * Such a message is due to every follower as soon as an entry is committed. But nobody waits for it
 * there, unless its own clients proposed the entry: a client of the leader has its
 * answer. If the next entries follow within that moment, their message says the same, and one
 * message, its answer and two wake-ups per follower are spared. So a note waits until something
 * else goes to that follower, or until its patience is over. Losing one is harmless (Raft: any
 * message may be lost); heartbeats repeat the commit index.
 *
 * Pure: no clock, no I/O. Belongs to the node's thread.
 */
#ifndef METASTORE_RAFTD_PEER_COMMIT_COALESCER_H
#define METASTORE_RAFTD_PEER_COMMIT_COALESCER_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/clock.h"
#include "common/ipc/status_page.h"
#include "raftd/core/raft.h"

/* A follower, as long as something about it is to be remembered. */
struct commit_slot {
    node_id peer;                /* 0: the slot is free */
    raft_index urgent_index;           /* it must know of the commit up to here; 0: of nothing special */
    struct raft_message message; /* to == RAFT_NONE: none is held */
    struct ms_instant due;       /* of the message */
};

struct commit_coalescer {
    const struct raft_alloc *alloc; /* borrowed; what messages hold came from it */
    uint64_t delay_ms;           /* 0: nothing is ever held */
    size_t held;
    size_t used; /* slots behind were never taken */
    struct commit_slot slots[MS_STATUS_MEMBERS_MAX];
};

void commit_coalescer_init(struct commit_coalescer *coalescer, const struct raft_alloc *alloc,
                       uint64_t delay_ms);
/* Drops what is held. */
void commit_coalescer_fini(struct commit_coalescer *coalescer);

/* The peer must know soon of the commit of entries up to index: notes about them go at once. */
void commit_coalescer_expedite(struct commit_coalescer *coalescer, node_id peer, raft_index index);

/*
 * To be asked about each message to another member before it is sent. True: it is a note, and was
 * taken; it comes out of commit_notes_next later, or never if something else tells its content.
 * False: send it now, after *before, a note that was held for that member and is not contained in
 * it (to == RAFT_NONE: there is none), which the caller then owns.
 */
bool commit_coalescer_hold(struct commit_coalescer *coalescer, struct raft_message *message,
                       struct ms_instant now, struct raft_message *before);

/* Takes a note whose time has come, or any (all). False: there is none. The caller owns *out. */
bool commit_coalescer_next(struct commit_coalescer *coalescer, struct ms_instant now, bool all,
                       struct raft_message *out);

/* Milliseconds until the next one's time has come; -1: none is held. */
int commit_coalescer_wait_ms(const struct commit_coalescer *coalescer, struct ms_instant now);

#endif
