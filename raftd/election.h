/*
 * Election timing: tracks the current leader, and decides when this node may vote and when it
 * campaigns without waiting for the core's election timeout.
 *
 * A node campaigns early if it is the sole voter, if it was the leader before raftd restarted, if
 * it is the first member of a new cluster, or if its leader is down. It neither campaigns nor votes
 * while a leader lease may depend on it (read_lease.h).
 */
#ifndef METASTORE_RAFTD_ELECTION_H
#define METASTORE_RAFTD_ELECTION_H

#include "raftd/member/admission.h"
#include "raftd/storage/entry_store.h"

struct election {
    /*
     * The owner sets these input fields once and zeroes all other fields. The pointers are
     * borrowed.
     */
    const struct ms_config *config;
    const struct admission *admission;
    const struct raft_basic_status *basic; /* The core's latest status. */

    node_id known_lead;                 /* Current leader, or 0 if none is known. */
    raft_term known_term;               /* Term of the last known leader. */
    struct ms_instant lead_since;       /* Time at which known_lead became known. */
    struct ms_instant leaderless_since; /* Time at which known_lead became 0. */
    struct ms_instant early_from;       /* Start of the period in which the node campaigns early. */
    struct ms_instant early_until;      /* End of the period in which the node campaigns early. */
    /*
     * True if an event or tick has occurred since the last early campaign, so the node may campaign
     * again.
     */
    bool early_due;
    /* Earliest time to vote or campaign. Until then, a leader lease may depend on this node. */
    struct ms_instant can_vote_at;
};

/* What this node may have done before raftd started. */
enum election_history {
    ELECTION_WAS_LEADER,        /* The node was the leader in the current term. */
    ELECTION_NEVER_FOLLOWED,    /* The node has never followed another node. */
    ELECTION_MAY_HAVE_FOLLOWED, /* The node may have given a leader a lease guarantee. */
};

/* Sets the earliest times to vote and to campaign. Call it when the core is created. */
void election_start(struct election *election, enum election_history history,
                    struct ms_instant now);

/*
 * Records the core's leader and term. Returns true if they differ from known_lead and known_term.
 */
bool election_track_leader(struct election *election, struct ms_instant now);

/*
 * Allows one more early campaign. Call it on every tick and new connection, because the peers may
 * have been unreachable during the last attempt.
 */
void election_allow_retry(struct election *election);

/*
 * Handles a peer whose address has no listener. Returns true if that peer is the leader and an
 * early campaign is now scheduled. The caller must then make the core forget the leader.
 */
bool election_peer_down(struct election *election, const struct ms_conf_state *conf, node_id peer,
                        struct ms_instant now);

/*
 * Returns true if the caller must start a campaign now. A true result is recorded as a campaign
 * attempt.
 */
bool election_should_campaign(struct election *election, const struct entry_store *store,
                              struct ms_instant now);

/* Records that this node has promised its leader not to vote for another node before `until`. */
void election_give_guarantee(struct election *election, struct ms_instant until);

/* Returns true if the core may receive this MsgVote, MsgPreVote or MsgTimeoutNow. */
bool election_may_vote(const struct election *election, const struct raft_message *message,
                       struct ms_instant now);

#endif
