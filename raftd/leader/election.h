/*
 * Election timing: tracks the current leader, and decides when this node is allowed to vote and
 * when it campaigns early, meaning before the core's election timeout.
 *
 * A node campaigns early if it is the sole voter, if it was the leader before raftd restarted, if
 * it is the first member of a new cluster, or if its leader is down.
 *
 * With lease reads, a follower promises the leader not to vote for another node for some time
 * (read_lease.h). During that time, the follower does not campaign either.
 */
#ifndef METASTORE_RAFTD_LEADER_ELECTION_H
#define METASTORE_RAFTD_LEADER_ELECTION_H

#include "raftd/member/admission.h"
#include "raftd/storage/entry_store.h"

struct election {
    /*
     * The next three pointers are borrowed, and the Raft node sets them once. All other fields
     * start out as zero.
     */
    const struct ms_config *config;
    const struct admission *admission;
    const struct raft_basic_status *basic; /* The core's latest status. */

    node_id known_lead;           /* Current leader, or 0 if none is known. */
    raft_term known_term;         /* Term of the last known leader. */
    struct ms_instant lead_since; /* Time at which this node learned of the current leader. */
    /* Time at which the current period without a known leader began. */
    struct ms_instant leaderless_since;
    /*
     * Earliest time for an early campaign, which is a campaign that does not wait for the election
     * timeout.
     */
    struct ms_instant early_from;
    /* End of the period in which the node campaigns without waiting for the election timeout. */
    struct ms_instant early_until;
    /*
     * Limits how often the node campaigns early, that is, before its election timeout. An early
     * campaign requires this flag and clears it. The next tick or new peer connection sets it
     * again.
     */
    bool early_due;
    raft_term deferred_term; /* Last term in which a vote has postponed the early campaign. */
    /*
     * Earliest time at which this node is allowed to vote or campaign. A leader's lease may rely on
     * this node's promise not to vote before then.
     */
    struct ms_instant can_vote_at;
    struct ms_instant asks_until; /* See election_ask_peers_first(). */
};

/* What is known about the Raft role that this node had before the current raftd process started. */
enum election_history {
    ELECTION_WAS_LEADER,     /* The node was the leader in the current term. */
    ELECTION_NEVER_FOLLOWED, /* The node has never followed another node. */
    /*
     * The node may have been a follower. If so, it may have promised its leader not to vote for
     * another node for some time, and the leader's lease relies on that promise.
     */
    ELECTION_MAY_HAVE_FOLLOWED,
};

/*
 * Sets the earliest times at which this node can vote and campaign. Call this function when the
 * Raft core is created.
 */
void election_start(struct election *election, enum election_history history,
                    struct ms_instant now);

/*
 * Keeps a node that has just started from voting and campaigning until it has tried all its peers,
 * but at most for an election timeout. One of them may have replaced this cluster meanwhile.
 */
void election_ask_peers_first(struct election *election, struct ms_instant now);

/*
 * Records the Raft core's current leader and term. Returns true if the leader or the term has
 * changed since it was last recorded.
 */
bool election_track_leader(struct election *election, struct ms_instant now);

/*
 * Lets this node try once more to campaign early, without waiting for the election timeout. Call
 * this function on every tick and for every new peer connection, because the peers might have been
 * unreachable during the last attempt.
 */
void election_allow_retry(struct election *election);

/*
 * Handles a peer that is down, meaning that nothing is listening at its address. Returns true if
 * that peer is the leader and this node has scheduled a campaign before the election timeout. The
 * caller must then call raft_forget_leader(), so that the Raft core no longer has a known leader.
 */
bool election_peer_down(struct election *election, const struct ms_conf_state *conf, node_id peer,
                        struct ms_instant now);

/*
 * Postpones an early campaign if this node has just voted for another candidate. `is_writing` is
 * true while a write to the Raft log, which may be that vote, is not yet durable. Call this before
 * election_should_campaign().
 */
void election_defer_to_candidate(struct election *election, bool is_writing, struct ms_instant now);

/*
 * Returns true if the caller must start a campaign now. A true result is recorded as a campaign
 * attempt.
 */
bool election_should_campaign(struct election *election, const struct entry_store *store,
                              struct ms_instant now);

/*
 * Records a promise to the leader: this node will not vote for another node before the time
 * `until`.
 */
void election_give_guarantee(struct election *election, struct ms_instant until);

/*
 * Returns true if the caller is allowed to pass this MsgVote, MsgPreVote or MsgTimeoutNow to the
 * Raft core. `is_writing` is true while a write to the Raft log is not yet durable.
 */
bool election_may_vote(const struct election *election, const struct raft_message *message,
                       bool is_writing, struct ms_instant now);

#endif
