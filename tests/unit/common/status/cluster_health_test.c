/*
 * Tests for the assessment of a cluster's health. The local node is member 1, which is the leader.
 */
#include <criterion/criterion.h>
#include <string.h>

#include "common/status/cluster_health.h"

static struct ms_node_status node;
static struct ms_cluster_health health;

static struct ms_member_health *member(node_id id)
{
    return &node.raft.members[id - 1].health;
}

static void start(uint32_t voters, uint32_t learners)
{
    node = (struct ms_node_status){.id = 1,
                                   .now = {.ns = 5000000000},
                                   .raft = {.self = 1,
                                            .leader = 1,
                                            .role = MS_RAFT_LEADER,
                                            .health_expires_ns = 6000000000,
                                            .member_count = voters + learners}};
    for (uint32_t i = 0; i < node.raft.member_count; i++) {
        node.raft.members[i] = (struct ms_status_member){
            .id = i + 1,
            .role = i < voters ? MS_MEMBER_VOTER : MS_MEMBER_LEARNER,
            .health = {.heard_ns = node.now.ns, .reachability = MS_REACHABLE, .has_report = 1}};
    }
}

static void cut_off(node_id id)
{
    *member(id) = (struct ms_member_health){.heard_ns = 1000000000, .reachability = MS_UNREACHABLE};
}

static void expect(const char *summary, uint32_t healthy, uint32_t unreachable, uint32_t tolerance)
{
    ms_cluster_health_assess(&node, &health);
    cr_assert_eq(strncmp(health.summary, summary, strlen(summary)), 0, "%s", health.summary);
    cr_assert_eq(health.voters_healthy, healthy, "%s", health.summary);
    cr_assert_eq(health.members_unreachable, unreachable, "%s", health.summary);
    cr_assert_eq(health.failure_tolerance, tolerance, "%s", health.summary);
}

Test(cluster_health, zone_loss_is_survived_if_the_other_healthy_voters_form_a_quorum)
{
    static const char *const zones[] = {"a", "a", "b", "b", "c", "d"};

    start(5, 1);
    for (size_t i = 0; i < 6; i++) {
        node.raft.members[i].placement = ms_placement_of(zones[i], 1);
    }
    ms_cluster_health_assess(&node, &health);
    cr_assert(health.zone_count == 4 && health.zones_with_voters == 3);
    cr_assert_eq(health.zones_critical, 0);

    member(3)->report.problems = MS_PROBLEM_STALLED;
    ms_cluster_health_assess(&node, &health);
    cr_assert_eq(health.zones_critical, 1);
    cr_assert_not(health.zones[0].survives_loss);
    cr_assert(health.zones[1].survives_loss && health.zones[2].survives_loss &&
              health.zones[3].survives_loss);
    cr_assert(health.zones[1].voters == 2 && health.zones[1].voters_healthy == 1);
}

Test(cluster_health, tolerance_counts_only_voters)
{
    start(1, 2);
    expect("healthy: the cluster cannot tolerate a voter failure", 1, 0, 0);
    start(4, 0);
    expect("healthy: the cluster can tolerate 1 voter failure", 4, 0, 1);
    start(5, 1);
    cut_off(6);
    expect(
        "degraded: member 6 is unreachable (last heard from 4.0s ago); the cluster can tolerate 2 voter failures",
        5, 1, 2);
}

Test(cluster_health, voter_with_a_problem_does_not_count)
{
    start(5, 0);
    member(2)->report.problems = MS_PROBLEM_OUT_OF_SPACE | MS_PROBLEM_LAGGING;
    expect("degraded: member 2 is out of space; ", 4, 0, 1);
    member(3)->reachability = MS_REACHABLE_ONE_WAY;
    expect("degraded: member 2 is out of space; member 3 is reachable in only one", 3, 1, 0);
    member(4)->report.problems = MS_PROBLEM_STALLED;
    expect("unavailable: too few voters can store writes", 2, 1, 0);
}

Test(cluster_health, stall_names_the_link_only_if_one_is_blocked)
{
    start(3, 0);
    member(2)->report.problems = MS_PROBLEM_BLOCKED | MS_PROBLEM_LAGGING;
    expect("degraded: member 2 gets the leader's heartbeats, but not its entries", 2, 0, 0);
    node.raft.quorum_stalled = 1;
    expect("unavailable: a link of the leader, member 1, loses its entries", 2, 0, 0);
    member(2)->report.problems = MS_PROBLEM_STALLED;
    expect("unavailable: too few voters can store writes", 2, 0, 0);
}

Test(cluster_health, leader_without_a_quorum_is_unavailable)
{
    start(3, 0);
    cut_off(2);
    cut_off(3);
    expect("unavailable: no quorum: this member reaches 1 of 3 voters, and a quorum is 2", 1, 2, 0);
}

Test(cluster_health, missing_leader_is_a_fault_of_one_member_or_of_the_cluster)
{
    start(3, 0);
    node.raft.leader = 0;
    member(1)->report.problems = MS_PROBLEM_NO_LEADER;
    expect("degraded: member 1 has no contact with the leader", 2, 0, 0);
    member(2)->report.problems = member(3)->report.problems = MS_PROBLEM_NO_LEADER;
    expect("unavailable: no leader is known", 3, 0, 0);
    cr_assert_eq(health.reason_count, 1);
}

Test(cluster_health, unconfirmed_voter_does_not_count)
{
    start(3, 0);
    member(3)->reachability = MS_REACHABLE_UNCONFIRMED;
    expect("degraded: member 3 is not confirmed by the leader; the cluster cannot", 2, 0, 0);
    member(3)->has_report = 0;
    expect("degraded: member 3 sends no health reports; the cluster cannot", 2, 0, 0);
}

Test(cluster_health, nothing_is_promised_without_a_confirmation_or_a_leader)
{
    static const char *const zones[] = {"a", "b", "c"};

    start(3, 0);
    for (size_t i = 0; i < 3; i++) {
        node.raft.members[i].placement = ms_placement_of(zones[i], 1);
    }
    node.raft.lacks_confirmation = 1;
    expect("unknown: the leader has not confirmed the voters yet", 3, 0, 0);
    cr_assert_eq(health.zones_critical, 3);

    node.raft.lacks_confirmation = 0;
    for (node_id id = 1; id <= 3; id++) {
        member(id)->report.problems = MS_PROBLEM_NO_LEADER;
    }
    expect("unavailable: no leader is known", 3, 0, 0);
    cr_assert_eq(health.zones_critical, 3);
}

Test(cluster_health, alarm_makes_the_cluster_unavailable)
{
    start(3, 0);
    node.has_space_alarm = true;
    expect("unavailable: the NOSPACE alarm is active", 3, 0, 1);
}

Test(cluster_health, missing_information_is_never_healthy)
{
    start(3, 0);
    *member(3) = (struct ms_member_health){.reachability = MS_REACHABILITY_UNKNOWN};
    expect("unknown: member 3 has not responded yet", 2, 0, 0);
    start(3, 0);
    node.raft.self = 4;
    expect("unknown: this node has not finished joining", 3, 0, 0);
    start(3, 0);
    node.is_raftd_down = true;
    expect("unknown: raftd on this node is restarting", 0, 0, 0);
    cr_assert_eq(health.voters, 3);
}

Test(cluster_health, summary_of_the_largest_cluster_stays_short)
{
    start(MS_STATUS_MEMBERS_MAX, 0);
    for (node_id id = 2; id <= MS_STATUS_MEMBERS_MAX; id++) {
        cut_off(id);
    }
    expect("unavailable: no quorum", 1, MS_STATUS_MEMBERS_MAX - 1, 0);
    cr_assert_eq(health.reason_count, MS_STATUS_MEMBERS_MAX);
    cr_assert_not_null(strstr(health.summary, "; and 61 more"), "%s", health.summary);
}
