/*
 * The policy of --leader-priority: which voter should lead, and when the leader hands over to it.
 *
 * A leader transfers leadership to a voter with a higher priority once that voter has been healthy
 * for a stability period and has caught up. The period doubles for a voter that keeps losing
 * leadership or failing to take it over. Every member counts these failures, whatever its role, so
 * the count survives the leader changes that the failures cause.
 *
 * A leader serves only the members that it reaches, so reach counts for more than priority.
 *
 * The policy affects only the timing of campaigns and the targets of transfers, so it cannot
 * violate Raft's safety. It performs no I/O and measures time in ticks. The simulation in tests/sim
 * runs it unchanged.
 */
#ifndef METASTORE_RAFTD_LEADER_POLICY_H
#define METASTORE_RAFTD_LEADER_POLICY_H

#include "raftd/core/raft.h"

/*
 * The stability period: how many election timeouts a voter must stay healthy before the leader
 * transfers leadership to it.
 */
#define LEADER_POLICY_STABLE_TIMEOUTS 5u
/* Number of times that the stability period can double. */
#define LEADER_POLICY_DOUBLINGS_MAX 6u
/* Election timeouts of uninterrupted health after which a voter's failures are forgotten. */
#define LEADER_POLICY_FORGET_TIMEOUTS 600u

/* What the caller knows about a voter, which may be the local member. */
struct leader_policy_voter {
    node_id id;
    uint32_t priority;
    bool is_healthy; /* True if the voter is reachable and could serve as the leader. */
    bool can_apply;  /* The same, except that it may be short of space. */
    uint32_t reach;  /* Other members, including learners, that it reaches in both directions. */
    uint32_t voter_reach; /* The voters among them. */
};

struct leader_policy_inputs {
    const struct raft_status *status;
    const struct leader_policy_voter *voters;
    size_t voter_count;
    /*
     * True if an operator requested the last leader change, or the removal of the last leader. Such
     * a change does not count as a failure of the previous leader, and lasts for a stability
     * period.
     */
    bool is_leader_by_request;
};

struct leader_policy_record {
    struct leader_policy_voter voter;
    uint64_t healthy_ticks; /* Ticks since the voter was last unhealthy or failed. */
    uint64_t reach_ticks;   /* Ticks for which it has reached as many members as the leader. */
    uint32_t failures;
};

struct leader_policy {
    uint32_t election_ticks;
    node_id leader;            /* The last known leader, or 0. */
    raft_term term;            /* The term of that leader. */
    uint64_t lead_ticks;       /* Ticks since this member learned of `leader`. */
    node_id target;            /* The target of this member's unfinished transfer, or 0. */
    bool is_leader_by_request; /* From the inputs of the last tick. */
    /*
     * The commit index is sampled three times per election timeout, and these are the last two
     * values. A voter counts as caught up if it has stored the log up to older_commit.
     */
    raft_index older_commit;
    raft_index newer_commit;
    size_t count;
    struct leader_policy_record records[RAFT_MEMBERS_MAX];
};

/* Initializes the policy without any voters. */
void leader_policy_init(struct leader_policy *policy, uint32_t election_ticks);

/*
 * Records the state of the cluster. Call this function on every tick, in every role. If a voter has
 * just lost leadership or failed to take it over, and this counts as a failure, returns that
 * voter's id. Otherwise returns 0.
 */
node_id leader_policy_tick(struct leader_policy *policy, const struct leader_policy_inputs *inputs);

/* Returns the voter to which this member should now transfer leadership, or 0 if there is none. */
node_id leader_policy_choose(const struct leader_policy *policy, const struct raft_status *status);

/* Records that a transfer has started to the voter that leader_policy_choose() returned. */
void leader_policy_transfer_started(struct leader_policy *policy, node_id target);

/*
 * Returns how suitable a voter is as the next leader. A higher rank is better. Healthy voters that
 * have caught up rank highest, in order of reach and then of priority. A voter in backoff after
 * repeated failures loses the benefit of its priority, but still ranks above voters with priority
 * 0.
 */
uint32_t leader_policy_rank(const struct leader_policy *policy,
                            const struct raft_progress_status *progress);

/* Returns what was known about voter `id` at the last tick, or all zeros. */
struct leader_policy_voter leader_policy_voter_of(const struct leader_policy *policy, node_id id);

/* Returns true if voter `id` reaches fewer members than voter `other`. */
bool leader_policy_reaches_fewer(const struct leader_policy *policy, node_id id, node_id other);

/*
 * Returns true if voter `id` should take over from an impaired leader: it reaches as many members,
 * or at least a quorum. The leader is part of that quorum only if it can still store entries.
 */
bool leader_policy_can_relieve(const struct leader_policy *policy, node_id id,
                               bool leader_can_store);

/* Returns the argument for raft_set_campaign_window() that suits this member's priority. */
struct raft_campaign_window leader_policy_campaign_window(const struct leader_policy *policy,
                                                          const struct raft_basic_status *basic);

/*
 * Returns how many more ticks a voter must stay healthy to end its backoff. The backoff keeps
 * leadership away from a voter that has failed repeatedly. Returns 0 if the voter has no backoff.
 */
uint64_t leader_policy_backoff_ticks(const struct leader_policy *policy, node_id id);

#endif
