/*
 * Tests clusters in which some links carry heartbeats, but no entries. Member 1 leads at first.
 */
#include "tests/unit/raftd/node/cluster_fixture.h"

#define TIMEOUT 10u

static struct cluster *cluster;
static raft_term first_term;

static void tear_down(void)
{
    cluster_destroy(cluster);
}

TestSuite(blockage, .fini = tear_down);

static void start(size_t size, uint64_t first_priority)
{
    cluster = cluster_allocate(size);
    cluster->delivers_reports = true;
    for (node_id id = 1; id <= size; id++) {
        cluster_add_world(cluster, id)->config.leader_priority = id == 1 ? first_priority : 1;
        cluster_start_node(cluster, id);
    }
    cr_assert_eq(cluster_await_leader(cluster), 1);
    cluster_tick(cluster, 3 * TIMEOUT);
    first_term = cluster_status(cluster, 1).term;
}

static void set_blocked(node_id from, node_id to, bool is_blocked)
{
    cluster->loses_entries[from][to] = is_blocked;
    cluster->worlds[from]->network.transit[to] =
        (struct peers_transit){.is_blocked = is_blocked, .has_outgoing_backlog = is_blocked};
}

static void write_and_wait(node_id at, unsigned timeouts)
{
    (void)cluster_propose(cluster, at);
    cluster_tick(cluster, timeouts * TIMEOUT);
}

static void expect_no_election(void)
{
    cr_assert_eq(cluster_leader(cluster), 1);
    cr_assert_eq(cluster_status(cluster, 1).term, first_term);
}

static bool shows_blocked(node_id at, node_id id)
{
    return (cluster_status(cluster, at).members[id - 1].health.report.problems &
            MS_PROBLEM_BLOCKED) != 0;
}

Test(blockage, leader_makes_way_and_does_not_return_despite_its_log_and_priority)
{
    raft_term term;

    start(3, 50);
    set_blocked(1, 2, true);
    set_blocked(1, 3, true);
    write_and_wait(1, 4);
    cr_assert_gt(cluster_leader(cluster), 1);
    term = cluster_status(cluster, 2).term;
    cluster_tick(cluster, 25 * TIMEOUT);
    cr_assert_eq(cluster_status(cluster, 2).term, term);

    set_blocked(1, 2, false);
    set_blocked(1, 3, false);
    cluster_tick(cluster, 10 * TIMEOUT);
    cr_assert_eq(cluster_leader(cluster), 1, "its priority must count again");
}

Test(blockage, leader_campaigns_again_if_the_others_elect_nobody)
{
    start(3, 1);
    set_blocked(1, 2, true);
    set_blocked(1, 3, true);
    (void)cluster_propose(cluster, 1);
    cluster_tick(cluster, 2);
    cr_assert_eq(cluster_leader(cluster), 0);
    cluster_isolate(cluster, 3, true);
    set_blocked(1, 2, false);
    cr_assert_eq(cluster_await_leader(cluster), 1);
}

Test(blockage, leader_of_five_stays_until_a_third_link_is_blocked)
{
    start(5, 1);
    set_blocked(1, 2, true);
    set_blocked(1, 3, true);
    write_and_wait(1, 10);
    expect_no_election();
    cr_assert(shows_blocked(5, 2) && shows_blocked(2, 2) && !shows_blocked(1, 4));
    cr_assert_eq(cluster_status(cluster, 2).quorum_stalled, 0);
    set_blocked(1, 4, true);
    write_and_wait(1, 4);
    cr_assert_gt(cluster_await_leader(cluster), 1);
}

Test(blockage, one_followers_claim_does_not_depose_the_leader_but_a_majoritys_does)
{
    start(3, 1);
    set_blocked(2, 1, true);
    write_and_wait(1, 10);
    expect_no_election();
    set_blocked(3, 1, true);
    cluster_tick(cluster, 4 * TIMEOUT);
    cr_assert_gt(cluster_leader(cluster), 1);
}

Test(blockage, leader_stays_if_the_others_cannot_reach_each_other_and_all_report_the_stall)
{
    start(3, 1);
    cluster->blocked[2][3] = cluster->blocked[3][2] = true;
    cluster_tick(cluster, 3 * TIMEOUT);
    set_blocked(1, 2, true);
    set_blocked(1, 3, true);
    write_and_wait(1, 10);
    expect_no_election();
    for (node_id id = 1; id <= 3; id++) {
        cr_assert_eq(cluster_status(cluster, id).quorum_stalled, 1);
    }
    set_blocked(1, 2, false);
    cluster_tick(cluster, TIMEOUT);
    for (node_id id = 1; id <= 3; id++) {
        cr_assert_eq(cluster_status(cluster, id).quorum_stalled, 0);
    }
    cr_assert(!shows_blocked(1, 2) && shows_blocked(1, 3));
}

Test(blockage, stalled_disks_of_followers_cause_no_election)
{
    start(3, 1);
    cluster->stalled[2] = cluster->stalled[3] = true;
    write_and_wait(1, 10);
    expect_no_election();
    set_blocked(1, 2, true);
    write_and_wait(1, 10);
    expect_no_election();
}

static void set_all_blocked(node_id from, bool is_blocked)
{
    for (node_id to = 1; to <= cluster->size; to++) {
        set_blocked(from, to, is_blocked && to != from);
    }
}

Test(blockage, rotation_ends_once_every_voter_has_been_blocked)
{
    unsigned led = 0;
    node_id leader = 1;

    start(3, 1);
    for (unsigned round = 0; round < 6; round++) {
        leader = cluster_await_leader(cluster);
        led |= 1u << leader;
        set_all_blocked(leader, true);
        (void)cluster_propose(cluster, leader);
        cluster_tick(cluster, TIMEOUT / 2);
        if (cluster_leader(cluster) == leader) {
            break;
        }
        set_all_blocked(leader, false); /* Until the next large entry. */
    }
    cr_assert_eq(__builtin_popcount(led), 3);
    cluster_tick(cluster, 5 * TIMEOUT);
    cr_assert_eq(cluster_leader(cluster), leader);
}
