/*
 * Tests leader leases in a cluster, and the conditions under which another node may be elected.
 */
#include "raftd/node/private.h"
#include "tests/unit/raftd/node/cluster_fixture.h"

static struct cluster *create(void)
{
    struct cluster *cluster = cluster_allocate(3);

    cluster->config.read_mode = MS_READ_LEASE;
    for (node_id id = 1; id <= 3; id++) {
        (void)cluster_add_world(cluster, id);
        cluster_start_node(cluster, id);
    }
    cr_assert_eq(cluster_await_leader(cluster), 1);
    /*
     * Wait until the leader has recorded each member's data directory id in the membership.
     * Recording an id is a membership change, which revokes the leader lease.
     */
    cluster_tick(cluster, 5);
    return cluster;
}

static bool has_lease(const struct cluster *cluster, node_id id)
{
    return cluster_status(cluster, id).lease_end_ns > cluster->worlds[id]->now.ns;
}

/*
 * Asserts that no node holds a leader lease while a newer leader exists. All nodes in the test
 * share one clock.
 */
static void check_leases(const struct cluster *cluster)
{
    for (node_id id = 1; id <= cluster->size; id++) {
        for (node_id other = 1; has_lease(cluster, id) && other <= cluster->size; other++) {
            const struct ms_raft_status status = cluster_status(cluster, other);

            cr_assert(
                other == id || !cluster_is_up(cluster, other) || status.role != MS_RAFT_LEADER ||
                    status.term < cluster_status(cluster, id).term,
                "node %ju leads although node %ju has a lease", (uintmax_t)other, (uintmax_t)id);
        }
    }
}

Test(node_lease, leader_holds_and_renews_lease)
{
    struct cluster *cluster = create();

    for (unsigned i = 0; i < 30; i++) {
        cluster_tick(cluster, 1);
        cr_assert(has_lease(cluster, 1));
        cr_assert_not(has_lease(cluster, 2));
        cr_assert_not(has_lease(cluster, 3));
    }
    cluster_destroy(cluster);
}

Test(node_lease, no_lease_is_published_in_safe_mode)
{
    struct cluster *cluster = cluster_create(3);

    cr_assert_eq(cluster_await_leader(cluster), 1);
    cluster_tick(cluster, 5);
    cr_assert_eq(cluster_status(cluster, 1).lease_end_ns, 0);
    cluster_destroy(cluster);
}

Test(node_lease, lease_expires_before_new_leader_is_elected)
{
    struct cluster *cluster = create();

    cluster_tick(cluster, 3);
    cluster_isolate(cluster, 1, true);
    for (unsigned i = 0; i < 100; i++) {
        cluster_tick(cluster, 1);
        check_leases(cluster);
    }
    cr_assert_not(has_lease(cluster, 1));
    cr_assert_neq(cluster_leader(cluster), 1);
    cr_assert(has_lease(cluster, cluster_leader(cluster)));
    cluster_destroy(cluster);
}

/*
 * Creates a cluster whose nodes have different settings, as during a rolling change of options. The
 * leader uses lease reads and has a longer election timeout than the other nodes.
 */
static struct cluster *create_mixed(bool all_lease)
{
    struct cluster *cluster = cluster_allocate(3);

    for (node_id id = 1; id <= 3; id++) {
        struct ms_config *config = &cluster_add_world(cluster, id)->config;

        config->read_mode = id == 1 || all_lease ? MS_READ_LEASE : MS_READ_SAFE;
        config->election_timeout_ms *= id == 1 ? 5 : 1;
        cluster_start_node(cluster, id);
    }
    cr_assert_eq(cluster_await_leader(cluster), 1);
    cluster_tick(cluster, 30);
    return cluster;
}

Test(node_lease, lease_does_not_exceed_voter_guarantee)
{
    struct cluster *cluster = create_mixed(true);

    cr_assert(has_lease(cluster, 1));
    cluster_isolate(cluster, 1, true);
    for (unsigned i = 0; i < 50; i++) {
        cluster_tick(cluster, 1);
        check_leases(cluster);
    }
    cr_assert_neq(cluster_leader(cluster), 1);
    cluster_destroy(cluster);
}

Test(node_lease, voters_without_lease_reads_grant_no_lease)
{
    struct cluster *cluster = create_mixed(false);

    cr_assert_not(has_lease(cluster, 1));
    cluster_destroy(cluster);
}

/*
 * A follower promises not to vote during the leader's lease. A restarted follower does not remember
 * that promise, but must still keep it.
 */
Test(node_lease, restarted_follower_honors_guarantee)
{
    struct cluster *cluster = create();

    cluster_tick(cluster, 3);
    /*
     * Partition node 3 from the leader, so that it campaigns. It would win if node 2 voted for it.
     */
    cluster->blocked[1][3] = cluster->blocked[3][1] = true;
    for (unsigned i = 0; i < 40; i++) {
        cluster_tick(cluster, 1);
        if (i % 7 == 0) {
            cluster_kill_raftd(cluster, 2);
            cluster_restart_raftd(cluster, 2);
        }
        check_leases(cluster);
    }
    cluster_destroy(cluster);
}

/*
 * Makes node 3 request node 2's vote while the leader's lease is valid. Node 2's Raft core would
 * ignore the request as long as it has a leader. To make that core forget its leader, node 3 first
 * sends it a pre-vote rejection with a higher term.
 */
static void request_vote_from_node_2(struct cluster *cluster)
{
    const struct ms_raft_status status = cluster_status(cluster, 2);
    const struct peers_events *events = &cluster->events[2];
    const struct raft_message rejection = {.type = RAFT_MSG_PRE_VOTE_RESP,
                                           .from = 3,
                                           .to = 2,
                                           .term = status.term + 1,
                                           .reject = true};
    const struct raft_message request = {.type = RAFT_MSG_VOTE,
                                         .from = 3,
                                         .to = 2,
                                         .term = status.term + 2,
                                         .index = status.last_index,
                                         .log_term = status.term};

    events->message(events->ctx, &rejection);
    events->message(events->ctx, &request);
    world_run_ok(cluster->worlds[2]);
}

Test(node_lease, follower_honors_guarantee_in_later_term)
{
    struct cluster *cluster = create();

    cluster_tick(cluster, 3);
    cluster_isolate(cluster, 1, true);
    cluster_tick(cluster, 5);
    request_vote_from_node_2(cluster);
    cr_assert(has_lease(cluster, 1));
    cr_assert_eq(cluster->worlds[2]->node->env.basic.vote, 0);
    cluster_tick(cluster, 60);
    cr_assert_neq(cluster_await_leader(cluster), 1);
    cluster_destroy(cluster);
}

Test(node_lease, follower_gives_no_guarantee_after_voting)
{
    struct cluster *cluster = create();
    const struct world *second = cluster->worlds[2];
    const struct raft_message heartbeat = {
        .type = RAFT_MSG_HEARTBEAT, .from = 1, .to = 2, .term = cluster_status(cluster, 2).term};

    cluster_isolate(cluster, 2, true);
    cluster_tick(cluster, 12);
    cluster_isolate(cluster, 2, false);
    cluster_settle(cluster);
    cluster->events[2].message(cluster->events[2].ctx, &heartbeat);
    request_vote_from_node_2(cluster);
    cr_assert_eq(second->node->env.basic.vote, 3);
    cr_assert_eq(second->network.messages[0].type, RAFT_MSG_HEARTBEAT_RESP);
    cr_assert_eq(second->network.messages[0].lease_guarantee_ms, 0);
    cluster_destroy(cluster);
}

Test(node_lease, lease_is_revoked_before_leadership_transfer)
{
    struct cluster *cluster = create();

    cluster_tick(cluster, 3);
    cr_assert(has_lease(cluster, 1));
    raftd_node_begin_shutdown(cluster->worlds[1]->node, cluster->worlds[1]->now);
    world_run_ok(cluster->worlds[1]);
    cr_assert_gt(cluster->worlds[1]->network.message_count, 0);
    cr_assert_not(has_lease(cluster, 1), "the lease must be revoked before MsgTimeoutNow is sent");
    cluster_settle(cluster);
    check_leases(cluster);
    cluster_destroy(cluster);
}

Test(node_lease, lease_is_revoked_when_disk_stalls)
{
    struct cluster *cluster = create();

    cluster_tick(cluster, 3);
    cluster->stalled[1] = true;
    (void)cluster_propose(cluster, 1);
    for (unsigned i = 0; i < 30; i++) {
        cluster_tick(cluster, 1);
        check_leases(cluster);
    }
    cr_assert_not(has_lease(cluster, 1));
    cluster_destroy(cluster);
}

Test(node_lease, restarted_leader_has_no_lease_until_reelected)
{
    struct cluster *cluster = create();

    cluster_tick(cluster, 3);
    cr_assert(has_lease(cluster, 1));
    cluster_kill_raftd(cluster, 1);
    cluster_restart_raftd(cluster, 1);
    world_run_ok(cluster->worlds[1]);
    cr_assert_eq(cluster_status(cluster, 1).lease_end_ns, 0);
    cluster_tick(cluster, 3);
    cr_assert_eq(cluster_leader(cluster), 1, "the restarted leader must be re-elected immediately");
    cr_assert(has_lease(cluster, 1));
    cluster_destroy(cluster);
}

Test(node_lease, no_other_leader_exists_during_lease)
{
    uint64_t seed = test_seed("node_lease");
    struct cluster *cluster = create();

    for (unsigned i = 0; i < 1500; i++) {
        const node_id id = 1 + test_random_below(&seed, 3);
        const uint64_t what = test_random_below(&seed, 30);

        if (what == 0) {
            cluster_kill_raftd(cluster, id);
            cluster_restart_raftd(cluster, id);
        } else if (what < 3) {
            cluster_isolate(cluster, id, true);
        } else if (what < 5) {
            cluster->blocked[id][1 + test_random_below(&seed, 3)] = true;
        } else if (what < 8) {
            memset(cluster->blocked, 0, sizeof(cluster->blocked));
        } else if (what == 8) {
            cluster->stalled[id] = !cluster->stalled[id];
        } else if (what == 9) {
            raftd_node_begin_shutdown(cluster->worlds[id]->node, cluster->worlds[id]->now);
        }
        cluster_tick(cluster, 1);
        check_leases(cluster);
    }
    cluster_destroy(cluster);
}

/*
 * Node 2 acknowledges a heartbeat, which gives the cluster's first leader its lease. Node 2 then
 * crashes before it has stored anything from that leader. Afterward node 3, which is partitioned
 * from the leader, requests node 2's vote.
 */
static void restart_before_first_append(unsigned ticks)
{
    struct cluster *cluster = cluster_allocate(3);

    cluster->config.read_mode = MS_READ_LEASE;
    for (node_id id = 1; id <= 3; id++) {
        (void)cluster_add_world(cluster, id);
        cluster_start_node(cluster, id);
    }
    world_settle(cluster->worlds[2]); /* Write the bootstrap entries. */
    cluster->stalled[2] = true;
    cr_assert_eq(cluster_await_leader(cluster), 1);
    cluster->blocked[1][3] = cluster->blocked[3][1] = true;
    cluster_tick(cluster, ticks);
    cluster->blocked[1][2] = cluster->blocked[2][1] = true;
    cluster_kill_raftd(cluster, 2);
    cluster_kill_store(cluster, 2);
    cluster->stalled[2] = false;
    cluster->worlds[2]->first_start = true;
    cluster_start_node(cluster, 2);
    cluster_settle(cluster);
    /*
     * Simulate a firewall that rejects node 2's connection to node 1. Node 2 then considers node 1
     * to be down and does not wait for it.
     */
    cluster->events[2].node_down(cluster->events[2].ctx, 1);
    for (unsigned i = 0; i < 12; i++) {
        check_leases(cluster);
        cluster_tick(cluster, 1);
    }
    cluster_destroy(cluster);
}

Test(node_lease, restarted_initial_member_honors_guarantee)
{
    for (unsigned ticks = 8; ticks < 24; ticks++) {
        restart_before_first_append(ticks);
    }
}

/*
 * Creates a single-node leader and restarts it with a blank status page, as after a supervisor
 * restart. If the `change` callback is not NULL, it is called before the restart to modify the
 * stored configuration.
 */
static struct world *restart_single_node(void (*change)(struct fake_conf *conf))
{
    const struct ms_raft_status blank_status = {.self = 1};
    struct world *world = world_create();

    world->config.read_mode = MS_READ_LEASE;
    world_create_node(world);
    world_start_store(world);
    world_settle(world);
    cr_assert_eq(world_status(world).role, MS_RAFT_LEADER,
                 "a new node must become leader immediately");

    raftd_node_destroy(world->node);
    world_create_node(world);
    world_start_store(world);
    world_settle(world);
    cr_assert_eq(world_status(world).role, MS_RAFT_LEADER,
                 "the previous leader must be re-elected immediately");

    raftd_node_destroy(world->node);
    ms_status_page_write(world->page, &blank_status, true);
    if (change != NULL) {
        change(&world->store.conf);
    }
    world_create_node(world);
    world_start_store(world);
    return world;
}

static void had_another_member(struct fake_conf *conf)
{
    struct ms_conf_state state;

    cr_assert_eq(ms_conf_state_decode(conf->bytes, conf->len_bytes, &state), MS_OK);
    cr_assert_eq(state.member_count, 1);
    state.members[0].flags &= ~(uint32_t)MS_CONF_SOLE_MEMBER;
    ms_conf_state_encode(&state, conf->bytes);
}

/*
 * After a restart, a cluster's only voter must wait before it elects itself if the cluster had
 * another voter. That voter might have been the leader until it was removed, and its leader lease
 * might not have expired yet.
 */
Test(node_lease, restarted_sole_voter_waits_for_election_timeout)
{
    struct world *world = restart_single_node(had_another_member);

    for (unsigned i = 0; i < 10; i++) {
        world_settle(world);
        cr_assert_neq(world_status(world).role, MS_RAFT_LEADER, "after %u ticks", i);
        world_tick(world, 100);
    }
    world_settle(world);
    cr_assert_eq(world_status(world).role, MS_RAFT_LEADER);
    world_destroy(world);
}

Test(node_lease, node_that_never_had_peers_does_not_wait)
{
    struct world *world = restart_single_node(NULL);

    world_settle(world);
    cr_assert_eq(world_status(world).role, MS_RAFT_LEADER);
    world_destroy(world);
}

/* ---- bootstrap ---- */

Test(node_lease, different_cluster_lists_prevent_bootstrap)
{
    struct cluster *cluster = cluster_allocate(2);
    struct world *other;

    (void)cluster_add_world(cluster, 1);
    other = cluster_add_world(cluster, 2);
    (void)snprintf(other->config.cluster, sizeof(other->config.cluster),
                   "http://127.0.0.1:9021,http://127.0.0.1:9022,http://127.0.0.1:9023");
    cluster_start_node(cluster, 1);
    cluster_start_node(cluster, 2);
    cluster_tick(cluster, 60);
    cr_assert_eq(cluster_leader(cluster), 0);
    cr_assert_eq(cluster_status(cluster, 1).term, 1);
    cr_assert_eq(cluster_status(cluster, 2).term, 1);
    cluster_destroy(cluster);
}

Test(node_lease, initial_members_wait_a_limited_time_for_each_other)
{
    struct cluster *cluster = cluster_allocate(3);

    (void)cluster_add_world(cluster, 2);
    (void)cluster_add_world(cluster, 3);
    cluster_start_node(cluster, 2);
    cluster_start_node(cluster, 3);
    cluster_tick(cluster, 5);
    cr_assert_eq(cluster_leader(cluster), 0,
                 "no election is expected while node 1 has not been tried");
    cluster_tick(cluster, 100);
    cr_assert_neq(cluster_leader(cluster), 0);
    cluster_destroy(cluster);
}
