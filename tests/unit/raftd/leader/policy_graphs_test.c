/*
 * Runs the leader policy on every connectivity graph of 3 and 5 members. A link that works in only
 * one direction serves nobody and is not reported as reached, so it is the same as no link.
 */
#include "raftd/leader/policy.h"

#include <criterion/criterion.h>

#define MEMBERS_MAX 5u

/* Members are numbered from 0, and the voters come first. */
static unsigned member_count, voter_count;
static unsigned links[MEMBERS_MAX]; /* The members that each would serve, including itself. */
static uint32_t priorities[MEMBERS_MAX];
static struct leader_policy policy;
static struct raft_status status;

static uint32_t served(unsigned leader)
{
    return (uint32_t)__builtin_popcount(links[leader]);
}

static uint32_t voters_in(unsigned set)
{
    return (uint32_t)__builtin_popcount(set & ((1u << voter_count) - 1));
}

static bool is_quorum(unsigned set)
{
    return voters_in(set) > voter_count / 2;
}

/* Lets a member lead until it chooses another one. Returns that member, or else the leader. */
static unsigned lead(unsigned leader)
{
    struct leader_policy_voter voters[MEMBERS_MAX];
    const struct leader_policy_inputs inputs = {&status, voters, voter_count, false};
    node_id chosen = 0;

    leader_policy_init(&policy, 1);
    status.basic = (struct raft_basic_status){
        .id = leader + 1, .lead = leader + 1, .state = RAFT_STATE_LEADER, .term_committed = true};
    status.progress_count = member_count;
    for (unsigned i = 0; i < member_count; i++) {
        const unsigned reported = (links[leader] >> i & 1) != 0 ? links[i] : 1u << i;

        voters[i] =
            (struct leader_policy_voter){.id = i + 1,
                                         .priority = priorities[i],
                                         .is_healthy = is_quorum(reported),
                                         .reach = (uint32_t)__builtin_popcount(reported) - 1,
                                         .voter_reach = voters_in(reported & ~(1u << i))};
        status.progress[i] = (struct raft_progress_status){
            .id = i + 1, .state = RAFT_PROGRESS_REPLICATE, .is_learner = i >= voter_count};
    }
    for (unsigned i = 0; i <= 2 * LEADER_POLICY_STABLE_TIMEOUTS && chosen == 0; i++) {
        (void)leader_policy_tick(&policy, &inputs);
        chosen = leader_policy_choose(&policy, &status);
    }
    return chosen != 0 ? (unsigned)chosen - 1 : leader;
}

/* A transfer happens exactly if it costs nothing. It raises the priority, so it cannot cycle. */
static bool transfers_by_priority(void)
{
    const unsigned next = lead(0);
    bool has_better = false;

    for (unsigned i = 1; i < voter_count; i++) {
        const bool is_better = (links[0] >> i & 1) != 0 && is_quorum(links[i]) &&
                               served(i) >= served(0) && priorities[i] > priorities[0];

        if (i == next) {
            return is_better;
        }
        has_better |= is_better;
    }
    return next == 0 && !has_better;
}

/* A leader that must go prefers a voter that needs it for no quorum, and then the widest reach. */
static bool ranks_successors(void)
{
    bool holds = true;

    (void)lead(0);
    for (unsigned a = 1; a < voter_count; a++) {
        const bool lasts = is_quorum(links[a] & ~1u);

        if ((links[a] & 1) == 0) {
            continue;
        }
        holds &=
            leader_policy_can_relieve(&policy, a + 1, false) == (lasts || served(a) >= served(0));
        for (unsigned b = 1; lasts && b < voter_count; b++) {
            if (!is_quorum(links[b] & ~1u) || served(b) < served(a)) {
                holds &= leader_policy_rank(&policy, &status.progress[a]) >
                         leader_policy_rank(&policy, &status.progress[b]);
            }
        }
    }
    return holds;
}

static void set_graph(unsigned graph)
{
    for (unsigned a = 0; a < member_count; a++) {
        links[a] = 1u << a;
        for (unsigned b = 0; b < a; b++, graph >>= 1) {
            links[a] |= (graph & 1) << b;
            links[b] |= (graph & 1) << a;
        }
    }
}

/* Advances to the next assignment of the priorities 0, 50 and 100. Returns false after the last. */
static bool next_priorities(void)
{
    for (unsigned i = 0; i < voter_count; i++) {
        priorities[i] = (priorities[i] + 50) % 150;
        if (priorities[i] != 0) {
            return true;
        }
    }
    return false;
}

/* By symmetry, it is enough to let member 0 lead. */
static void check_all(bool (*property)(void))
{
    for (member_count = 3; member_count <= MEMBERS_MAX; member_count += 2) {
        for (unsigned graph = 0; graph < 1u << member_count * (member_count - 1) / 2; graph++) {
            set_graph(graph);
            for (voter_count = 2; voter_count <= member_count; voter_count++) {
                do {
                    if (is_quorum(links[0]) && !property()) {
                        cr_assert_fail("graph %u, %u members, %u voters", graph, member_count,
                                       voter_count);
                    }
                } while (next_priorities());
            }
        }
    }
}

Test(leader_policy_graphs, priority_never_costs_a_served_member)
{
    check_all(transfers_by_priority);
}

Test(leader_policy_graphs, successor_serves_the_most_members)
{
    check_all(ranks_successors);
}
