/*
 * Tests leadership transfer at shutdown and on request.
 */
#include "tests/unit/raftd/node/cluster_fixture.h"

Test(leader_transfer, stopping_leader_transfers_leadership)
{
    struct cluster *cluster = cluster_create(3);
    node_id leader;

    cr_assert_eq(cluster_await_leader(cluster), 1);
    cr_assert_not(raftd_node_can_exit(cluster->worlds[1]->node));
    raftd_node_begin_shutdown(cluster->worlds[1]->node, cluster->worlds[1]->now);
    cluster_settle(cluster);
    leader = cluster_leader(cluster);
    cr_assert_neq(leader, 1);
    cr_assert_neq(leader, 0);
    cr_assert(raftd_node_can_exit(cluster->worlds[1]->node));
    cluster_destroy(cluster);
}

Test(leader_transfer, stopping_leader_repeats_lost_timeout_now)
{
    struct cluster *cluster = cluster_create(3);

    cr_assert_eq(cluster_await_leader(cluster), 1);
    cluster_tick(cluster, 3);
    raftd_node_begin_shutdown(cluster->worlds[1]->node, cluster->worlds[1]->now);
    world_run_ok(cluster->worlds[1]);
    cr_assert_eq(drop_timeout_now(cluster, 1, 2) + drop_timeout_now(cluster, 1, 3), 1);
    cluster_settle(cluster);
    cr_assert_eq(cluster_leader(cluster), 1);
    cluster_tick(cluster, 1);
    cr_assert_neq(cluster_leader(cluster), 1);
    cr_assert_neq(cluster_leader(cluster), 0);
    cr_assert(raftd_node_can_exit(cluster->worlds[1]->node));
    cluster_destroy(cluster);
}

Test(leader_transfer, requested_transfer_repeats_lost_timeout_now)
{
    struct cluster *cluster = cluster_create(3);

    cr_assert_eq(cluster_await_leader(cluster), 1);
    cluster_tick(cluster, 3);
    cluster_request_change(cluster, 1, MS_MEMBER_TRANSFER, 3);
    world_run_ok(cluster->worlds[1]);
    cr_assert_eq(drop_timeout_now(cluster, 1, 3), 1);
    cluster_settle(cluster);
    cr_assert_eq(cluster_leader(cluster), 1);
    cluster_tick(cluster, 2);
    cr_assert_eq(cluster_leader(cluster), 3);
    cr_assert_eq(cluster->worlds[1]->admin_responses, 1);
    cr_assert_eq(cluster->worlds[1]->admin_response.header.code, MS_MEMBER_OK);
    cluster_destroy(cluster);
}

/* Repeating MsgTimeoutNow does not extend the transfer's deadline. */
Test(leader_transfer, unsuccessful_transfer_fails_after_election_timeout)
{
    struct cluster *cluster = cluster_create(3);

    cr_assert_eq(cluster_await_leader(cluster), 1);
    cluster_tick(cluster, 3);
    cluster_request_change(cluster, 1, MS_MEMBER_TRANSFER, 3);
    for (unsigned i = 0; i < 12; i++) {
        world_tick(cluster->worlds[1], CLUSTER_TICK_MS);
        (void)drop_timeout_now(cluster, 1, 3);
        cluster_settle(cluster);
    }
    cr_assert_eq(cluster_leader(cluster), 1);
    cr_assert_eq(cluster->worlds[1]->admin_responses, 1);
    cr_assert_neq(cluster->worlds[1]->admin_response.header.code, MS_MEMBER_OK);
    cluster_destroy(cluster);
}

/* If repeated attempts to transfer leadership to one voter fail, the leader tries another voter. */
Test(leader_transfer, stopping_leader_tries_another_transferee)
{
    struct cluster *cluster = cluster_create(3);

    cr_assert_eq(cluster_await_leader(cluster), 1);
    cluster_tick(cluster, 3);
    raftd_node_begin_shutdown(cluster->worlds[1]->node, cluster->worlds[1]->now);
    for (unsigned i = 0; i < 3; i++) {
        world_run_ok(cluster->worlds[1]);
        (void)drop_timeout_now(cluster, 1, 2);
        cluster_settle(cluster);
        world_tick(cluster->worlds[1], CLUSTER_TICK_MS);
    }
    cluster_settle(cluster);
    cr_assert_eq(cluster_leader(cluster), 3);
    cr_assert(raftd_node_can_exit(cluster->worlds[1]->node));
    cluster_destroy(cluster);
}

/*
 * The target of a leadership transfer must not campaign until it has applied a pending membership
 * change.
 */
Test(leader_transfer, stopping_leader_waits_for_transferee_to_apply_change)
{
    struct cluster *cluster = cluster_create(3);

    cr_assert_eq(cluster_await_leader(cluster), 1);
    cluster_tick(cluster, 3);
    cluster->slow_apply[2] = true;
    cluster->slow_apply[3] = true;
    cluster_request_change(cluster, 1, MS_MEMBER_ADD_LEARNER, 4);
    cluster_tick(cluster, 2);
    cr_assert_lt(cluster->worlds[2]->store.applied, cluster_status(cluster, 2).commit);
    raftd_node_begin_shutdown(cluster->worlds[1]->node, cluster->worlds[1]->now);
    cluster_settle(cluster);
    cr_assert_eq(cluster_leader(cluster), 1);
    cluster->slow_apply[2] = false;
    cluster->slow_apply[3] = false;
    cluster_settle(cluster);
    cluster_tick(cluster, 1);
    cr_assert_neq(cluster_leader(cluster), 1);
    cr_assert_neq(cluster_leader(cluster), 0);
    cr_assert(raftd_node_can_exit(cluster->worlds[1]->node));
    cluster_destroy(cluster);
}
