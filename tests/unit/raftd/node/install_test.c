/*
 * Tests snapshot installation, with a crash injected at every step.
 */
#include "tests/unit/raftd/node/cluster_fixture.h"

/*
 * Creates a three-node cluster in which node 3 is partitioned from the other nodes and needs a
 * snapshot to catch up.
 */
static struct cluster *create_with_laggard(void)
{
    struct cluster *cluster = cluster_create(3);

    cr_assert_eq(cluster_await_leader(cluster), 1);
    cluster_tick(cluster, 5);
    cluster_isolate(cluster, 3, true);
    for (unsigned i = 0; i < 20; i++) {
        (void)cluster_propose(cluster, 1);
    }
    cluster_settle(cluster);
    store_make_snapshot(&cluster->worlds[1]->store, 2);
    /*
     * Restart raftd to clear its cache of log entries. raftd then no longer has the compacted
     * entries, and must send a snapshot instead.
     */
    cluster_kill_raftd(cluster, 1);
    cluster_restart_raftd(cluster, 1);
    cluster_tick(cluster, 1);
    cr_assert_eq(cluster_await_leader(cluster), 1);
    return cluster;
}

static void reconnect(struct cluster *cluster)
{
    cluster_isolate(cluster, 3, false);
    cluster_tick(cluster, 100);
}

static void assert_caught_up(struct cluster *cluster)
{
    (void)cluster_propose(cluster, 1);
    cluster_tick(cluster, 3);
    cr_assert_gt(cluster->worlds[3]->store.compacted, 0, "the node caught up without a snapshot");
    cluster_assert_equal(cluster);
}

static void storaged_dies(struct cluster *cluster, node_id id)
{
    cluster_kill_store(cluster, id);
    world_start_store(cluster->worlds[id]);
}

static void raftd_dies(struct cluster *cluster, node_id id)
{
    cluster_kill_raftd(cluster, id);
    cluster_restart_raftd(cluster, id);
}

static void both_die(struct cluster *cluster, node_id id)
{
    cluster_kill_raftd(cluster, id);
    cluster_kill_store(cluster, id);
    cluster_restart_raftd(cluster, id);
}

/*
 * Repeats a snapshot installation, injecting `fault` after storaged has handled 1 message, then 2
 * messages, and so on. Stops when an installation finishes before the fault is due.
 */
static void survive(void (*fault)(struct cluster *cluster, node_id id), node_id victim)
{
    unsigned countdown = 0;
    bool triggered;

    do {
        struct cluster *cluster = create_with_laggard();

        countdown++;
        cluster->on_fault = fault;
        cluster->fault_countdown[victim] = countdown;
        reconnect(cluster);
        triggered = cluster->fault_countdown[victim] == 0;
        cluster->fault_countdown[victim] = 0;
        assert_caught_up(cluster);
        cluster_destroy(cluster);
    } while (triggered);
    cr_assert_gt(countdown, 5, "only %u steps", countdown);
}

Test(node_install, snapshot_replaces_log_and_membership)
{
    struct cluster *cluster = create_with_laggard();
    struct world *laggard = cluster->worlds[3];

    reconnect(cluster);
    assert_caught_up(cluster);
    cr_assert_eq(cluster->snapshots, 1);
    cr_assert_eq(world_status(laggard).member_count, 3);
    cr_assert_eq(world_status(laggard).first_index, laggard->store.compacted + 1);
    cr_assert_eq(laggard->store.conf.len_bytes, cluster->worlds[1]->store.conf.len_bytes);
    cluster_destroy(cluster);
}

/* Replication continues after the snapshot while the state machine is still being replaced. */
Test(node_install, entries_are_appended_during_snapshot_installation)
{
    struct cluster *cluster = create_with_laggard();
    struct fake_store *laggard = &cluster->worlds[3]->store;

    laggard->slow_install = true;
    cluster_isolate(cluster, 3, false);
    cluster_tick(cluster, 20);
    cr_assert_gt(laggard->compacted, laggard->applied, "no snapshot installation is in progress");
    for (unsigned i = 0; i < 10; i++) {
        (void)cluster_propose(cluster, 1);
        cluster_tick(cluster, 1);
    }
    cr_assert_eq(laggard->last, cluster->worlds[1]->store.last);
    cr_assert_gt(laggard->compacted, laggard->applied);
    store_install(laggard);
    store_send_done(laggard);
    cluster_tick(cluster, 3);
    cluster_assert_equal(cluster);
    cluster_destroy(cluster);
}

Test(node_install, storaged_of_the_receiver_dies_at_any_step)
{
    survive(storaged_dies, 3);
}

Test(node_install, raftd_of_the_receiver_dies_at_any_step)
{
    survive(raftd_dies, 3);
}

Test(node_install, receiver_dies_at_any_step)
{
    survive(both_die, 3);
}

Test(node_install, storaged_of_the_sender_dies_at_any_step)
{
    survive(storaged_dies, 1);
}

/*
 * If a snapshot covers entries that are still waiting to be applied, those entries must not be
 * applied.
 */
Test(node_install, snapshot_supersedes_pending_membership_changes)
{
    struct cluster *cluster = cluster_create(3);

    cr_assert_eq(cluster_await_leader(cluster), 1);
    cluster_tick(cluster, 5);
    /* Node 3 writes its log but applies nothing, so the membership change stays pending there. */
    ms_link_fini(&cluster->worlds[3]->store.apply);
    cr_assert_eq(cluster_change(cluster, 1, MS_MEMBER_ADD_LEARNER, 4), MS_MEMBER_OK);
    cluster_isolate(cluster, 3, true);
    for (unsigned i = 0; i < 5; i++) {
        (void)cluster_propose(cluster, 1);
    }
    cr_assert_eq(cluster_change(cluster, 1, MS_MEMBER_REMOVE, 4), MS_MEMBER_OK);
    cluster_settle(cluster);
    store_make_snapshot(&cluster->worlds[1]->store, 0);
    cluster_kill_raftd(cluster, 1);
    cluster_restart_raftd(cluster, 1);
    cluster_tick(cluster, 1);
    cr_assert_eq(cluster_await_leader(cluster), 1);
    cluster_isolate(cluster, 3, false);
    cluster_tick(cluster, 10);
    storaged_dies(cluster, 3);
    cluster_tick(cluster, 60);
    cr_assert_geq(cluster->snapshots, 1);
    cluster_assert_equal(cluster);
    cr_assert_eq(world_status(cluster->worlds[3]).member_count, 3);
    cluster_destroy(cluster);
}
