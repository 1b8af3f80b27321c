/*
 * Tests when the policy for leader priorities transfers leadership, and how it orders campaigns.
 */
#include "raftd/leader/policy.h"

#include <criterion/criterion.h>

#define TIMEOUT 10u
#define STABLE  (LEADER_POLICY_STABLE_TIMEOUTS * TIMEOUT)
#define NEVER   5000u
#define VOTERS  3u

static struct leader_policy policy;
static struct raft_status status;
static struct leader_policy_voter voters[VOTERS];
static bool is_by_request;
static raft_index entries_per_tick;
static raft_index lag[VOTERS]; /* Committed entries that each voter has not stored. */
static node_id chosen;

static void elect(node_id leader)
{
    status.basic.lead = leader;
    status.basic.term++;
    status.basic.lead_transferee = 0;
    status.basic.state = leader == status.basic.id ? RAFT_STATE_LEADER : RAFT_STATE_FOLLOWER;
}

/* Starts as member 1, which is the leader of three healthy voters with these priorities. */
static void start(uint32_t first, uint32_t second, uint32_t third)
{
    const uint32_t priorities[VOTERS] = {first, second, third};

    leader_policy_init(&policy, TIMEOUT);
    status = (struct raft_status){.basic = {.id = 1, .commit = 10000, .term_committed = true},
                                  .progress_count = VOTERS};
    for (uint32_t i = 0; i < VOTERS; i++) {
        voters[i] = (struct leader_policy_voter){
            .id = i + 1, .priority = priorities[i], .is_healthy = true};
        status.progress[i] =
            (struct raft_progress_status){.id = i + 1, .state = RAFT_PROGRESS_REPLICATE};
    }
    elect(1);
}

static node_id tick(void)
{
    const struct leader_policy_inputs inputs = {&status, voters, VOTERS, is_by_request};

    status.basic.commit += entries_per_tick;
    for (size_t i = 0; i < VOTERS; i++) {
        status.progress[i].match = status.basic.commit - lag[i];
    }
    return leader_policy_tick(&policy, &inputs);
}

/* Returns the number of ticks that pass before the policy chooses a voter, but at most `limit`. */
static uint32_t wait_for_choice(uint32_t limit)
{
    for (uint32_t ticks = 0; ticks < limit; ticks++) {
        (void)tick();
        chosen = leader_policy_choose(&policy, &status);
        if (chosen != 0) {
            return ticks;
        }
    }
    return limit;
}

/* Lets member 2 lead briefly, and then lose leadership to member 1. */
static void lead_and_fail(void)
{
    elect(2);
    (void)tick();
    elect(1);
    cr_assert_eq(tick(), 2);
}

Test(leader_policy, equal_priorities_cause_no_transfer)
{
    start(7, 7, 7);
    cr_assert_eq(wait_for_choice(NEVER), NEVER);
    start(0, 0, 0);
    cr_assert_eq(wait_for_choice(NEVER), NEVER);
}

Test(leader_policy, highest_priority_is_chosen_after_the_stability_period)
{
    start(1, 50, 100);
    cr_assert_eq(wait_for_choice(NEVER), STABLE);
    cr_assert_eq(chosen, 3);
}

Test(leader_policy, any_problem_restarts_the_stability_period)
{
    start(1, 50, 1);
    for (int i = 0; i < 20; i++) {
        cr_assert_eq(wait_for_choice(STABLE - 1), STABLE - 1);
        voters[1].is_healthy = false;
        (void)tick();
        voters[1].is_healthy = true;
    }
    cr_assert_eq(wait_for_choice(NEVER), STABLE - 1);
}

Test(leader_policy, flapping_link_restarts_the_stability_period)
{
    start(1, 50, 1);
    voters[0].reach = 2;
    for (int i = 0; i < 20; i++) {
        voters[1].reach = 1;
        (void)tick();
        voters[1].reach = 2;
        cr_assert_eq(wait_for_choice(STABLE), STABLE);
    }
    cr_assert_eq(wait_for_choice(NEVER), 0);
}

Test(leader_policy, second_choice_waits_only_briefly_for_the_first)
{
    start(1, 50, 100);
    lag[2] = 1;
    cr_assert_eq(wait_for_choice(NEVER), 2 * STABLE);
    cr_assert_eq(chosen, 2);
}

Test(leader_policy, distant_voter_under_load_is_caught_up_but_a_slow_one_is_not)
{
    start(1, 50, 1);
    entries_per_tick = 100;
    lag[1] = entries_per_tick * (TIMEOUT / 2 + 1);
    cr_assert_eq(wait_for_choice(NEVER), NEVER);
    lag[1] = entries_per_tick * 4;
    cr_assert_lt(wait_for_choice(NEVER), TIMEOUT);
    status.progress[1].state = RAFT_PROGRESS_SNAPSHOT;
    cr_assert_eq(wait_for_choice(NEVER), NEVER);
}

Test(leader_policy, pending_membership_change_delays_the_transfer)
{
    start(1, 50, 1);
    status.basic.pending_conf_index = status.basic.applied + 1;
    cr_assert_eq(wait_for_choice(NEVER), NEVER);
}

Test(leader_policy, wait_doubles_across_leader_changes_and_is_limited)
{
    start(1, 50, 1);
    for (uint32_t failures = 1; failures < 10; failures++) {
        const uint32_t doublings =
            failures <= LEADER_POLICY_DOUBLINGS_MAX ? failures - 1 : LEADER_POLICY_DOUBLINGS_MAX;

        lead_and_fail();
        cr_assert_eq(leader_policy_backoff_ticks(&policy, 2),
                     failures > 1 ? STABLE << doublings : 0);
        cr_assert_eq(wait_for_choice(NEVER) + 1, STABLE << doublings);
    }
}

Test(leader_policy, follower_counts_failures_for_its_own_later_term)
{
    start(1, 50, 1);
    for (int i = 0; i < 3; i++) {
        elect(2);
        (void)tick();
        elect(3);
        cr_assert_eq(tick(), 2);
    }
    elect(1);
    cr_assert_eq(wait_for_choice(NEVER) + 1, 4 * STABLE);
}

Test(leader_policy, failures_are_forgotten_after_a_long_healthy_time)
{
    start(1, 50, 1);
    lead_and_fail();
    lead_and_fail();
    elect(2);
    (void)wait_for_choice(LEADER_POLICY_FORGET_TIMEOUTS * TIMEOUT);
    lead_and_fail();
    cr_assert_eq(wait_for_choice(NEVER) + 1, STABLE);
}

Test(leader_policy, transfer_that_times_out_is_a_failure)
{
    start(1, 50, 1);
    for (uint32_t wait = STABLE; wait <= 4 * STABLE; wait *= 2) {
        leader_policy_transfer_started(&policy, 2);
        status.basic.lead_transferee = 2;
        cr_assert_eq(tick(), 0);
        status.basic.lead_transferee = 0;
        cr_assert_eq(tick(), 2);
        cr_assert_eq(wait_for_choice(NEVER) + 1, wait);
    }
}

Test(leader_policy, requested_transfer_is_not_a_failure_and_lasts_one_period)
{
    start(1, 50, 1);
    is_by_request = true;
    for (int i = 0; i < 3; i++) {
        elect(2);
        (void)wait_for_choice(STABLE);
        elect(1);
        cr_assert_eq(wait_for_choice(NEVER) + 1, STABLE);
    }
}

Test(leader_policy, requested_transfer_to_priority_0_also_lasts_one_period)
{
    start(0, 50, 0);
    is_by_request = true;
    elect(2);
    (void)wait_for_choice(STABLE);
    elect(1);
    cr_assert_eq(wait_for_choice(NEVER) + 1, STABLE);
    voters[1].is_healthy = false;
    (void)tick();
    voters[1].is_healthy = true;
    cr_assert_eq(wait_for_choice(NEVER), 0);
}

Test(leader_policy, priority_0_hands_over_at_once_but_not_to_a_flapping_voter)
{
    start(0, 1, 0);
    cr_assert_eq(wait_for_choice(NEVER), 0);
    lead_and_fail();
    cr_assert_eq(wait_for_choice(NEVER), 0);
    lead_and_fail();
    cr_assert_eq(wait_for_choice(NEVER) + 1, 2 * STABLE);
    voters[1].is_healthy = false;
    cr_assert_eq(wait_for_choice(NEVER), NEVER);
}

Test(leader_policy, successor_is_ranked_by_health_and_then_by_priority)
{
    start(1, 100, 0);
    (void)tick();
    cr_assert_gt(leader_policy_rank(&policy, &status.progress[1]),
                 leader_policy_rank(&policy, &status.progress[2]));
    voters[1].is_healthy = false;
    (void)tick();
    cr_assert_lt(leader_policy_rank(&policy, &status.progress[1]),
                 leader_policy_rank(&policy, &status.progress[2]));
}

/* Returns the campaign window of member 1 while it follows member 3. */
static struct raft_campaign_window window_with(uint32_t own, uint32_t other, uint32_t leader)
{
    start(own, other, leader);
    elect(3);
    (void)tick();
    return leader_policy_campaign_window(&policy, &status.basic);
}

Test(leader_policy, campaigns_are_ordered_within_the_usual_range)
{
    const struct raft_campaign_window equal = window_with(1, 1, 100);
    const struct raft_campaign_window high = window_with(50, 1, 100);
    const struct raft_campaign_window low = window_with(1, 50, 100);
    const struct raft_campaign_window last = window_with(0, 1, 1);

    cr_assert(equal.delay_ticks == 0 && equal.spread_ticks == TIMEOUT);
    cr_assert_leq(high.delay_ticks + high.spread_ticks, low.delay_ticks);
    cr_assert_leq(low.delay_ticks + low.spread_ticks, TIMEOUT);
    cr_assert_gt(last.delay_ticks, TIMEOUT);
    cr_assert_eq(window_with(0, 0, 0).delay_ticks, 0);
}
