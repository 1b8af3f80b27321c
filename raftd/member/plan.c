#include "raftd/member/plan.h"

#include <sys/param.h>

#include "common/node/quorum.h"

/* Runs the next statement for each member of a set, as a set of one. */
#define FOR_EACH_MEMBER(member, set)                                                          \
    for (member_set member##_rest = (set), (member) = first_of(member##_rest); (member) != 0; \
         (member) = first_of(member##_rest &= ~(member)))

static member_set first_of(member_set set)
{
    return set & -set;
}

static size_t size_of(member_set set)
{
    return (size_t)__builtin_popcountll(set);
}

static struct member_step take(enum member_step_kind kind, member_set members)
{
    return (struct member_step){.kind = kind, .member = first_of(members)};
}

static struct member_step wait_for(enum ms_wait reason, member_set members)
{
    return (struct member_step){.reason = reason, .member = first_of(members)};
}

/* Prefers any step to a wait, and otherwise the more urgent reason. A tie goes to `a`. */
static struct member_step prefer(struct member_step a, struct member_step b)
{
    return a.kind == MEMBER_STEP_WAIT && (b.kind != MEMBER_STEP_WAIT || b.reason > a.reason) ? b
                                                                                             : a;
}

/* ---- the quorum ---- */

member_set member_plan_leaders(const struct member_facts *facts, member_set voters,
                               member_set usable)
{
    member_set leaders = 0;

    FOR_EACH_MEMBER(leader, voters & usable) {
        size_t votes = 0;

        FOR_EACH_MEMBER(voter, voters & usable & ~facts->cut_off[member_position(leader)]) {
            votes += (facts->cut_off[member_position(voter)] & leader) == 0;
        }
        leaders |= votes >= ms_quorum(size_of(voters)) ? leader : 0;
    }
    return leaders;
}

/* Returns true if `usable` form a quorum after the change, or had none and lose nobody by it. */
static bool keeps(const struct member_facts *facts, member_set voters, member_set leaving,
                  member_set usable)
{
    return member_plan_leaders(facts, voters, usable & ~leaving) != 0 ||
           (member_plan_leaders(facts, facts->voters, usable) == 0 &&
            (facts->voters & usable & (leaving | ~voters)) == 0);
}

bool member_plan_keeps_quorum(const struct member_facts *facts, member_set voters,
                              member_set leaving)
{
    return member_plan_leaders(facts, voters, facts->present & ~leaving) != 0 &&
           keeps(facts, voters, leaving, facts->working | facts->recovering) &&
           keeps(facts, voters, leaving, facts->working);
}

enum member_proof member_plan_proof(const struct member_facts *facts, member_set voters,
                                    member_set leaving)
{
    const member_set lost = facts->voters & (leaving | ~voters);
    const member_set settled = facts->working & facts->settled & ~leaving;

    /* A change that neither takes a useful voter away nor adds one cannot cost the quorum. */
    if (((lost & (facts->working | facts->recovering)) == 0 && (voters & ~facts->voters) == 0) ||
        member_plan_leaders(facts, facts->voters, facts->working) == 0) {
        return MEMBER_PROOF_GIVEN;
    }
    if (member_plan_leaders(facts, voters, settled) == 0) {
        return MEMBER_PROOF_UNSETTLED;
    }
    return member_plan_leaders(facts, voters, settled & facts->proven) != 0 ? MEMBER_PROOF_GIVEN
                                                                            : MEMBER_PROOF_UNTESTED;
}

/* Returns `step` once it has its proof, and until then what leads to the proof. */
static struct member_step once_proven(enum member_proof proof, struct member_step step,
                                      enum ms_wait unsettled)
{
    return proof == MEMBER_PROOF_GIVEN      ? step
           : proof == MEMBER_PROOF_UNTESTED ? take(MEMBER_STEP_TEST, 0)
                                            : wait_for(unsettled, step.member);
}

member_set member_plan_best(const struct member_facts *facts, member_set candidates)
{
    member_set best = first_of(candidates);

    FOR_EACH_MEMBER(member, candidates) {
        if (facts->rank[member_position(member)] > facts->rank[member_position(best)]) {
            best = member;
        }
    }
    return best;
}

/* Removes one of `members`. Absent ones go first, which keeps the most failure tolerance. */
static struct member_step remove_one(const struct member_facts *facts, member_set members)
{
    const member_set order[] = {~facts->present, ~facts->working, ~facts->self, facts->self};

    for (size_t i = 0; i < sizeof(order) / sizeof(order[0]); i++) {
        FOR_EACH_MEMBER(member, members & order[i]) {
            if (member_plan_keeps_quorum(facts, facts->voters & ~member, 0)) {
                return once_proven(member_plan_proof(facts, facts->voters & ~member, 0),
                                   take(MEMBER_STEP_REMOVE, member), MS_WAIT_SETTLING);
            }
        }
    }
    return wait_for(members != 0 ? MS_WAIT_NEEDED : MS_WAIT_NONE, members);
}

/* ---- learners and successors ---- */

enum ms_wait member_plan_check_learner(const struct member_facts *facts, member_set learner)
{
    if ((learner & facts->present) == 0) {
        return MS_WAIT_ABSENT;
    }
    if ((learner & (facts->working | facts->recovering)) == 0) {
        return MS_WAIT_UNFIT;
    }
    return (learner & facts->working & facts->caught_up) != 0 ? MS_WAIT_NONE : MS_WAIT_CATCHING_UP;
}

/* Returns the members that a member of `successors` replaces. */
static member_set replaced_by(const struct member_facts *facts, member_set successors)
{
    member_set replaced = 0;

    for (size_t i = 0; i < facts->count; i++) {
        replaced |= (facts->successor[i] & successors) != 0 ? member_at(i) : 0;
    }
    return replaced;
}

static struct member_step retire(const struct member_facts *facts)
{
    const member_set fit = facts->working & facts->steady & ~facts->stopping & ~facts->displaced;

    return remove_one(facts, facts->displaced | replaced_by(facts, fit & facts->voters) |
                                 (replaced_by(facts, fit & facts->caught_up) & ~facts->voters));
}

static struct member_step promote(const struct member_facts *facts)
{
    struct member_step step = {0};

    FOR_EACH_MEMBER(learner, facts->joining & ~facts->stopping & ~facts->displaced &
                                 ~replaced_by(facts, UINT64_MAX)) {
        enum ms_wait reason = member_plan_check_learner(facts, learner);

        /* A disk that is too small shows only once the state has been loaded. */
        if (reason == MS_WAIT_NONE &&
            ((replaced_by(facts, learner & ~facts->steady) != 0) ||
             !member_plan_keeps_quorum(facts, facts->voters | learner, 0))) {
            reason = MS_WAIT_CATCHING_UP;
        }
        step = prefer(step, reason == MS_WAIT_NONE ? take(MEMBER_STEP_PROMOTE, learner)
                                                   : wait_for(reason, learner));
    }
    return step;
}

/* ---- the list ---- */

static struct member_step resize(const struct member_facts *facts,
                                 const struct member_declaration *declared)
{
    const member_set kept = facts->voters & declared->listed;
    const member_set surplus = (facts->voters | facts->joining) & ~declared->listed;
    const member_set down = (facts->voters & facts->steady & ~facts->present) | facts->gone;
    const member_set leaving = declared->is_request ? surplus : surplus & (facts->stopping | down);
    /* Stopping voters cannot wait for long, and the others might never regain a quorum. */
    const bool is_urgent =
        !declared->is_request &&
        member_plan_leaders(facts, facts->voters, facts->present & ~facts->stopping) == 0;
    const member_set awaited = declared->listed & facts->joining &
                               (is_urgent ? facts->working | facts->recovering : UINT64_MAX);

    if (!declared->is_request && (surplus == 0 || !facts->is_established)) {
        return wait_for(MS_WAIT_NONE, 0);
    }
    if (kept == 0) {
        return wait_for(MS_WAIT_NO_VOTER, 0);
    }
    if ((leaving & ~facts->voters) != 0) {
        return take(MEMBER_STEP_REMOVE, leaving & ~facts->voters);
    }
    if (declared->missing > 0 && !is_urgent) {
        return declared->is_request && facts->count < MS_STATUS_MEMBERS_MAX
                   ? take(MEMBER_STEP_RESERVE, 0)
                   : wait_for(MS_WAIT_MISSING, 0);
    }
    if (surplus != 0 && awaited != 0) {
        return wait_for(MS_WAIT_NOT_VOTER, awaited);
    }
    /* A cluster that really shrinks stops all unlisted voters. Otherwise some may be restarting. */
    if ((surplus & facts->voters & ~leaving) != 0 && (!is_urgent || leaving == 0)) {
        return wait_for(MS_WAIT_RUNNING, surplus & facts->voters & ~leaving);
    }
    /* A request can wait until it is sure to complete. */
    if (surplus != 0 && declared->is_request &&
        member_plan_leaders(facts, kept, facts->present) == 0) {
        return wait_for(MS_WAIT_TOO_FEW, 0);
    }
    return remove_one(facts, leaving);
}

static struct member_step admit(const struct member_facts *facts,
                                const struct member_declaration *declared)
{
    const member_set member = declared->joins_as | declared->namesake;
    const bool has_data = (member & (facts->voters | facts->started)) != 0;

    if (declared->join == MEMBER_JOIN_NONE || (member & facts->displaced) != 0) {
        return wait_for(MS_WAIT_NONE, 0);
    }
    if (has_data && (member & (facts->voters | facts->joining)) == 0) {
        return wait_for(MS_WAIT_READ_REPLICA, member);
    }
    if ((member & replaced_by(facts, UINT64_MAX)) != 0) {
        return wait_for(MS_WAIT_REPLACED, member & replaced_by(facts, UINT64_MAX));
    }
    /* Only an empty node moves a member. A removed one may be what that member has replaced. */
    if (declared->namesake != 0 &&
        (declared->join != MEMBER_JOIN || (member & ~facts->voters) != 0)) {
        return wait_for(MS_WAIT_NAME_IN_USE, member);
    }
    if (has_data && (declared->joins_as & (facts->present | ~facts->steady)) != 0) {
        return wait_for(MS_WAIT_URL_IN_USE, member);
    }
    if (member == 0 && declared->join == MEMBER_JOIN_CLAIM) {
        return wait_for(MS_WAIT_REMOVED, 0);
    }
    if ((member == 0 || has_data) && facts->count == MS_STATUS_MEMBERS_MAX) {
        return wait_for(MS_WAIT_FULL, 0);
    }
    if (has_data) {
        return take(MEMBER_STEP_REPLACE, member);
    }
    if (declared->join == MEMBER_JOIN_RESERVE) {
        return take(member == 0 ? MEMBER_STEP_RESERVE : MEMBER_STEP_WAIT, 0);
    }
    if (size_of(facts->joining & facts->started & ~facts->gone) >= declared->max_learners) {
        return wait_for(MS_WAIT_LEARNERS, 0);
    }
    return take(member == 0 ? MEMBER_STEP_ADD : MEMBER_STEP_BIND, member);
}

/* ---- stopping ---- */

static struct member_step release(const struct member_facts *facts,
                                  const struct member_declaration *declared)
{
    const member_set waiting = facts->is_established ? facts->stopping & ~facts->released : 0;
    const member_set members = facts->voters | facts->joining;
    const member_set staying = members & facts->present & ~facts->stopping;
    const size_t size = MAX(declared->size, size_of(members & ~replaced_by(facts, members)));
    const member_set heirs = staying & member_plan_leaders(facts, facts->voters, facts->working);
    /* A shorter list keeps its first node, which may get that list only when it starts again. */
    const member_set order[] = {declared->first, ~declared->first};

    for (size_t i = 0; i < sizeof(order) / sizeof(order[0]); i++) {
        FOR_EACH_MEMBER(member, waiting & order[i]) {
            if (member == facts->voters && staying == 0) {
                return take(MEMBER_STEP_RELEASE, member);
            }
            if (member_plan_keeps_quorum(facts, facts->voters, member)) {
                return once_proven(member_plan_proof(facts, facts->voters, member),
                                   take(MEMBER_STEP_RELEASE, member), MS_WAIT_STOP_CATCH_UP);
            }
        }
    }
    if (waiting == 0) {
        return wait_for(MS_WAIT_NONE, 0);
    }
    /* The leader needs the current list, but a kubelet updates no file in a terminating pod. */
    if ((waiting & facts->self) != 0 && heirs != 0) {
        return take(MEMBER_STEP_TRANSFER, member_plan_best(facts, heirs));
    }
    if ((waiting & declared->first) != 0 && (staying == 0 || size < 3)) {
        return wait_for(MS_WAIT_STOP_NOW, waiting & declared->first);
    }
    if ((staying & (facts->recovering | (facts->working & ~facts->voters))) != 0) {
        return wait_for(MS_WAIT_STOP_CATCH_UP, waiting);
    }
    /* While the last listed node stays, no shorter list is on its way. */
    return wait_for((waiting & ~declared->listed) == 0 && (staying & declared->last) != 0
                        ? MS_WAIT_STOP_QUORUM
                        : MS_WAIT_STOP_LIST,
                    waiting);
}

struct member_step member_plan(const struct member_facts *facts,
                               const struct member_declaration *declared)
{
    struct member_step step;

    /* An entry that waits in the log for a quorum would take effect when its reason has passed. */
    if ((member_plan_leaders(facts, facts->voters, facts->present) & facts->self) == 0) {
        return wait_for(MS_WAIT_NO_QUORUM, 0);
    }
    if (facts->is_busy) {
        return wait_for(MS_WAIT_BUSY, 0);
    }
    step = prefer(retire(facts), promote(facts));
    step = prefer(step, resize(facts, declared));
    step = prefer(step, admit(facts, declared));
    return prefer(step, release(facts, declared));
}
