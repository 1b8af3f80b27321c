/*
 * Tests that a node reports itself as unable to serve requests if and only if it really cannot
 * serve them.
 */
#include "raftd/node/private.h"
#include "tests/unit/raftd/node/cluster_fixture.h"

/* Creates a cluster of three voters and one learner, with node 1 as leader. */
static struct cluster *with_learner(void)
{
    struct cluster *cluster = cluster_create(3);

    cr_assert_eq(cluster_await_leader(cluster), 1);
    cr_assert_eq(cluster_change(cluster, 1, MS_MEMBER_ADD_LEARNER, 4), MS_MEMBER_OK);
    cluster_join(cluster, 4);
    cluster_tick(cluster, 10);
    return cluster;
}

Test(health, non_campaigning_nodes_forget_silent_leader)
{
    struct cluster *cluster = with_learner();

    cluster->stalled[3] = true;
    (void)cluster_propose(cluster, 1);
    cluster_tick(cluster, 30);
    cr_assert_eq(cluster_status(cluster, 3).leader, 1);
    cr_assert_eq(cluster_status(cluster, 4).leader, 1);
    cluster_isolate(cluster, 1, true);
    cluster_tick(cluster, 22);
    cr_assert_eq(cluster_status(cluster, 3).leader, 0,
                 "the node with a stalled disk must forget the leader");
    cr_assert_eq(cluster_status(cluster, 4).leader, 0, "the learner must forget the leader");
    cluster->stalled[3] = false;
    cluster_tick(cluster, 60);
    cr_assert_eq(cluster_status(cluster, 4).leader, cluster_await_leader(cluster));
    cluster_destroy(cluster);
}

Test(health, healthy_nodes_report_stalled_quorum)
{
    struct cluster *cluster = with_learner();

    cluster->stalled[2] = cluster->stalled[3] = true;
    (void)cluster_propose(cluster, 1);
    cluster_tick(cluster, 35);
    for (node_id id = 1; id <= 4; id++) {
        cr_assert_eq(cluster_status(cluster, id).quorum_stalled, cluster->stalled[id] ? 0u : 1u);
    }
    cluster->stalled[2] = false;
    cluster_tick(cluster, 3);
    cr_assert_eq(cluster_status(cluster, 1).quorum_stalled, 0);
    cr_assert_eq(cluster_status(cluster, 4).quorum_stalled, 0);
    cluster_destroy(cluster);
}

Test(health, slow_quorum_is_not_reported_as_stalled)
{
    struct cluster *cluster = with_learner();

    cluster->stalled[3] = true;
    for (unsigned i = 0; i < 5; i++) {
        cluster->stalled[2] = true;
        (void)cluster_propose(cluster, 1);
        /* The proposed entry stays uncommitted during all of the following ticks. */
        cluster_settle(cluster);
        cluster_tick(cluster, 15);
        cr_assert_eq(cluster_status(cluster, 1).quorum_stalled, 0);
        cluster->stalled[2] = false;
        cluster_settle(cluster);
    }
    cluster_destroy(cluster);
}

Test(health, initial_member_is_ready_only_after_data_ids_are_registered)
{
    struct cluster *cluster = cluster_create(3);

    world_settle(cluster->worlds[1]);
    /*
     * Stop the leader from applying entries, so that it cannot record all the members' data
     * directory ids. It records each id with a separate membership change, and must apply one
     * change before it starts the next.
     */
    cluster->slow_apply[1] = true;
    cr_assert_eq(cluster_await_leader(cluster), 1);
    cluster_tick(cluster, 5);
    cr_assert_eq(cluster_status(cluster, 3).catch_up_index, READ_QUEUE_UNKNOWN);
    cluster->slow_apply[1] = false;
    cluster_tick(cluster, 1);
    cr_assert_leq(cluster_status(cluster, 3).catch_up_index, cluster->worlds[3]->store.applied);
    for (size_t i = 0; i < 3; i++) {
        cr_assert_neq(cluster->worlds[3]->node->members.membership.conf.members[i].data_id, 0);
    }
    cluster_destroy(cluster);
}

Test(health, leader_with_diverged_log_is_not_followed)
{
    struct cluster *cluster = with_learner();
    const struct ms_raft_status status = cluster_status(cluster, 2);
    const struct peers_events *events = &cluster->events[2];
    const struct raft_message heartbeat = {
        .type = RAFT_MSG_HEARTBEAT, .from = 3, .to = 2, .term = status.term + 1};
    struct raft_message append = heartbeat;

    append.type = RAFT_MSG_APP;
    append.index = status.commit - 1;
    append.log_term = append.term;
    cluster_isolate(cluster, 2, true);
    events->message(events->ctx, &append);
    for (unsigned i = 0; i < 22; i++) {
        events->message(events->ctx, &heartbeat);
        cluster_tick(cluster, 1);
    }
    cr_assert_eq(cluster_status(cluster, 2).leader, 0);
    cluster_destroy(cluster);
}

Test(health, longer_log_that_differs_at_the_applied_index_is_reported_as_a_fork)
{
    struct cluster *cluster = with_learner();
    const struct ms_raft_status status = cluster_status(cluster, 2);
    const struct peers_events *events = &cluster->events[2];
    struct raft_message probe = {.type = RAFT_MSG_APP,
                                 .from = 3,
                                 .to = 2,
                                 .term = status.term + 1,
                                 .index = cluster->worlds[2]->store.applied,
                                 .log_term = status.term};

    cluster_isolate(cluster, 2, true);
    events->message(events->ctx, &probe);
    cluster_tick(cluster, 1);
    cr_assert_eq(cluster_status(cluster, 2).is_forked, 0);
    probe.log_term++;
    events->message(events->ctx, &probe);
    cluster_tick(cluster, 1);
    cr_assert_eq(cluster_status(cluster, 2).is_forked, 1);
    cluster_destroy(cluster);
}

Test(health, commit_index_of_a_former_leader_is_forgotten)
{
    struct cluster *cluster = with_learner();
    const struct ms_raft_status status = cluster_status(cluster, 4);
    const struct peers_events *events = &cluster->events[4];
    const struct raft_message append = {.type = RAFT_MSG_APP,
                                        .from = 3,
                                        .to = 4,
                                        .term = status.term + 1,
                                        .index = 900,
                                        .log_term = status.term,
                                        .commit = 900};

    for (unsigned i = 0; i < 2; i++) {
        events->message(events->ctx, &append);
        world_run_ok(cluster->worlds[4]);
    }
    cr_assert_eq(cluster_status(cluster, 4).cluster_commit, 900);
    cluster_tick(cluster, 50);
    cr_assert_eq(cluster_status(cluster, 4).cluster_commit,
                 cluster_status(cluster, cluster_await_leader(cluster)).commit);
    cluster_destroy(cluster);
}

Test(health, read_index_of_a_later_term_cannot_be_applied_already)
{
    struct cluster *cluster = with_learner();
    const struct ms_raft_status status = cluster_status(cluster, 2);
    const struct raftd_node *node = cluster->worlds[2]->node;
    const struct peers_events *events = &cluster->events[2];
    const struct raft_message heartbeat = {
        .type = RAFT_MSG_HEARTBEAT, .from = 3, .to = 2, .term = status.term + 1};
    const raft_index applied = node->storage.apply.applied;

    cr_assert(health_check_read_index(&node->health, applied, applied));
    cluster_isolate(cluster, 2, true);
    events->message(events->ctx, &heartbeat);
    cluster_tick(cluster, 1);
    cr_assert_not(health_check_read_index(&node->health, applied, applied));
    cr_assert(health_check_read_index(&node->health, applied + 1, applied));
    cluster_destroy(cluster);
}

Test(health, leader_with_lower_commit_index_is_not_followed)
{
    struct cluster *cluster = with_learner();
    const struct ms_raft_status status = cluster_status(cluster, 2);
    const struct peers_events *events = &cluster->events[2];
    const struct read_queue *reads = &cluster->worlds[2]->node->requests.reads;
    const struct raft_message heartbeat = {
        .type = RAFT_MSG_HEARTBEAT, .from = 3, .to = 2, .term = status.term};
    struct raft_message response = heartbeat;

    events->message(events->ctx, &heartbeat);
    /* In this first pass over its pending work, the node detects the new leader. */
    world_run_ok(cluster->worlds[2]);
    /* Run the node a second time, so that it sends its own ReadIndex request. */
    world_run_ok(cluster->worlds[2]);
    response.type = RAFT_MSG_READ_INDEX_RESP;
    response.index = status.commit - 1;
    response.read_id =
        (struct raft_read_id){.client_id = reads->requester_id, .seq = reads->last_seq};
    events->message(events->ctx, &response);
    world_run_ok(cluster->worlds[2]);
    cluster_isolate(cluster, 2, true);
    for (unsigned i = 0; i < 22; i++) {
        events->message(events->ctx, &heartbeat);
        cluster_tick(cluster, 1);
    }
    cr_assert_eq(cluster_status(cluster, 2).leader, 0);
    cluster_destroy(cluster);
}

Test(health, peer_is_active_while_messages_arrive)
{
    struct cluster *cluster = cluster_create(3);
    struct raftd_node *node = cluster->worlds[1]->node;

    cr_assert_eq(cluster_await_leader(cluster), 1);
    cluster_tick(cluster, 3);
    cr_assert(health_peer_is_active(&node->health, 2, node->env.now));
    cr_assert_not(health_peer_is_active(&node->health, 4, node->env.now),
                  "an unknown peer must not be active");
    for (unsigned i = 0; i < 11; i++) { /* Tick only node 1, for longer than an election timeout. */
        world_tick(cluster->worlds[1], CLUSTER_TICK_MS);
    }
    cr_assert(cluster->worlds[1]->network.connected[2], "the connection must still be open");
    cr_assert_not(health_peer_is_active(&node->health, 2, node->env.now));
    cluster_destroy(cluster);
}
