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
