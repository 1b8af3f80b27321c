/*
 * Tests a member that is added with the id of a removed member.
 */
#include "tests/unit/raftd/node/cluster_fixture.h"

#define OLD_DATA_ID UINT64_C(0x01d)

/* Returns a cluster that member 1 leads, and whose member 3 was removed and added again. */
static struct cluster *with_member_3_added_again(void)
{
    struct cluster *cluster = cluster_create(3);

    (void)cluster_await_leader(cluster);
    cluster_tick(cluster, 5);
    cr_assert_eq(cluster_change(cluster, 1, MS_MEMBER_TRANSFER, 1), MS_MEMBER_OK);
    cr_assert_eq(cluster_change(cluster, 1, MS_MEMBER_REMOVE, 3), MS_MEMBER_OK);
    world_destroy(cluster->worlds[3]);
    cluster->worlds[3] = NULL;
    cluster_tick(cluster, 1);
    cr_assert_eq(cluster_change(cluster, 1, MS_MEMBER_ADD_VOTER, 3), MS_MEMBER_OK);
    cluster_tick(cluster, 2);
    return cluster;
}

/* Returns the response of member `to` to a node that claims to be member 3. */
static enum peers_rejection greet(struct cluster *cluster, node_id to, uint64_t data_id,
                                  raft_index conf_index)
{
    const struct peers_events *events = &cluster->events[to];
    const struct peers_hello hello = {
        .from = 3, .to = to, .data_id = data_id, .conf_index = conf_index, .is_new = true};
    char text[200];

    return events->validate(events->ctx, &hello, text, sizeof(text));
}

Test(node_reused_id, directory_from_before_the_addition_is_rejected)
{
    struct cluster *cluster = with_member_3_added_again();
    const raft_index added = cluster_status(cluster, 1).commit;

    for (int round = 0; round < 2; round++) {
        for (node_id to = 1; to <= 2; to++) {
            for (raft_index index = 1; index < added; index++) {
                cr_assert_eq(greet(cluster, to, OLD_DATA_ID, index), PEERS_REJECTED_DATA);
            }
            store_make_snapshot(&cluster->worlds[to]->store, 0);
            cluster_settle(cluster);
            cluster_kill_raftd(cluster, to);
            cluster_restart_raftd(cluster, to);
            (void)cluster_await_leader(cluster);
        }
    }
    cluster_join(cluster, 3);
    cluster_tick(cluster, 40);
    cluster_assert_equal(cluster);
    cluster_destroy(cluster);
}

/* Only the leader's log shows that the directory is the new one, and member 2 is down. */
Test(node_reused_id, restarted_leader_recognizes_a_new_member_with_part_of_the_log)
{
    struct cluster *cluster = with_member_3_added_again();
    struct peers_hello hello;

    cluster_kill_raftd(cluster, 2);
    cluster_join(cluster, 3);
    cluster_settle(cluster);
    cluster->stalled[3] = true;
    cluster_tick(cluster, 3);
    cluster->events[3].fill_hello(cluster->events[3].ctx, &hello);
    cluster_isolate(cluster, 3, true);
    cr_assert_gt(cluster_status(cluster, 1).last_index, cluster_status(cluster, 1).commit);

    cluster_kill_raftd(cluster, 1);
    cluster_restart_raftd(cluster, 1);
    cluster_settle(cluster);
    cr_assert_eq(greet(cluster, 1, hello.data_id, 1), PEERS_ADMITTED);
    cr_assert_eq(greet(cluster, 1, OLD_DATA_ID, 1), PEERS_REJECTED_DATA);
    cluster_destroy(cluster);
}

static void storaged_stalls(struct cluster *cluster, node_id id)
{
    cluster->stalled[id] = true;
}

/* The log has no data directory id that tells the earlier member 2 from the new one. */
Test(node_reused_id, removal_of_a_predecessor_that_never_started_is_ignored)
{
    unsigned countdown = 0;
    bool triggered;

    do {
        struct cluster *cluster = cluster_create(1);

        (void)cluster_await_leader(cluster);
        cr_assert_eq(cluster_change(cluster, 1, MS_MEMBER_ADD_LEARNER, 2), MS_MEMBER_OK);
        cr_assert_eq(cluster_change(cluster, 1, MS_MEMBER_REMOVE, 2), MS_MEMBER_OK);
        cr_assert_eq(cluster_change(cluster, 1, MS_MEMBER_ADD_LEARNER, 2), MS_MEMBER_OK);
        cluster->on_fault = storaged_stalls;
        cluster->fault_countdown[2] = ++countdown;
        cluster_join(cluster, 2);
        cluster_tick(cluster, 30);
        triggered = cluster->fault_countdown[2] == 0;
        cr_assert_eq(cluster->worlds[2]->removed_calls, 0, "stalled after %u messages", countdown);
        cluster_destroy(cluster);
    } while (triggered);
    cr_assert_gt(countdown, 3, "only %u steps", countdown);
}

/* A node that has joined serves serializable reads, which must not predate its own addition. */
Test(node_reused_id, snapshot_with_a_predecessor_does_not_complete_the_join)
{
    unsigned countdown = 0;
    struct ms_raft_status status;
    bool triggered;

    do {
        struct cluster *cluster = cluster_create(1);
        raft_index added;

        (void)cluster_await_leader(cluster);
        cr_assert_eq(cluster_change(cluster, 1, MS_MEMBER_ADD_LEARNER, 2), MS_MEMBER_OK);
        store_make_snapshot(&cluster->worlds[1]->store, 0);
        cluster_settle(cluster);
        /* Without its cache of entries, raftd must send the snapshot. */
        cluster_kill_raftd(cluster, 1);
        cluster_restart_raftd(cluster, 1);
        (void)cluster_await_leader(cluster);
        cr_assert_eq(cluster_change(cluster, 1, MS_MEMBER_REMOVE, 2), MS_MEMBER_OK);
        cr_assert_eq(cluster_change(cluster, 1, MS_MEMBER_ADD_LEARNER, 2), MS_MEMBER_OK);
        added = cluster->worlds[1]->store.applied;
        cluster->on_fault = storaged_stalls;
        cluster->fault_countdown[2] = ++countdown;
        cluster_join(cluster, 2);
        cluster_tick(cluster, 30);
        triggered = cluster->fault_countdown[2] == 0;
        cr_assert_eq(ms_status_page_read(cluster->worlds[2]->page, false, &status), MS_OK);
        cr_assert(!status.has_joined || cluster->worlds[2]->store.applied >= added,
                  "stalled after %u messages", countdown);
        cluster_destroy(cluster);
    } while (triggered);
    cr_assert(status.has_joined);
}
