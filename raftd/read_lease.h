/*
 * lease: until when this node may answer reads alone because nobody else can be elected.
 *
 * The leader asks a quorum, again and again, whether it still leads. A member that confirms has
 * heard from it after the question was asked, and says for how long from then on it votes for no
 * other (thesis 6.4.1): for its own election timeout less a tick, or not at all without lease
 * reads. The lease is a tenth shorter than the shortest such promise, so their clocks may run a
 * tenth faster than ours: far more than NTP ever slews a clock. It begins when the question is
 * asked, so the time that messages take only makes it safer. That members keep their promise
 * depends on three things elsewhere: a member that was restarted with the same options keeps it
 * without remembering it (node_tick.c), so does one that forgets its leader (node_peers.c), and a
 * leader that orders an election has no lease for the rest of the term.
 *
 * A lease is given up at once when leadership is about to be given away, for then the promise of
 * the others does not hold.
 */
#ifndef METASTORE_RAFTD_READ_LEASE_H
#define METASTORE_RAFTD_READ_LEASE_H

#include <stdbool.h>
#include <stdint.h>

#include "common/types.h"
#include "raftd/core/raft.h"

/* Questions that may be under way at a time; answers to older ones are ignored. */
#define READ_LEASE_REQUESTS_MAX 16u

struct read_lease_request {
    struct ms_instant sent_at;
    uint64_t guarantee_ms; /* the shortest that a voter has made since */
};

struct read_lease {
    uint64_t requester_id;     /* names the questions */
    uint64_t guarantee_ms; /* what this node can promise a leader */
    uint64_t last_seq;
    uint64_t revoked_seq; /* answers up to this one count no more */
    struct read_lease_request requests[READ_LEASE_REQUESTS_MAX];
    struct ms_instant end; /* 0: no lease */
    raft_term term;
    bool transfer_started; /* another node was ordered to campaign in this term: it may do so any time */
};

/* origin is unique among all that ask for read indexes. */
void read_lease_init(struct read_lease *lease, uint64_t requester_id, uint64_t tick_ms, uint64_t election_ticks);

/* Asks once, if that may lead to a lease. MS_ENOMEM. */
int read_lease_renew(struct read_lease *lease, struct raft *raft, const struct raft_basic_status *basic,
              struct ms_instant now);

/*
 * Takes the promise in a voter's answer to a heartbeat. The core does not tell whose answers made
 * a quorum, so each limits all open questions.
 */
void read_lease_limit_guarantee(struct read_lease *lease, uint64_t guarantee_ms);

/* Takes an answer of the core; false: it answers another question. */
bool read_lease_handle_read_state(struct read_lease *lease, const struct raft_read_state *state);

/* What the core does now; to be called before any of its messages goes out. */
void read_lease_update(struct read_lease *lease, const struct raft_basic_status *basic);

/* Gives it up; later questions may bring it back. */
void read_lease_revoke(struct read_lease *lease);

#endif
