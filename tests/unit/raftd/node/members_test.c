/*
 * Tests adding and removing members, including members that are offline during the change.
 */
#include "raftd/node/private.h"
#include "tests/unit/raftd/node/cluster_fixture.h"

/* The leader learns from the health reports which members work. */
static struct cluster *create(size_t size)
{
    struct cluster *cluster = cluster_create(size);

    cluster->delivers_reports = true;
    return cluster;
}

/* Makes the leader propose a removal in this very iteration, without testing the voters first. */
static void remove_at_once(struct cluster *cluster, node_id id)
{
    const node_id leader = cluster_leader(cluster);

    cluster->worlds[leader]->node->env.config.strict_reconfig_check = 0;
    cluster_request_change(cluster, leader, MS_MEMBER_REMOVE, id);
}

static size_t members_at(const struct cluster *cluster, node_id id)
{
    return cluster_status(cluster, id).member_count;
}

Test(node_members, data_dirs_are_registered)
{
    struct cluster *cluster = create(3);
    struct ms_conf_state conf;

    (void)cluster_await_leader(cluster);
    cluster_tick(cluster, 5);
    for (node_id id = 1; id <= 3; id++) {
        const struct fake_conf *stored = &cluster->worlds[id]->store.conf;

        cr_assert_eq(ms_conf_state_decode(stored->bytes, stored->len_bytes, &conf), MS_OK);
        cr_assert_neq(conf.cluster_id, 0);
        for (uint32_t i = 0; i < 3; i++) {
            cr_assert_eq(conf.members[i].data_id, 0xda7a0000 + conf.members[i].id);
        }
    }
    cluster_destroy(cluster);
}

Test(node_members, new_member_gets_the_whole_log_and_votes)
{
    struct cluster *cluster = create(3);
    uint64_t op;

    (void)cluster_await_leader(cluster);
    (void)cluster_propose(cluster, 1);
    cr_assert_eq(cluster_change(cluster, 2, MS_MEMBER_ADD_VOTER, 4), MS_MEMBER_OK);
    cr_assert_eq(members_at(cluster, 2), 4);
    cluster_join(cluster, 4);
    cr_assert_eq(cluster->worlds[4]->network.member_count, 0);
    cluster_tick(cluster, 10);
    cluster_assert_equal(cluster);
    cr_assert_eq(members_at(cluster, 4), 4);
    op = cluster_propose(cluster, 4);
    cluster_tick(cluster, 1);
    cr_assert_eq(cluster_count_op(cluster, 1, op), 1);
    /* With node 3 partitioned from the other nodes, the new member is needed for the quorum. */
    cluster_isolate(cluster, 3, true);
    op = cluster_propose(cluster, 1);
    cluster_tick(cluster, 1);
    cr_assert_eq(cluster_count_op(cluster, 4, op), 1);
    cluster_destroy(cluster);
}

/*
 * A membership request arrives during an election, so the new leader handles it before it has heard
 * from all members. The leader must wait for them instead of rejecting the request.
 */
Test(node_members, new_leader_waits_for_contact_with_members)
{
    struct cluster *cluster = create(3);
    const struct world *leader;

    cluster_isolate(cluster, 3, true);
    cluster_request_change(cluster, 1, MS_MEMBER_ADD_VOTER, 4);
    cluster_request_change(cluster, 2, MS_MEMBER_ADD_VOTER, 4);
    leader = cluster->worlds[cluster_await_leader(cluster)];
    cr_assert_eq(leader->admin_responses, 0, "%s", leader->admin_response.text);
    cluster_isolate(cluster, 3, false);
    cluster_tick(cluster, 50);
    cr_assert_eq(members_at(cluster, 3), 4);
    cluster_destroy(cluster);
}

/*
 * A new member must serve reads as soon as it has applied a configuration that includes the leader.
 * Until then, its Raft core drops the leader's ReadIndex responses.
 */
Test(node_members, new_member_reads_as_soon_as_it_has_the_log)
{
    struct cluster *cluster = create(3);

    (void)cluster_await_leader(cluster);
    cluster_tick(cluster, 5);
    cr_assert_eq(cluster_change(cluster, 1, MS_MEMBER_ADD_VOTER, 4), MS_MEMBER_OK);
    cluster_join(cluster, 4);
    api_read(cluster->worlds[4], 0, 7);
    cluster_tick(cluster, 3);
    cr_assert_eq(members_at(cluster, 4), 4);
    cr_assert_gt(api_expect_read(cluster->worlds[4], 0, 7).index, 0);
    cluster_destroy(cluster);
}

/*
 * The second node starts as a learner. If it started as a voter and its URL were wrong, the first
 * node would lose its quorum.
 */
Test(node_members, second_voter_is_learner_until_caught_up)
{
    struct cluster *cluster = create(1);
    uint64_t op;

    (void)cluster_await_leader(cluster);
    cr_assert_eq(cluster_change(cluster, 1, MS_MEMBER_ADD_VOTER, 2), MS_MEMBER_OK);
    cluster_tick(cluster, 20);
    op = cluster_propose(cluster, 1);
    cluster_tick(cluster, 1);
    cr_assert_eq(cluster_count_op(cluster, 1, op), 1);
    cr_assert_eq(cluster_status(cluster, 1).members[1].role, MS_MEMBER_LEARNER);
    cluster_kill_raftd(cluster, 1);
    cluster_restart_raftd(cluster, 1);
    (void)cluster_await_leader(cluster);
    cluster_join(cluster, 2);
    cluster_tick(cluster, 30);
    cr_assert_eq(cluster_status(cluster, 1).members[1].role, MS_MEMBER_VOTER);
    cluster_assert_equal(cluster);
    cluster_destroy(cluster);
}

/*
 * The learner has almost the whole log, but it is stalled. If it were promoted to a voter, it would
 * block all commits.
 */
Test(node_members, stalled_learner_is_not_promoted)
{
    struct cluster *cluster = create(1);
    struct world *voter = cluster->worlds[1];

    (void)cluster_await_leader(cluster);
    cr_assert_eq(cluster_change(cluster, 1, MS_MEMBER_ADD_LEARNER, 2), MS_MEMBER_OK);
    cluster_join(cluster, 2);
    for (unsigned i = 0; i < 50; i++) {
        (void)cluster_propose(cluster, 1);
    }
    cluster_tick(cluster, 20);
    cluster->stalled[2] = true;
    (void)cluster_propose(cluster, 1);
    cluster_tick(cluster, 1);
    cluster_request_change(cluster, 1, MS_MEMBER_PROMOTE, 2);
    cluster_tick(cluster, 110);
    cr_assert_eq(voter->admin_responses, 2);
    cr_assert_eq(voter->admin_response.header.code, MS_MEMBER_NOT_READY);
    cr_assert_not_null(strstr(voter->admin_response.text, "cannot store"));
    cluster->stalled[2] = false;
    cluster_tick(cluster, 10);
    cr_assert_eq(cluster_change(cluster, 1, MS_MEMBER_PROMOTE, 2), MS_MEMBER_OK);
    cluster_destroy(cluster);
}

Test(node_members, stalled_learner_in_idle_cluster_is_not_promoted)
{
    struct cluster *cluster = create(1);
    raft_index last;

    (void)cluster_await_leader(cluster);
    cr_assert_eq(cluster_change(cluster, 1, MS_MEMBER_ADD_LEARNER, 2), MS_MEMBER_OK);
    cluster_join(cluster, 2);
    cluster_tick(cluster, 20);
    last = cluster_status(cluster, 1).last_index;
    cluster->stalled[2] = true;
    cr_assert_eq(cluster_change(cluster, 1, MS_MEMBER_PROMOTE, 2), MS_MEMBER_NOT_READY);
    cr_assert_eq(cluster_status(cluster, 1).last_index, last + 1,
                 "one empty entry must suffice for all catch-up rounds");
    cluster->stalled[2] = false;
    cluster_tick(cluster, 20);
    cluster_request_change(cluster, 1, MS_MEMBER_PROMOTE, 2);
    cluster_tick(cluster, 2);
    cr_assert_eq(cluster_status(cluster, 1).members[1].role, MS_MEMBER_VOTER);
    cluster_destroy(cluster);
}

/*
 * After the leader restarts, it must read the older entries from disk to send them to the learner.
 */
Test(node_members, learner_gets_entries_from_before_leader_restart)
{
    struct cluster *cluster = create(1);

    (void)cluster_await_leader(cluster);
    (void)cluster_propose(cluster, 1);
    cluster_kill_raftd(cluster, 1);
    cluster_restart_raftd(cluster, 1);
    (void)cluster_await_leader(cluster);
    cr_assert_eq(cluster_change(cluster, 1, MS_MEMBER_ADD_LEARNER, 2), MS_MEMBER_OK);
    cluster_join(cluster, 2);
    cluster_tick(cluster, 10);
    cluster_assert_equal(cluster);

    cluster_isolate(cluster, 2, true);
    (void)cluster_propose(cluster, 1);
    cluster_settle(cluster);
    store_make_snapshot(&cluster->worlds[1]->store, 0);
    cluster_settle(cluster);
    cluster_kill_raftd(cluster, 1);
    cluster_restart_raftd(cluster, 1);
    (void)cluster_await_leader(cluster);
    cluster_isolate(cluster, 2, false);
    cluster_tick(cluster, 40);
    cluster_assert_equal(cluster);
    cr_assert_eq(cluster->snapshots, 1);
    cluster_destroy(cluster);
}

/*
 * A new node reuses the id of an initial member, and has received only the first log entry. The
 * configuration in that entry lists this id as the only voter. The id there refers to the former
 * member, so the new node must not elect itself.
 */
Test(node_members, replacement_for_initial_member_does_not_elect_itself)
{
    struct cluster *cluster = create(1);
    struct world *world = cluster->worlds[1];

    (void)cluster_await_leader(cluster);
    cluster_kill_raftd(cluster, 1);
    world->data_dirs_lost = 1;
    world->config.join = 1;
    cluster_restart_raftd(cluster, 1);
    cluster_tick(cluster, 40);
    cr_assert_eq(members_at(cluster, 1), 1);
    cr_assert_eq(cluster_leader(cluster), 0);

    cluster_kill_raftd(cluster, 1);
    world->data_dirs_lost = 0;
    cluster_restart_raftd(cluster, 1);
    cluster_tick(cluster, 40);
    cr_assert_eq(cluster_leader(cluster), 1);
    cluster_destroy(cluster);
}

/* The existing snapshot predates the new member, so the leader must create a new snapshot. */
Test(node_members, new_member_gets_snapshot_that_includes_it)
{
    struct cluster *cluster = create(3);
    raft_index before;

    (void)cluster_await_leader(cluster);
    cluster_tick(cluster, 3);
    for (unsigned i = 0; i < 20; i++) {
        (void)cluster_propose(cluster, 1);
    }
    cluster_settle(cluster);
    store_make_snapshot(&cluster->worlds[1]->store, 2);
    before = cluster->worlds[1]->store.snapshot.index;
    cluster_settle(cluster);
    /*
     * Restart raftd to clear its cache of log entries. It must then send a snapshot instead of the
     * compacted entries.
     */
    cluster_kill_raftd(cluster, 1);
    cluster_restart_raftd(cluster, 1);
    cluster_tick(cluster, 1);
    cr_assert_eq(cluster_await_leader(cluster), 1);
    cr_assert_eq(cluster_change(cluster, 1, MS_MEMBER_ADD_LEARNER, 4), MS_MEMBER_OK);
    cluster_join(cluster, 4);
    cluster_tick(cluster, 40);
    cr_assert_eq(cluster->snapshots, 1, "%ju", (uintmax_t)cluster->snapshots);
    cr_assert_gt(cluster->worlds[1]->store.snapshot.index, before);
    cluster_assert_equal(cluster);
    cr_assert_eq(members_at(cluster, 4), 4);
    cr_assert_eq(cluster_change(cluster, 1, MS_MEMBER_PROMOTE, 4), MS_MEMBER_OK);
    cr_assert_eq(cluster_status(cluster, 4).members[3].role, MS_MEMBER_VOTER);
    cluster_destroy(cluster);
}

Test(node_members, removed_follower_exits)
{
    struct cluster *cluster = create(3);

    (void)cluster_await_leader(cluster);
    cr_assert_eq(cluster_change(cluster, 1, MS_MEMBER_REMOVE, 3), MS_MEMBER_OK);
    cluster_tick(cluster, 30);
    cr_assert_eq(cluster->worlds[3]->removed_calls, 1);
    cr_assert_eq(members_at(cluster, 1), 2);
    cr_assert_eq(cluster->worlds[1]->removed_calls, 0);
    cluster_destroy(cluster);
}

/*
 * A removed node must reject proposals, because it would never receive the results of the proposals
 * that it forwards.
 */
Test(node_members, removed_follower_rejects_proposals)
{
    struct cluster *cluster = create(3);
    struct ms_ipc_message message;
    uint64_t op;

    (void)cluster_await_leader(cluster);
    cluster_tick(cluster, 5);
    op = cluster_propose(cluster, 3);
    cluster_settle(cluster);
    cr_assert_eq(cluster_count_op(cluster, 1, op), 1);
    cr_assert_not(api_next_response(cluster->worlds[3], 0, &message));

    cr_assert_eq(cluster_change(cluster, 1, MS_MEMBER_REMOVE, 3), MS_MEMBER_OK);
    cluster_tick(cluster, 2);
    cr_assert(api_next_response(cluster->worlds[3], 0, &message), "no response");
    cr_assert_eq(message.type, MS_IPC_PROPOSALS_LOST);
    op = cluster_propose(cluster, 3);
    cluster_settle(cluster);
    api_expect_rejection(cluster->worlds[3], 0, op, MS_REJECTED_REMOVED);
    cr_assert_eq(cluster_count_op(cluster, 1, op), 0);
    cluster_destroy(cluster);
}

Test(node_members, leader_transfers_leadership_before_removal)
{
    struct cluster *cluster = create(3);
    node_id leader;

    cr_assert_eq(cluster_await_leader(cluster), 1);
    cluster_tick(cluster, 3);
    cr_assert_eq(cluster_change(cluster, 1, MS_MEMBER_REMOVE, 1), MS_MEMBER_OK);
    leader = cluster_leader(cluster);
    cr_assert(leader == 2 || leader == 3);
    cr_assert_eq(members_at(cluster, leader), 2);
    cluster_tick(cluster, 30);
    cr_assert_eq(cluster->worlds[1]->removed_calls, 1);
    cr_assert_eq(cluster_leader(cluster), leader);
    cluster_destroy(cluster);
}

Test(node_members, two_node_cluster_shrinks_to_one)
{
    struct cluster *cluster = create(2);
    uint64_t op;

    cr_assert_eq(cluster_await_leader(cluster), 1);
    cluster_tick(cluster, 3);
    cr_assert_eq(cluster_change(cluster, 1, MS_MEMBER_REMOVE, 1), MS_MEMBER_OK);
    cluster_tick(cluster, 30);
    cr_assert_eq(cluster->worlds[1]->removed_calls, 1);
    cr_assert_eq(cluster_status(cluster, 2).sole_voter, 1);
    op = cluster_propose(cluster, 2);
    cluster_settle(cluster);
    cr_assert_eq(cluster_count_op(cluster, 2, op), 1);
    cluster_destroy(cluster);
}

Test(node_members, last_voter_learns_committed_removal_from_removed_node)
{
    struct cluster *cluster = create(2);

    cr_assert_eq(cluster_await_leader(cluster), 1);
    cluster_tick(cluster, 15);
    cluster->stalled[2] = true;
    remove_at_once(cluster, 2);
    cluster_tick(cluster, 1);
    /* Node 1 has the entry that removes node 2, but never records that the entry is committed. */
    cluster->stalled[1] = true;
    cluster->stalled[2] = false;
    cluster_tick(cluster, 5);
    cr_assert_eq(cluster->worlds[2]->removed_calls, 1);
    for (node_id id = 1; id <= 2; id++) {
        cluster_kill_raftd(cluster, id);
        cluster_kill_store(cluster, id);
        world_renew_page(cluster->worlds[id]);
    }
    cluster->stalled[1] = false;
    cluster_start_node(cluster, 1);
    cluster_tick(cluster, 50);
    cr_assert_eq(cluster_leader(cluster), 0);

    cluster->worlds[2]->config.join = 1;
    cluster->worlds[2]->config.join_index = 1; /* The supervisor has recorded the removal. */
    cluster->worlds[2]->removed_calls = 0;
    cluster_start_node(cluster, 2);
    cr_assert_eq(cluster_await_leader(cluster), 1);
    cr_assert_eq(members_at(cluster, 1), 1);
    cr_assert_eq(cluster->worlds[2]->removed_calls, 0);
    cluster_tick(cluster, 110);
    cr_assert_eq(cluster->worlds[2]->removed_calls, 1);
    cluster_destroy(cluster);
}

Test(node_members, data_dir_of_a_removed_member_is_rejected_at_the_next_start)
{
    struct cluster *cluster = create(3);
    struct world *world;

    (void)cluster_await_leader(cluster);
    cr_assert_eq(cluster_change(cluster, 1, MS_MEMBER_REMOVE, 3), MS_MEMBER_OK);
    cluster_tick(cluster, 3);
    world = cluster->worlds[3];
    cluster_kill_raftd(cluster, 3);
    cluster_kill_store(cluster, 3);
    cr_assert_eq(world_try_create_node(world), MS_OK);
    world_start_store(world);
    cr_assert_eq(world_run(world), MS_EINVAL);
    cr_assert_not_null(strstr(world->err.text, "removed"), "%s", world->err.text);
    cluster_destroy(cluster);
}

/* If raftd crashes while a removed node shuts down, the next raftd completes the shutdown. */
Test(node_members, removed_member_exits_gracefully_after_raftd_crash)
{
    struct cluster *cluster = create(3);

    (void)cluster_await_leader(cluster);
    cr_assert_eq(cluster_change(cluster, 1, MS_MEMBER_REMOVE, 3), MS_MEMBER_OK);
    cluster_settle(cluster);
    cr_assert_eq(cluster->worlds[3]->removed_calls, 0);
    cluster_kill_raftd(cluster, 3);
    cluster_restart_raftd(cluster, 3);
    cluster_tick(cluster, 30);
    cr_assert_eq(cluster->worlds[3]->removed_calls, 1);
    cluster_destroy(cluster);
}

/*
 * A node that was started with --join is later removed, and its raftd crashes. The restarted raftd
 * must recognize the removal, and must not conclude that the node is still waiting to be added.
 */
Test(node_members, removed_joiner_exits_gracefully_after_raftd_crash)
{
    struct cluster *cluster = create(3);

    (void)cluster_await_leader(cluster);
    cluster_tick(cluster, 5);
    cr_assert_eq(cluster_change(cluster, 1, MS_MEMBER_ADD_VOTER, 4), MS_MEMBER_OK);
    cluster_join(cluster, 4);
    cluster_tick(cluster, 10);
    remove_at_once(cluster, 4);
    cluster_settle(cluster);
    cr_assert_eq(members_at(cluster, 4), 3);
    cr_assert_eq(cluster->worlds[4]->removed_calls, 0);
    cluster_kill_raftd(cluster, 4);
    cluster_restart_raftd(cluster, 4);
    cluster_tick(cluster, 30);
    cr_assert_eq(cluster->worlds[4]->removed_calls, 1);
    cluster_destroy(cluster);
}

/*
 * A member's raftd crashes before it receives the entry that removes the member. The restarted
 * raftd learns of the removal when a peer rejects its connection.
 */
Test(node_members, member_learns_of_removal_after_raftd_crash)
{
    struct cluster *cluster = create(3);

    (void)cluster_await_leader(cluster);
    cluster_tick(cluster, 5);
    cluster->stalled[3] = true;
    remove_at_once(cluster, 3);
    cluster_settle(cluster);
    cr_assert_eq(members_at(cluster, 1), 2);
    cr_assert_eq(members_at(cluster, 3), 3);
    cluster_kill_raftd(cluster, 3);
    cluster->stalled[3] = false;
    cluster_restart_raftd(cluster, 3);
    cluster_settle(cluster);
    cr_assert_eq(cluster->worlds[3]->removed_calls, 1);
    cluster_destroy(cluster);
}

/*
 * A lagging member must respond to a leader even if the member's outdated membership does not list
 * that leader.
 */
Test(node_members, lagging_member_follows_leader_outside_its_membership)
{
    struct cluster *cluster = create(2);

    (void)cluster_await_leader(cluster);
    cluster_tick(cluster, 3);
    cr_assert_eq(cluster_change(cluster, 1, MS_MEMBER_ADD_LEARNER, 3), MS_MEMBER_OK);
    cluster_join(cluster, 3);
    cluster_tick(cluster, 10);
    cr_assert_eq(cluster_change(cluster, 1, MS_MEMBER_PROMOTE, 3), MS_MEMBER_OK);
    cluster_isolate(cluster, 2, true);
    cr_assert_eq(cluster_change(cluster, 1, MS_MEMBER_ADD_LEARNER, 4), MS_MEMBER_OK);
    cluster_join(cluster, 4);
    for (node_id id = 1; id <= 4; id++) {
        cluster->blocked[2][id] = cluster->blocked[id][2] = true;
    }
    cluster_tick(cluster, 10);
    cr_assert_eq(cluster_change(cluster, 1, MS_MEMBER_PROMOTE, 4), MS_MEMBER_OK);
    cr_assert_eq(cluster_change(cluster, 1, MS_MEMBER_TRANSFER, 4), MS_MEMBER_OK);
    cluster_tick(cluster, 3);
    cr_assert_eq(cluster_leader(cluster), 4);
    cluster_isolate(cluster, 2, false);
    /*
     * Cut member 2 off from all members except the leader. Member 2 has not yet learned that the
     * leader was added to the cluster.
     */
    cluster->blocked[2][1] = cluster->blocked[1][2] = true;
    cluster->blocked[2][3] = cluster->blocked[3][2] = true;
    cluster_tick(cluster, 40);
    cluster_assert_equal(cluster);
    cr_assert_eq(members_at(cluster, 2), 4);
    cluster_destroy(cluster);
}

/*
 * A removed node waits a limited time before it exits, so that it can apply the entry that removes
 * it. If it is restarted later, it then knows that it was removed.
 */
Test(node_members, removed_member_waits_for_removal_to_be_applied)
{
    struct cluster *cluster = create(3);

    (void)cluster_await_leader(cluster);
    cluster_tick(cluster, 5);
    ms_link_fini(&cluster->worlds[3]->store.apply); /* Node 3 writes its log but applies nothing. */
    cr_assert_eq(cluster_change(cluster, 1, MS_MEMBER_REMOVE, 3), MS_MEMBER_OK);
    cluster_tick(cluster, 10);
    cr_assert_eq(cluster->worlds[3]->removed_calls, 0);
    cluster_tick(cluster, 20);
    cr_assert_eq(cluster->worlds[3]->removed_calls, 1);
    cluster_destroy(cluster);
}

static void storaged_stalls(struct cluster *cluster, node_id id)
{
    cluster->stalled[id] = true;
}

/*
 * A new member replays a log that contains the removal of an earlier member with the same id. It
 * must not conclude that it was removed itself.
 */
Test(node_members, readded_member_ignores_removal_of_predecessor)
{
    unsigned countdown = 0;
    bool triggered;

    do {
        struct cluster *cluster = create(3);

        (void)cluster_await_leader(cluster);
        cluster_tick(cluster, 5);
        cr_assert_eq(cluster_change(cluster, 1, MS_MEMBER_REMOVE, 3), MS_MEMBER_OK);
        world_destroy(cluster->worlds[3]);
        cluster->worlds[3] = NULL;
        cluster_tick(cluster, 1);
        cr_assert_eq(cluster_change(cluster, 1, MS_MEMBER_ADD_VOTER, 3), MS_MEMBER_OK);
        cluster->on_fault = storaged_stalls;
        cluster->fault_countdown[3] = ++countdown;
        cluster_join(cluster, 3);
        cluster_tick(cluster, 8);
        triggered = cluster->fault_countdown[3] == 0;
        cluster->fault_countdown[3] = 0;
        cluster->stalled[3] = false;
        store_send_durable(&cluster->worlds[3]->store);
        store_send_done(&cluster->worlds[3]->store);
        cluster_tick(cluster, 20);
        cr_assert_eq(cluster->worlds[3]->removed_calls, 0, "stalled after %u messages", countdown);
        cluster_assert_equal(cluster);
        cluster_destroy(cluster);
    } while (triggered);
    cr_assert_gt(countdown, 5, "only %u steps", countdown);
}

/* A single node starts even if its peer port is in use, but cannot add members. */
Test(node_members, node_without_listener_rejects_member_add)
{
    struct cluster *cluster = cluster_allocate(1);
    struct world *world = cluster_add_world(cluster, 1);

    cr_assert_eq(world_try_create_node(world), MS_OK);
    world_start_store(world);
    cluster_tick(cluster, 1);
    cluster_request_change(cluster, 1, MS_MEMBER_ADD_LEARNER, 2);
    world_settle(world);
    cr_assert_eq(world->admin_responses, 1, "no response");
    cr_assert_eq(world->admin_response.header.code, MS_MEMBER_NOT_READY);
    cr_assert_not_null(strstr(world->admin_response.text, "not listening for peers"), "%s",
                       world->admin_response.text);
    cr_assert_eq(members_at(cluster, 1), 1);
    cluster_destroy(cluster);
}

Test(node_members, node_without_listener_cannot_join)
{
    struct world *world = world_create();

    world->config.join = 1;
    cr_assert_eq(world_try_create_node(world), MS_OK);
    world_start_store(world);
    cr_assert_eq(world_run(world), MS_EINVAL);
    cr_assert_not_null(strstr(world->err.text, "peer URL"), "%s", world->err.text);
    world_destroy(world);
}

Test(node_members, node_without_listener_cannot_run_in_cluster)
{
    struct cluster *cluster = cluster_allocate(2);
    struct world *world = cluster_add_world(cluster, 1);

    cr_assert_eq(world_try_create_node(world), MS_OK);
    world_start_store(world);
    do {
        if (store_write(&world->store, 100) > 0) {
            store_send_durable(&world->store);
        }
        if (store_apply(&world->store, 100) > 0) {
            store_send_done(&world->store);
        }
    } while (raftd_node_run(world->node, world->now, &world->err) != MS_EINVAL);
    cr_assert_not_null(strstr(world->err.text, "peer URL"), "%s", world->err.text);
    cluster_destroy(cluster);
}
