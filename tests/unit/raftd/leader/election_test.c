/*
 * Tests campaigns that start before the election timeout, and leader changes after a leader was
 * deposed or restarted.
 */
#include "tests/unit/raftd/node/cluster_fixture.h"

static struct cluster *create_with_leader_1(enum ms_read_mode read_mode)
{
    struct cluster *cluster = cluster_allocate(3);

    cluster->config.read_mode = read_mode;
    for (node_id id = 1; id <= 3; id++) {
        (void)cluster_add_world(cluster, id);
        cluster_start_node(cluster, id);
    }
    cr_assert_eq(cluster_await_leader(cluster), 1);
    cluster_tick(cluster, 3);
    return cluster;
}

/* Reports to a node that its connection to peer failed with "connection refused". */
static void report_absent(struct cluster *cluster, node_id to, node_id peer)
{
    cluster->events[to].node_down(cluster->events[to].ctx, peer);
}

Test(election, absent_leader_is_replaced_without_timeout)
{
    struct cluster *cluster = create_with_leader_1(MS_READ_SAFE);

    cluster_kill_store(cluster, 1);
    cluster_kill_raftd(cluster, 1);
    report_absent(cluster, 2, 1);
    report_absent(cluster, 3, 1);
    cluster_settle(cluster);
    cluster_tick(cluster, 1);
    cr_assert_eq(cluster_leader(cluster), 2, "the voter with the lowest id must win");
    cr_assert_eq(cluster_status(cluster, 3).leader, 2);
    cluster_destroy(cluster);
}

/* Node 3's turn to campaign comes while node `slow` is still writing its vote for node 2. */
static void assert_one_election_with_slow_disk(node_id slow)
{
    struct cluster *cluster = create_with_leader_1(MS_READ_SAFE);
    const raft_term term = cluster_status(cluster, 1).term;

    cluster_kill_store(cluster, 1);
    cluster_kill_raftd(cluster, 1);
    cluster->stalled[slow] = true;
    report_absent(cluster, 2, 1);
    report_absent(cluster, 3, 1);
    cluster_settle(cluster);
    cluster_tick(cluster, 4);
    cluster->stalled[slow] = false;
    cluster_tick(cluster, 1);
    cr_assert_eq(cluster_leader(cluster), 2);
    cr_assert_eq(cluster_status(cluster, 2).term, term + 1, "one election must be enough");
    cluster_destroy(cluster);
}

Test(election, a_slow_voter_does_not_compete_with_its_candidate)
{
    assert_one_election_with_slow_disk(3);
}

Test(election, a_slow_candidate_is_not_overtaken_by_its_voter)
{
    assert_one_election_with_slow_disk(2);
}

Test(election, voters_campaign_before_the_timeout_if_their_candidate_does_not_win)
{
    struct cluster *cluster = cluster_create(5);

    cr_assert_eq(cluster_await_leader(cluster), 1);
    cluster_tick(cluster, 3);
    cluster_kill_store(cluster, 1);
    cluster_kill_raftd(cluster, 1);
    for (node_id id = 2; id <= 5; id++) {
        cluster->stalled[id] = id != 2;
        report_absent(cluster, id, 1);
    }
    cluster_settle(cluster);
    cr_assert_eq(cluster_status(cluster, 2).role, MS_RAFT_CANDIDATE);
    cluster_kill_store(cluster, 2);
    cluster_kill_raftd(cluster, 2);
    memset(cluster->stalled, 0, sizeof(cluster->stalled));
    cluster_settle(cluster);
    cluster_tick(cluster, 5);
    cr_assert_neq(cluster_leader(cluster), 0);
    cluster_destroy(cluster);
}

/*
 * When the leader is down, the voters campaign in a fixed order. If the first voter in that order
 * cannot win, the next voter campaigns.
 */
Test(election, next_voter_campaigns_if_first_is_also_down)
{
    struct cluster *cluster = cluster_create(5);

    cr_assert_eq(cluster_await_leader(cluster), 1);
    cluster_tick(cluster, 3);
    for (node_id id = 1; id <= 2; id++) {
        cluster_kill_store(cluster, id);
        cluster_kill_raftd(cluster, id);
    }
    for (node_id id = 3; id <= 5; id++) {
        report_absent(cluster, id, 1);
    }
    cluster_tick(cluster, 3);
    cr_assert_eq(cluster_leader(cluster), 3);
    cluster_destroy(cluster);
}

/*
 * Node 2 wrongly concludes that the leader is gone, as it would if a firewall rejected its
 * connection. The other nodes still reach the leader, so this must not cause an election.
 */
Test(election, false_absence_report_causes_no_election)
{
    struct cluster *cluster = create_with_leader_1(MS_READ_SAFE);
    const raft_term term = cluster_status(cluster, 1).term;

    report_absent(cluster, 2, 1);
    cluster_settle(cluster);
    cluster_tick(cluster, 5);
    cr_assert_eq(cluster_leader(cluster), 1);
    cr_assert_eq(cluster_status(cluster, 1).term, term);
    cr_assert_eq(cluster_status(cluster, 2).leader, 1);
    cluster_destroy(cluster);
}

/*
 * With leader leases, followers must wait for the full election timeout even if they know that the
 * leader is down.
 */
Test(election, lease_reads_keep_the_timeout)
{
    struct cluster *cluster = create_with_leader_1(MS_READ_LEASE);

    cluster_kill_store(cluster, 1);
    cluster_kill_raftd(cluster, 1);
    report_absent(cluster, 2, 1);
    report_absent(cluster, 3, 1);
    cluster_tick(cluster, 5);
    cr_assert_eq(cluster_leader(cluster), 0);
    cr_assert_eq(cluster_status(cluster, 2).leader, 1);
    cluster_destroy(cluster);
}

/*
 * Entries that only the old leader has are overwritten by committed entries from the new leader
 * (Raft 5.3).
 */
Test(election, entries_of_a_deposed_leader_are_replaced)
{
    struct cluster *cluster = cluster_create(3);
    uint64_t lost;
    uint64_t kept;
    node_id leader;

    cr_assert_eq(cluster_await_leader(cluster), 1);
    cluster_isolate(cluster, 1, true);
    lost = cluster_propose(cluster, 1);
    cluster_settle(cluster);
    for (unsigned i = 0; i < 200 && (cluster_leader(cluster) == 1 || cluster_leader(cluster) == 0);
         i++) {
        cluster_tick(cluster, 1);
    }
    leader = cluster_leader(cluster);
    cr_assert_neq(leader, 1);
    cr_assert_neq(leader, 0);
    kept = cluster_propose(cluster, leader);
    cluster_settle(cluster);
    cluster_isolate(cluster, 1, false);
    cluster_tick(cluster, 3);
    cluster_assert_equal(cluster);
    cr_assert_eq(cluster_count_op(cluster, 1, kept), 1);
    cr_assert_eq(cluster_count_op(cluster, 1, lost), 0);
    cluster_destroy(cluster);
}

Test(election, restarted_leader_is_reelected_immediately)
{
    struct cluster *cluster = cluster_create(3);
    raft_term term;

    cr_assert_eq(cluster_await_leader(cluster), 1);
    cluster_tick(cluster, 5);
    term = cluster_status(cluster, 1).term;
    cluster_kill_raftd(cluster, 1);
    cluster_restart_raftd(cluster, 1);
    cluster_settle(cluster);
    cluster_tick(cluster, 1);
    cr_assert_eq(cluster_leader(cluster), 1);
    cr_assert_eq(cluster_status(cluster, 1).term, term + 1);
    cluster_destroy(cluster);
}

Test(election, follower_restart_causes_no_election)
{
    struct cluster *cluster = cluster_create(3);
    raft_term term;

    cr_assert_eq(cluster_await_leader(cluster), 1);
    cluster_tick(cluster, 5);
    term = cluster_status(cluster, 1).term;
    cluster_kill_raftd(cluster, 2);
    (void)cluster_propose(cluster, 1);
    cluster_settle(cluster);
    cluster_restart_raftd(cluster, 2);
    cluster_tick(cluster, 5);
    cr_assert_eq(cluster_leader(cluster), 1);
    cr_assert_eq(cluster_status(cluster, 1).term, term);
    cluster_assert_equal(cluster);
    cluster_destroy(cluster);
}
