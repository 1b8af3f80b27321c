/*
 * Tests early campaigns and peer liveness. Leadership transfer, stalled disks and leader leases are
 * tested in node_succession_test.c, node_cluster_test.c and node_lease_test.c.
 */
#include "raftd/node_private.h"
#include "tests/unit/raftd/cluster_fixture.h"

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

Test(node_time, absent_leader_is_replaced_without_timeout)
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

/* If the first voter in the campaign order cannot win, the next voter campaigns. */
Test(node_time, next_voter_campaigns_if_first_is_also_down)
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

/* A firewall rejects one node's connection, while the other nodes still reach the leader. */
Test(node_time, false_absence_report_causes_no_election)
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

/* Leader leases require that followers wait for the full election timeout. */
Test(node_time, lease_reads_keep_the_timeout)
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
