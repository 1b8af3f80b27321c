/*
 * Leader lease: the period in which the leader can serve linearizable reads without contacting a
 * quorum, because no other node can be elected.
 *
 * The leader renews the lease by sending ReadIndex requests. In its heartbeat response, each voter
 * guarantees not to vote for another node for some time (Raft thesis 6.4.1). The guarantee lasts
 * for the voter's election timeout minus one tick, or is zero if the voter does not use lease
 * reads.
 *
 * The lease is 10% shorter than the shortest guarantee. It is thus safe even if a voter's clock
 * runs 10% fast, which is far more than NTP ever causes. The lease starts when the request is sent,
 * so network delay only adds to the margin.
 *
 * A voter honors its guarantee even if it forgets its leader or restarts with the same options
 * (election.c). Only a leadership transfer lets it vote early. The leader therefore revokes its
 * lease as soon as a transfer starts. After sending MsgTimeoutNow, it has no lease for the rest of
 * the term.
 */
#ifndef METASTORE_RAFTD_LEADER_READ_LEASE_H
#define METASTORE_RAFTD_LEADER_READ_LEASE_H

#include <stdint.h>

#include "common/base/types.h"
#include "raftd/core/raft.h"

/*
 * Maximum number of outstanding requests to renew the leader lease. Responses to older requests are
 * ignored.
 */
#define READ_LEASE_REQUESTS_MAX 16u

struct read_lease_request {
    struct ms_instant sent_at;
    /*
     * Shortest lease guarantee received from any voter since this renewal request was sent. A lease
     * guarantee is the time for which a voter will not vote for another node.
     */
    uint64_t guarantee_ms;
};

struct read_lease {
    /*
     * Id that distinguishes the ReadIndex requests that renew the lease from other ReadIndex
     * requests.
     */
    uint64_t requester_id;
    /*
     * How long this node promises a leader not to vote for another node. The leader's lease relies
     * on this promise.
     */
    uint64_t guarantee_ms;
    uint64_t last_seq;
    /*
     * Value of last_seq when the lease was last revoked. Responses to renewal requests up to this
     * sequence number are ignored.
     */
    uint64_t revoked_seq;
    struct read_lease_request requests[READ_LEASE_REQUESTS_MAX];
    struct ms_instant end; /* Expiry time of the lease, or 0 if there is no lease. */
    raft_term term;
    /*
     * True if a leadership transfer started in this term. The transferee could then start an
     * election at any time.
     */
    bool transfer_started;
};

/*
 * Initializes the lease as expired. requester_id must be unique among all senders of ReadIndex
 * requests.
 */
void read_lease_init(struct read_lease *lease, uint64_t requester_id, uint64_t tick_ms,
                     uint64_t election_ticks);

/*
 * Sends one ReadIndex request to renew the lease. Does nothing if this node cannot hold a lease
 * now. Returns MS_OK or MS_ENOMEM.
 */
int read_lease_renew(struct read_lease *lease, struct raft *raft,
                     const struct raft_basic_status *basic, struct ms_instant now);

/*
 * Records that a voter has promised not to vote for another node for guarantee_ms. The Raft core
 * does not report which voters confirm a lease renewal. Each pending renewal must therefore assume
 * the shortest promise that any voter has made.
 */
void read_lease_limit_guarantee(struct read_lease *lease, uint64_t guarantee_ms);

/*
 * Extends the lease with a ReadIndex result from the core. Returns false if the result belongs to
 * another requester.
 */
bool read_lease_handle_read_state(struct read_lease *lease, const struct raft_read_state *state);

/*
 * Revokes the leader lease if the term changed, a leadership transfer began, or this node is not
 * the leader. Call this function before sending any message from the Raft core.
 */
void read_lease_update(struct read_lease *lease, const struct raft_basic_status *basic);

/* Revokes the lease. A later renewal can establish a new lease. */
void read_lease_revoke(struct read_lease *lease);

#endif
