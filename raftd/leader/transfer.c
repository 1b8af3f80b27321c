/*
 * Chooses the member that should become leader (the transferee), and repeats the request to
 * campaign until the leadership transfer finishes or times out.
 */
#include "raftd/leader/transfer.h"

#include "common/base/clock.h"
#include "common/base/log.h"
#include "common/status/member_names.h"

/*
 * Number of times that the leader asks the same member to take over leadership before it tries
 * another member.
 */
#define TRANSFEREE_ATTEMPTS_MAX 2u

/* Election timeouts between optional transfers, so that leadership does not rotate constantly. */
#define OPTIONAL_PAUSE_TIMEOUTS 10u

/* Election timeouts for which no leader hands over to a voter whose links were blocked. */
#define BLOCKED_PAUSE_TIMEOUTS 30u

bool leader_transfer_was_blocked(const struct leader_transfer *transfer, struct ms_instant now)
{
    return transfer->blocked_at.ns != 0 &&
           ms_clock_elapsed_ms(transfer->blocked_at, now) <
               BLOCKED_PAUSE_TIMEOUTS * transfer->config->election_timeout_ms;
}

bool leader_transfer_has_diverged(const struct leader_transfer *transfer, node_id id)
{
    for (size_t i = 0; i < transfer->diverged_count; i++) {
        if (transfer->diverged[i] == id) {
            return true;
        }
    }
    return false;
}

static bool is_better(const struct leader_transfer *transfer,
                      const struct raft_progress_status *member,
                      const struct raft_progress_status *best)
{
    const uint32_t rank = leader_policy_rank(transfer->policy, member);
    const uint32_t best_rank = leader_policy_rank(transfer->policy, best);

    if (rank != best_rank) {
        return rank > best_rank;
    }
    return member->match != best->match ? member->match > best->match
                                        : member->recent_active && !best->recent_active;
}

/* Returns true if the leader stays when the transfer fails, because it can still serve in part. */
static bool is_optional(const struct leader_transfer *transfer)
{
    return transfer->reason == LEADER_TRANSFER_DISK_FULL ||
           transfer->reason == LEADER_TRANSFER_DISK_FAILED;
}

/* What the cluster can still do under a leader, from best to worst. */
enum impairment {
    IMPAIRMENT_NONE,
    IMPAIRMENT_NO_GROWTH, /* Deletes work, and leases expire. */
    IMPAIRMENT_NO_APPLY,  /* The followers serve their clients, but no lease expires. */
    IMPAIRMENT_NO_LOG,    /* Nothing is written. */
};

static enum impairment impairment_of(uint64_t log_level, bool can_apply)
{
    if (log_level == MS_LOG_SPACE_FULL) {
        return IMPAIRMENT_NO_LOG;
    }
    if (!can_apply) {
        return IMPAIRMENT_NO_APPLY;
    }
    return log_level == MS_LOG_SPACE_OK ? IMPAIRMENT_NONE : IMPAIRMENT_NO_GROWTH;
}

/*
 * Returns true if voter `id` could do more than this leader, whose disk is full or failing. All
 * members use the same order, so the next leader does not hand leadership back.
 */
static bool can_do_more(const struct leader_transfer *transfer, node_id id)
{
    const struct leader_policy_voter voter = leader_policy_voter_of(transfer->policy, id);
    const uint64_t log_level = transfer->disk->log->space_level;
    const enum impairment own = impairment_of(log_level, !transfer->cannot_apply);
    const enum impairment other =
        impairment_of(disk_pressure_peer_level(transfer->disk, id), voter.can_apply);

    return (own == IMPAIRMENT_NONE ? voter.is_healthy : other < own) &&
           leader_policy_can_relieve(transfer->policy, id, log_level == MS_LOG_SPACE_OK);
}

/*
 * Returns the best connected voter, or 0 if there is none. The voter given in last_choice is
 * returned only if no other voter qualifies and reaches as many members.
 */
static node_id find_transferee(const struct leader_transfer *transfer,
                               const struct raft_status *status, node_id last_choice)
{
    const struct raft_progress_status *best = NULL;

    for (size_t i = 0; i < status->progress_count; i++) {
        const struct raft_progress_status *member = &status->progress[i];

        if (member->id == transfer->config->id || member->is_learner ||
            leader_transfer_has_diverged(transfer, member->id) ||
            !peers_network_is_connected(transfer->network, member->id) ||
            leader_policy_reaches_fewer(transfer->policy, member->id, last_choice)) {
            continue;
        }
        if (is_optional(transfer) && !can_do_more(transfer, member->id)) {
            continue;
        }
        if (best == NULL || best->id == last_choice ||
            (member->id != last_choice && is_better(transfer, member, best))) {
            best = member;
        }
    }
    return best != NULL ? best->id : 0;
}

static const char *reason_text(enum leader_transfer_reason reason)
{
    switch (reason) {
    case LEADER_TRANSFER_NONE:
        break;
    case LEADER_TRANSFER_SHUTTING_DOWN:
        return "this node is shutting down";
    case LEADER_TRANSFER_REMOVED:
        return "this node is no longer a voter";
    case LEADER_TRANSFER_DISK_STALLED:
        return "a log write has been pending for an election timeout";
    case LEADER_TRANSFER_DISK_FULL:
        return "this node is out of disk space";
    case LEADER_TRANSFER_DISK_FAILED:
        return "this node cannot read its snapshots";
    case LEADER_TRANSFER_DIVERGED:
        return "the state of this node has diverged";
    case LEADER_TRANSFER_BLOCKED:
        return "entries do not pass the links between this node and a quorum";
    }
    return "none";
}

static void begin_transfer(struct leader_transfer *transfer, enum leader_transfer_reason reason,
                           struct ms_instant now)
{
    if (transfer->reason != LEADER_TRANSFER_NONE) {
        return;
    }
    transfer->reason = reason;
    transfer->since = now;
    transfer->transferee = 0;
    transfer->attempts = 0;
}

static void end_transfer(struct leader_transfer *transfer)
{
    transfer->reason = LEADER_TRANSFER_NONE;
    transfer->transferee = 0;
}

bool leader_transfer_is_possible(const struct leader_transfer *transfer)
{
    return transfer->basic->state == RAFT_STATE_LEADER && !transfer->basic->sole_voter;
}

bool leader_transfer_is_harmful(const struct leader_transfer *transfer, bool can_store)
{
    const struct leader_policy *policy = transfer->policy;

    for (size_t i = 0; i < policy->count; i++) {
        const struct leader_policy_voter *voter = &policy->records[i].voter;

        /* A voter without a report might reach a quorum, which a dead disk must not hold up. */
        if (leader_policy_can_relieve(policy, voter->id, can_store) ||
            (!can_store && voter->reach == 0)) {
            return false;
        }
    }
    return leader_transfer_is_possible(transfer);
}

/* Asks the best available transferee to campaign. */
static void request_transfer(struct leader_transfer *transfer, struct raft *raft,
                             struct ms_instant now)
{
    const bool exhausted = transfer->attempts >= TRANSFEREE_ATTEMPTS_MAX;
    struct raft_status status;
    node_id to;
    int rc;

    raft_status(raft, &status);
    to = find_transferee(transfer, &status, exhausted ? transfer->transferee : 0);
    if (to == 0) {
        return;
    }
    if (to == status.basic.lead_transferee) {
        rc = raft_repeat_transfer(raft);
    } else {
        rc = raft_transfer_leader(raft, to);
    }
    if (rc != MS_OK) {
        return; /* The transfer request failed. The next tick tries again. */
    }
    transfer->attempts = to == transfer->transferee && !exhausted ? transfer->attempts + 1 : 1;
    transfer->transferee = to;
    transfer->requested_at = now;
    ms_log(transfer->reason == LEADER_TRANSFER_DISK_STALLED ? MS_LOG_WARN : MS_LOG_INFO,
           "transferring leadership", MS_F_MEMBER("to", to), MS_F_U64("term", status.basic.term),
           MS_F_STR("reason", reason_text(transfer->reason)));
}

static void advance_transfer(struct leader_transfer *transfer, struct raft *raft,
                             struct ms_instant now)
{
    const uint64_t timeout_ms = transfer->config->election_timeout_ms / 2;
    /*
     * Time that the transferee is given to become leader before the transfer request is repeated.
     */
    const uint64_t retry_ms = transfer->config->heartbeat_interval_ms / 2;

    if (!leader_transfer_is_possible(transfer)) {
        return;
    }
    if (transfer->is_making_way || ms_clock_elapsed_ms(transfer->since, now) >= timeout_ms) {
        if (is_optional(transfer) && !transfer->is_making_way) {
            end_transfer(transfer);
            return;
        }
        ms_log(MS_LOG_WARN, "stepping down as leader", MS_F_U64("term", transfer->basic->term),
               MS_F_STR("reason", reason_text(transfer->reason)));
        raft_step_down(raft);
    } else if (transfer->transferee == 0 ||
               ms_clock_elapsed_ms(transfer->requested_at, now) >= retry_ms) {
        request_transfer(transfer, raft, now);
    }
}

bool leader_transfer_before_removal(struct leader_transfer *transfer, struct raft *raft,
                                    struct ms_instant now)
{
    if (transfer->removal_term == transfer->basic->term) {
        /*
         * Try only one transfer per term. A leader that is being removed waits for its transfer to
         * end, so repeated attempts would delay the removal forever if no member can take over.
         */
        return transfer->basic->lead_transferee != 0;
    }
    transfer->removal_term = transfer->basic->term;
    begin_transfer(transfer, LEADER_TRANSFER_REMOVED, now);
    advance_transfer(transfer, raft, now);
    return transfer->transferee != 0;
}

void leader_transfer_begin_shutdown(struct leader_transfer *transfer, struct raft *raft,
                                    struct ms_instant now)
{
    end_transfer(transfer);
    begin_transfer(transfer, LEADER_TRANSFER_SHUTTING_DOWN, now);
    advance_transfer(transfer, raft, now);
}

static bool has_just_tried(const struct leader_transfer *transfer, struct ms_instant now)
{
    const uint64_t pause_ms = OPTIONAL_PAUSE_TIMEOUTS * transfer->config->election_timeout_ms;

    return !is_optional(transfer) && transfer->tried_at.ns != 0 &&
           ms_clock_elapsed_ms(transfer->tried_at, now) < pause_ms;
}

bool leader_transfer_stays_full(const struct leader_transfer *transfer, struct ms_instant now)
{
    return transfer->disk->log->space_level && has_just_tried(transfer, now);
}

void leader_transfer_tick(struct leader_transfer *transfer, struct raft *raft, bool disk_stalled,
                          struct ms_instant now)
{
    const bool leads = transfer->basic->state == RAFT_STATE_LEADER;
    const bool is_full = transfer->disk->log->space_level || transfer->cannot_apply;

    transfer->is_making_way = transfer->is_making_way && transfer->basic->lead == 0;
    if (leads && !transfer->basic->is_voter) {
        begin_transfer(transfer, LEADER_TRANSFER_REMOVED, now);
    } else if (leads && disk_stalled) {
        begin_transfer(transfer, LEADER_TRANSFER_DISK_STALLED, now);
    } else if (leads && blockage_should_make_way(transfer->blockage, now)) {
        begin_transfer(transfer, LEADER_TRANSFER_BLOCKED, now);
        transfer->blocked_at = now;
        transfer->is_making_way = true;
    } else if (leads && transfer->is_quarantined && !leader_transfer_is_harmful(transfer, true)) {
        /*
         * Give up leadership, because this node's key-value state has diverged. The node is still
         * allowed to campaign: if it is the only reachable voter with the complete log, no other
         * node can win an election.
         */
        begin_transfer(transfer, LEADER_TRANSFER_DIVERGED, now);
    } else if (leads && (is_full || transfer->cannot_read_snapshots) &&
               !has_just_tried(transfer, now)) {
        if (!is_optional(transfer)) {
            transfer->tried_at = now;
        }
        begin_transfer(transfer, is_full ? LEADER_TRANSFER_DISK_FULL : LEADER_TRANSFER_DISK_FAILED,
                       now);
    } else if (transfer->reason != LEADER_TRANSFER_SHUTTING_DOWN) {
        end_transfer(transfer);
    }
    if (transfer->reason != LEADER_TRANSFER_NONE) {
        advance_transfer(transfer, raft, now);
    } else if (transfer->basic->lead_transferee != 0) {
        /*
         * This transfer was started elsewhere, by an administrator or because another voter has a
         * higher leader priority. Keep its target, and resend MsgTimeoutNow to it. If memory is
         * exhausted, the next tick tries again.
         */
        (void)raft_repeat_transfer(raft);
    }
}
