#include "raftd/leader/policy.h"

#include "common/node/quorum.h"

#include <assert.h>
#include <string.h>
#include <sys/param.h>

/*
 * Leader priorities split the range of election timeouts into an early and a late half. This needs
 * an election timeout of at least this many ticks.
 */
#define DIVISIBLE_TICKS_MIN 4u

void leader_policy_init(struct leader_policy *policy, uint32_t election_ticks)
{
    *policy = (struct leader_policy){.election_ticks = election_ticks};
}

/* Returns the position of a voter in `records`, or `count` if the member is not a voter. */
static size_t position_of(const struct leader_policy *policy, node_id id)
{
    size_t at = 0;

    while (at < policy->count && policy->records[at].voter.id != id) {
        at++;
    }
    return at;
}

static const struct leader_policy_record *find(const struct leader_policy *policy, node_id id)
{
    const size_t at = position_of(policy, id);

    return at < policy->count ? &policy->records[at] : NULL;
}

static uint64_t stable_ticks(const struct leader_policy *policy)
{
    return (uint64_t)LEADER_POLICY_STABLE_TIMEOUTS * policy->election_ticks;
}

/*
 * Returns how many ticks a voter must stay healthy before it gets leadership again. The first
 * failure has no penalty, so that a single restart is harmless. After that, the penalty doubles
 * with each failure.
 */
static uint64_t penalty_ticks(const struct leader_policy *policy,
                              const struct leader_policy_record *record)
{
    return record->failures > 1 ? stable_ticks(policy) << (record->failures - 1) : 0;
}

bool leader_policy_reaches_fewer(const struct leader_policy *policy, node_id id, node_id other)
{
    const struct leader_policy_record *a = find(policy, id);
    const struct leader_policy_record *b = find(policy, other);

    return a != NULL && b != NULL && a->voter.reach < b->voter.reach;
}

/* ---- observation ---- */

static void update_voters(struct leader_policy *policy, const struct leader_policy_inputs *inputs)
{
    const uint64_t forget_ticks = (uint64_t)LEADER_POLICY_FORGET_TIMEOUTS * policy->election_ticks;
    struct leader_policy_record records[RAFT_MEMBERS_MAX];

    assert(inputs->voter_count <= RAFT_MEMBERS_MAX);
    for (size_t i = 0; i < inputs->voter_count; i++) {
        const struct leader_policy_record *known = find(policy, inputs->voters[i].id);
        struct leader_policy_record *record = &records[i];

        record->voter = inputs->voters[i];
        record->healthy_ticks =
            known != NULL && record->voter.is_healthy ? known->healthy_ticks + 1 : 0;
        record->reach_ticks = known != NULL ? known->reach_ticks + 1 : 1;
        record->failures =
            known != NULL && record->healthy_ticks < forget_ticks ? known->failures : 0;
    }
    policy->count = inputs->voter_count;
    memcpy(policy->records, records, policy->count * sizeof(records[0]));
    for (size_t i = 0; i < policy->count; i++) {
        if (leader_policy_reaches_fewer(policy, records[i].voter.id, inputs->status->basic.lead)) {
            policy->records[i].reach_ticks = 0;
        }
    }
}

/*
 * Counts a leadership failure for voter `id`. Returns `id`, or 0 if that member is no longer a
 * voter.
 */
static node_id count_failure(struct leader_policy *policy, node_id id)
{
    const size_t at = position_of(policy, id);

    if (at == policy->count) {
        return 0;
    }
    policy->records[at].healthy_ticks = 0;
    policy->records[at].failures =
        MIN(policy->records[at].failures + 1, LEADER_POLICY_DOUBLINGS_MAX + 1);
    return id;
}

/*
 * Returns the voter that has just failed, or 0 if none has. The target of a leadership transfer
 * fails if it does not become the leader. A leader fails if a voter with a lower priority replaces
 * it, unless that change was requested.
 */
static node_id find_failure(struct leader_policy *policy, const struct leader_policy_inputs *inputs)
{
    const struct raft_basic_status *basic = &inputs->status->basic;
    const struct leader_policy_record *before = find(policy, policy->leader);
    const struct leader_policy_record *now = find(policy, basic->lead);
    const node_id target = policy->target;

    if (target != 0 && basic->lead_transferee != target) {
        policy->target = 0;
        return basic->lead != target ? target : 0;
    }
    if (before != NULL && now != NULL && now->voter.priority < before->voter.priority &&
        !inputs->is_leader_by_request) {
        return policy->leader;
    }
    return 0;
}

node_id leader_policy_tick(struct leader_policy *policy, const struct leader_policy_inputs *inputs)
{
    const struct raft_basic_status *basic = &inputs->status->basic;
    node_id failed;

    update_voters(policy, inputs);
    policy->is_leader_by_request = inputs->is_leader_by_request;
    if (basic->lead == 0) {
        return 0;
    }
    failed = count_failure(policy, find_failure(policy, inputs));
    if (basic->lead != policy->leader || basic->term != policy->term) {
        policy->leader = basic->lead;
        policy->term = basic->term;
        policy->lead_ticks = 0;
        policy->newer_commit = basic->commit;
    }
    /*
     * Keep older_commit about half an election timeout behind the commit index. A voter counts as
     * caught up once it reaches older_commit. Requiring the newest entry would be too strict,
     * because under constant load a distant voter never has it. The voter receives the remaining
     * entries during the leadership transfer, while writes are paused.
     */
    if (policy->lead_ticks++ % MAX(policy->election_ticks / 3, 1) == 0) {
        policy->older_commit = policy->newer_commit;
        policy->newer_commit = basic->commit;
    }
    return failed;
}

/* ---- transfers ---- */

static bool is_caught_up(const struct leader_policy *policy,
                         const struct raft_progress_status *progress)
{
    return progress->state == RAFT_PROGRESS_REPLICATE && progress->match >= policy->older_commit;
}

static bool has_healthy_voter_above(const struct leader_policy *policy, uint32_t priority)
{
    for (size_t i = 0; i < policy->count; i++) {
        if (policy->records[i].voter.is_healthy && policy->records[i].voter.priority > priority) {
            return true;
        }
    }
    return false;
}

/*
 * Returns true if the voter in `record` has been healthy long enough to take over leadership. `own`
 * is the priority of the current leader.
 */
static bool is_stable(const struct leader_policy *policy, const struct leader_policy_record *record,
                      uint32_t own)
{
    /*
     * A leader with priority 0 hands over at once, unless it has just been elected by request. It
     * may need that time to remove the previous leader.
     */
    const bool is_held = policy->is_leader_by_request && policy->lead_ticks < stable_ticks(policy);
    uint64_t ticks = own > 0 || is_held ? stable_ticks(policy) : 0;

    /*
     * Wait twice as long if a healthy voter has an even higher priority. Leadership can then go
     * directly to that voter once it is stable, instead of moving twice.
     */
    if (has_healthy_voter_above(policy, record->voter.priority)) {
        ticks *= 2;
    }
    return record->voter.is_healthy && policy->lead_ticks >= ticks && record->reach_ticks > ticks &&
           record->healthy_ticks >= MAX(ticks, penalty_ticks(policy, record));
}

node_id leader_policy_choose(const struct leader_policy *policy, const struct raft_status *status)
{
    const struct raft_basic_status *basic = &status->basic;
    const struct leader_policy_record *self = find(policy, basic->id);
    const struct raft_progress_status *best = NULL;
    uint32_t best_priority;

    /*
     * Choose no new leader during a membership change, because the chosen voter could not campaign
     * until it had applied the change.
     */
    if (self == NULL || basic->state != RAFT_STATE_LEADER || !basic->term_committed ||
        basic->lead_transferee != 0 || basic->pending_conf_index > basic->applied ||
        status->conf.voters_outgoing.count > 0) {
        return 0;
    }
    best_priority = self->voter.priority;
    for (size_t i = 0; i < status->progress_count; i++) {
        const struct raft_progress_status *progress = &status->progress[i];
        const struct leader_policy_record *record = find(policy, progress->id);

        if (record == NULL || progress->is_learner || !is_caught_up(policy, progress) ||
            !is_stable(policy, record, self->voter.priority)) {
            continue;
        }
        if (record->voter.priority > best_priority ||
            (best != NULL && record->voter.priority == best_priority &&
             progress->match > best->match)) {
            best = progress;
            best_priority = record->voter.priority;
        }
    }
    return best != NULL ? best->id : 0;
}

void leader_policy_transfer_started(struct leader_policy *policy, node_id target)
{
    policy->target = target;
}

uint64_t leader_policy_backoff_ticks(const struct leader_policy *policy, node_id id)
{
    const struct leader_policy_record *record = find(policy, id);
    const uint64_t ticks = record != NULL ? penalty_ticks(policy, record) : 0;

    return ticks > 0 && id != policy->leader ? ticks - MIN(ticks, record->healthy_ticks) : 0;
}

static bool reaches_quorum(const struct leader_policy *policy,
                           const struct leader_policy_record *record, bool with_leader)
{
    /* voter_reach includes the leader, but not the voter itself. */
    return record->voter.voter_reach + (with_leader ? 1 : 0) >= ms_quorum(policy->count);
}

struct leader_policy_voter leader_policy_voter_of(const struct leader_policy *policy, node_id id)
{
    const struct leader_policy_record *record = find(policy, id);

    return record != NULL ? record->voter : (struct leader_policy_voter){.id = 0};
}

bool leader_policy_can_relieve(const struct leader_policy *policy, node_id id,
                               bool leader_can_store)
{
    const struct leader_policy_record *record = find(policy, id);

    return record != NULL && id != policy->leader &&
           (!leader_policy_reaches_fewer(policy, id, policy->leader) ||
            reaches_quorum(policy, record, leader_can_store));
}

uint32_t leader_policy_rank(const struct leader_policy *policy,
                            const struct raft_progress_status *progress)
{
    const struct leader_policy_record *record = find(policy, progress->id);
    uint32_t preference;

    if (record == NULL || !is_caught_up(policy, progress)) {
        return 0;
    }
    preference = record->voter.priority > 0 ? 1 : 0;
    if (record->voter.is_healthy && leader_policy_backoff_ticks(policy, progress->id) == 0) {
        preference += record->voter.priority;
    }
    /* Each criterion has one byte, and the most important one comes first. */
    return (uint32_t)record->voter.is_healthy << 24 |
           (uint32_t)reaches_quorum(policy, record, false) << 16 | record->voter.reach << 8 |
           preference;
}

/* ---- elections ---- */

struct raft_campaign_window leader_policy_campaign_window(const struct leader_policy *policy,
                                                          const struct raft_basic_status *basic)
{
    const struct leader_policy_record *self = find(policy, basic->id);
    const uint32_t ticks = policy->election_ticks;
    struct raft_campaign_window window = {.delay_ticks = 0, .spread_ticks = ticks};
    bool has_higher = false;
    bool has_lower = false;

    for (size_t i = 0; self != NULL && i < policy->count; i++) {
        const struct leader_policy_voter *other = &policy->records[i].voter;

        if (self->voter.priority == 0 && other->priority > 0) {
            /*
             * A voter with priority 0 campaigns last. It waits for the other voters, which campaign
             * within two election timeouts.
             */
            window.delay_ticks = ticks + ticks / 2;
            return window;
        }
        /*
         * Ignore the current leader's priority. This node campaigns only if the leader has failed,
         * so the leader will not compete in that election.
         */
        if (other->id != policy->leader && other->priority > 0) {
            has_higher |= other->priority > self->voter.priority;
            has_lower |= other->priority < self->voter.priority;
        }
    }
    /*
     * Split the usual range of random election timeouts in two. Followers with the highest priority
     * use the first half, and other followers use the second half. No timeout exceeds the usual
     * range, so priorities do not slow down a failover. Candidates use the whole range, which makes
     * another split vote less likely.
     */
    if (basic->state != RAFT_STATE_FOLLOWER || ticks < DIVISIBLE_TICKS_MIN) {
        return window;
    }
    if (has_higher) {
        window = (struct raft_campaign_window){.delay_ticks = ticks / 2, .spread_ticks = ticks / 2};
    } else if (has_lower) {
        /*
         * Campaign at least one tick after the minimum election timeout. The other voters ignore
         * vote requests until that timeout has passed for them too.
         */
        window = (struct raft_campaign_window){.delay_ticks = 1, .spread_ticks = ticks / 2 - 1};
    }
    return window;
}
