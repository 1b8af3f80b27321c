/*
 * node among others: it says when it cannot serve, and only then.
 */
#include "tests/unit/raftd/cluster_fixture.h"

/* Three voters, of which the first leads, and a learner. */
static struct cluster *with_learner(void)
{
    struct cluster *cluster = cluster_create(3);

    cr_assert_eq(cluster_await_leader(cluster), 1);
    cr_assert_eq(cluster_change(cluster, 1, MS_MEMBER_ADD_LEARNER, 4), MS_MEMBER_OK);
    cluster_join(cluster, 4);
    cluster_tick(cluster, 10);
    return cluster;
}

Test(node_health, nodes_that_cannot_campaign_give_up_a_silent_leader)
{
    struct cluster *cluster = with_learner();

    cluster->stalled[3] = true;
    (void)cluster_propose(cluster, 1);
    cluster_tick(cluster, 30);
    cr_assert_eq(cluster_status(cluster, 3).leader, 1);
    cr_assert_eq(cluster_status(cluster, 4).leader, 1);
    cluster_cut_off(cluster, 1, true);
    cluster_tick(cluster, 22);
    cr_assert_eq(cluster_status(cluster, 3).leader, 0, "its disk is stuck");
    cr_assert_eq(cluster_status(cluster, 4).leader, 0, "it is a learner");
    cluster->stalled[3] = false;
    cluster_tick(cluster, 60);
    cr_assert_eq(cluster_status(cluster, 4).leader, cluster_await_leader(cluster));
    cluster_destroy(cluster);
}

Test(node_health, healthy_nodes_say_that_no_majority_stores_writes)
{
    struct cluster *cluster = with_learner();

    cluster->stalled[2] = cluster->stalled[3] = true;
    (void)cluster_propose(cluster, 1);
    cluster_tick(cluster, 35);
    for (node_id id = 1; id <= 4; id++) {
        cr_assert_eq(cluster_status(cluster, id).quorum_stuck, cluster->stalled[id] ? 0u : 1u);
    }
    cluster->stalled[2] = false;
    cluster_tick(cluster, 3);
    cr_assert_eq(cluster_status(cluster, 1).quorum_stuck, 0);
    cr_assert_eq(cluster_status(cluster, 4).quorum_stuck, 0);
    cluster_destroy(cluster);
}

Test(node_health, slow_majority_is_not_stuck)
{
    struct cluster *cluster = with_learner();

    cluster->stalled[3] = true;
    for (unsigned i = 0; i < 5; i++) {
        cluster->stalled[2] = true;
        (void)cluster_propose(cluster, 1);
        cluster_settle(cluster); /* so every tick finds an entry that waits */
        cluster_tick(cluster, 15);
        cr_assert_eq(cluster_status(cluster, 1).quorum_stuck, 0);
        cluster->stalled[2] = false;
        cluster_settle(cluster);
    }
    cluster_destroy(cluster);
}
