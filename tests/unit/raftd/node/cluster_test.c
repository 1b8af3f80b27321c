/*
 * Tests replication and failure handling in a three-node cluster.
 */
#include "tests/unit/raftd/node/cluster_fixture.h"

/* ---- bootstrap and replication ---- */

Test(node_cluster, new_cluster_elects_leader_without_timeout)
{
    struct cluster *cluster = cluster_create(3);

    cluster_settle(cluster);
    cluster_tick(cluster, 2);
    cr_assert_eq(cluster_leader(cluster), 1);
    for (node_id id = 1; id <= 3; id++) {
        const struct ms_raft_status status = cluster_status(cluster, id);

        cr_assert_eq(status.leader, 1);
        cr_assert_eq(status.sole_voter, 0);
        cr_assert_eq(status.member_count, 3);
        cr_assert_eq(cluster->worlds[id]->ready_calls, 1);
        cr_assert_eq(cluster->worlds[id]->members_when_ready, 3);
    }
    cluster_assert_equal(cluster);
    cluster_destroy(cluster);
}

/* Lets each node write one log record, then delivers all pending messages. */
static void write_one_each(struct cluster *cluster)
{
    cluster_connect(cluster);
    for (node_id id = 1; id <= cluster->size; id++) {
        struct world *world = cluster->worlds[id];

        world_run_ok(world);
        (void)store_write(&world->store, 1);
        store_send_durable(&world->store);
        ms_link_flush(&world->store.log);
    }
    for (node_id id = 1; id <= cluster->size; id++) {
        (void)cluster_deliver_from(cluster, id);
    }
}

/*
 * A member's client URLs must not be lost if they arrive before that member has been added. This
 * can happen in a new cluster, whose first log entries add the initial members one by one.
 */
Test(node_cluster, initial_members_learn_all_client_urls)
{
    struct cluster *cluster = cluster_allocate(3);

    for (node_id id = 1; id <= 3; id++) {
        struct world *world = cluster_add_world(cluster, id);

        (void)snprintf(world->config.advertise, sizeof(world->config.advertise), "http://node-%ju",
                       (uintmax_t)id);
        cluster_start_node(cluster, id);
    }
    for (int i = 0; i < 4; i++) {
        write_one_each(cluster);
    }
    (void)cluster_await_leader(cluster);
    cluster_tick(cluster, 20);
    for (node_id id = 1; id <= 3; id++) {
        const struct ms_raft_status status = cluster_status(cluster, id);

        for (uint32_t i = 0; i < 3; i++) {
            cr_assert_str_eq(status.members[i].client_urls,
                             cluster->worlds[i + 1]->config.advertise, "member %u at %ju", i + 1,
                             (uintmax_t)id);
        }
    }
    cluster_destroy(cluster);
}

Test(node_cluster, entry_is_committed_by_two_disks_of_three)
{
    struct cluster *cluster = cluster_create(3);
    uint64_t op;

    (void)cluster_await_leader(cluster);
    cluster_settle(cluster);
    cluster->stalled[3] = true;
    op = cluster_propose(cluster, 1);
    cluster_settle(cluster);
    cr_assert_eq(cluster_count_op(cluster, 1, op), 1);
    cr_assert_eq(cluster_count_op(cluster, 2, op), 1);
    cr_assert_eq(cluster_count_op(cluster, 3, op), 0);
    cluster->stalled[3] = false;
    cluster_settle(cluster);
    cluster_assert_equal(cluster);
    cluster_destroy(cluster);
}

Test(node_cluster, entry_is_not_committed_by_one_disk_of_three)
{
    struct cluster *cluster = cluster_create(3);
    uint64_t op;

    (void)cluster_await_leader(cluster);
    cluster_settle(cluster);
    cluster->stalled[2] = true;
    cluster->stalled[3] = true;
    op = cluster_propose(cluster, 1);
    cluster_settle(cluster);
    cr_assert_eq(cluster_count_op(cluster, 1, op), 0);
    cluster_destroy(cluster);
}

Test(node_cluster, follower_forwards_proposals)
{
    struct cluster *cluster = cluster_create(3);
    uint64_t op;

    (void)cluster_await_leader(cluster);
    op = cluster_propose(cluster, 3);
    cluster_settle(cluster);
    for (node_id id = 1; id <= 3; id++) {
        cr_assert_eq(cluster_count_op(cluster, id, op), 1);
    }
    cluster_destroy(cluster);
}

Test(node_cluster, read_at_a_follower_is_confirmed_by_a_quorum)
{
    struct cluster *cluster = cluster_create(3);
    raft_index commit;

    (void)cluster_await_leader(cluster);
    (void)cluster_propose(cluster, 1);
    cluster_settle(cluster);
    commit = cluster_status(cluster, 1).commit;
    api_read(cluster->worlds[2], 0, 5);
    cluster_settle(cluster);
    cr_assert(api_expect_read(cluster->worlds[2], 0, 5).index >= commit);
    cluster_destroy(cluster);
}

/* ---- storaged down, stalled or out of space ---- */

Test(node_cluster, leader_survives_storaged_restart)
{
    struct cluster *cluster = cluster_create(3);
    raft_term term;
    uint64_t op;

    cr_assert_eq(cluster_await_leader(cluster), 1);
    cluster_tick(cluster, 3);
    term = cluster_status(cluster, 1).term;
    world_kill_store(cluster->worlds[1]);
    op = cluster_propose(cluster, 1);
    cluster_tick(cluster, 3);
    cr_assert_eq(cluster_count_op(cluster, 2, op), 1, "two other disks are enough");
    cr_assert_eq(cluster_count_op(cluster, 1, op), 0);
    world_start_store(cluster->worlds[1]);
    cluster_tick(cluster, 3);
    cluster_assert_equal(cluster);
    cr_assert_eq(cluster_status(cluster, 1).term, term);
    cr_assert_eq(cluster_leader(cluster), 1);
    cluster_destroy(cluster);
}

Test(node_cluster, stalled_leader_transfers_after_election_timeout)
{
    struct cluster *cluster = cluster_create(3);
    node_id leader;
    uint64_t op;

    cr_assert_eq(cluster_await_leader(cluster), 1);
    cluster->stalled[1] = true;
    op = cluster_propose(cluster, 1);
    cluster_tick(cluster, 9);
    cr_assert_eq(cluster_leader(cluster), 1);
    cluster_tick(cluster, 3);
    leader = cluster_leader(cluster);
    cr_assert_neq(leader, 1);
    cr_assert_neq(leader, 0);
    cr_assert_eq(cluster_count_op(cluster, 1, op), 0,
                 "applied although the entry is not on the local disk");
    (void)cluster_propose(cluster, leader);
    cluster_tick(cluster, 50);
    cr_assert_eq(cluster_leader(cluster), leader, "a node that cannot write does not campaign");
    cluster->stalled[1] = false;
    cluster_tick(cluster, 3);
    cluster_assert_equal(cluster);
    cluster_destroy(cluster);
}

Test(node_cluster, stalled_leader_without_transferee_steps_down)
{
    struct cluster *cluster = cluster_create(3);

    cr_assert_eq(cluster_await_leader(cluster), 1);
    cluster->stalled[1] = true;
    (void)cluster_propose(cluster, 1);
    cluster_settle(cluster);
    cluster_isolate(cluster, 1, true);
    cluster_tick(cluster, 20);
    cr_assert_neq(cluster_status(cluster, 1).role, MS_RAFT_LEADER);
    cluster_destroy(cluster);
}

static void report_space(struct cluster *cluster, node_id id, bool full)
{
    const struct ms_log_space space = {.level = full ? MS_LOG_SPACE_FULL : MS_LOG_SPACE_OK};

    cr_assert_eq(ms_link_send(&cluster->worlds[id]->store.log, MS_IPC_LOG_SPACE, &space), MS_OK);
    ms_link_flush(&cluster->worlds[id]->store.log);
}

static void report_disk_full(struct cluster *cluster, node_id id)
{
    report_space(cluster, id, true);
}

static void report_disk_ok(struct cluster *cluster, node_id id)
{
    report_space(cluster, id, false);
}

static void drain_api(struct world *world)
{
    struct ms_ipc_message message;

    while (api_next_response(world, 0, &message)) {
    }
}

/*
 * After a restart, a node must ask the leader how far it has to catch up. The node cannot tell this
 * from its own commit index, because that index never exceeds the end of the node's own log.
 */
Test(node_cluster, restarted_node_learns_catch_up_index)
{
    struct cluster *cluster = cluster_create(3);
    raft_index committed;

    cr_assert_eq(cluster_await_leader(cluster), 1);
    cluster_tick(cluster, 5);
    cr_assert_leq(cluster_status(cluster, 3).catch_up_index, cluster_status(cluster, 3).commit);
    cluster_isolate(cluster, 3, true);
    for (int i = 0; i < 20; i++) {
        (void)cluster_propose(cluster, 1);
    }
    cluster_settle(cluster);
    committed = cluster_status(cluster, 1).commit;
    cluster_kill_raftd(cluster, 3);
    cluster_restart_raftd(cluster, 3);
    cluster_tick(cluster, 1);
    cr_assert_eq(cluster_status(cluster, 3).catch_up_index, UINT64_MAX,
                 "the index must be unknown while the node is isolated");
    cluster_isolate(cluster, 3, false);
    cluster_tick(cluster, 5);
    cr_assert_eq(cluster_leader(cluster), 1);
    cr_assert_geq(cluster_status(cluster, 3).catch_up_index, committed);
    cr_assert_leq(cluster_status(cluster, 3).catch_up_index, cluster_status(cluster, 1).commit);
    cluster_destroy(cluster);
}

Test(node_cluster, leader_with_full_disk_transfers_leadership)
{
    struct cluster *cluster = cluster_create(3);
    node_id leader;

    cr_assert_eq(cluster_await_leader(cluster), 1);
    cluster_tick(cluster, 5);
    report_disk_full(cluster, 1);
    cluster_tick(cluster, 3);
    leader = cluster_leader(cluster);
    cr_assert_neq(leader, 1);
    cr_assert_neq(leader, 0);
    cluster_destroy(cluster);
}

/*
 * A leader with a full disk first tries to transfer leadership. If that fails, it rejects the
 * proposals that followers forward. The followers must pass the rejection on to their clients.
 */
Test(node_cluster, full_leader_rejects_forwarded_proposals)
{
    struct cluster *cluster = cluster_create(3);
    uint64_t seq;

    cr_assert_eq(cluster_await_leader(cluster), 1);
    cluster_tick(cluster, 5);
    report_disk_full(cluster, 1);
    for (unsigned i = 0; i < 8; i++) {
        world_tick(cluster->worlds[1], CLUSTER_TICK_MS);
        (void)drop_timeout_now(cluster, 1, 2); /* Make the leadership transfer fail. */
        (void)drop_timeout_now(cluster, 1, 3);
        cluster_settle(cluster);
    }
    cr_assert_eq(cluster_leader(cluster), 1);
    drain_api(cluster->worlds[2]);
    seq = api_propose_delete(cluster->worlds[2], 0);
    cluster_settle(cluster);
    api_expect_rejection(cluster->worlds[2], 0, seq, MS_REJECTED_NO_SPACE);
    cluster_destroy(cluster);
}

Test(node_cluster, write_stall_rejects_only_the_puts_of_a_forwarded_batch)
{
    const struct ms_log_space space = {.stalled = 1};
    struct cluster *cluster = cluster_create(3);
    raft_index commit;
    uint64_t put;

    cr_assert_eq(cluster_await_leader(cluster), 1);
    cluster_tick(cluster, 5);
    cr_assert_eq(ms_link_send(&cluster->worlds[1]->store.log, MS_IPC_LOG_SPACE, &space), MS_OK);
    ms_link_flush(&cluster->worlds[1]->store.log);
    cluster_settle(cluster);
    commit = cluster_status(cluster, 1).commit;
    put = cluster_propose(cluster, 2);
    (void)api_propose_delete(cluster->worlds[2], 0);
    (void)cluster_propose(cluster, 2);
    cluster_settle(cluster);
    cr_assert_eq(cluster_count_op(cluster, 1, put), 0);
    cr_assert_eq(cluster_status(cluster, 1).commit, commit + 1);
    cluster_destroy(cluster);
}

/*
 * During a leadership transfer, proposals are rejected with a temporary error, so the apid can
 * retry with the next leader.
 */
Test(node_cluster, proposals_forwarded_during_transfer_are_retried)
{
    struct cluster *cluster = cluster_create(3);
    struct ms_ipc_message message;
    uint64_t seq;

    cr_assert_eq(cluster_await_leader(cluster), 1);
    cluster_tick(cluster, 5);
    drain_api(cluster->worlds[2]);
    report_disk_full(cluster, 1);
    world_run_ok(cluster->worlds[1]);
    seq = api_propose_delete(cluster->worlds[2], 0);
    cluster_tick(cluster, 3);
    cr_assert_neq(cluster_leader(cluster), 1);
    api_expect_rejection(cluster->worlds[2], 0, seq, MS_REJECTED_RETRY_LATER);
    cr_assert(api_next_response(cluster->worlds[2], 0, &message));
    cr_assert_eq(message.type, MS_IPC_PROPOSALS_LOST);
    cluster_destroy(cluster);
}

Test(node_cluster, up_to_date_follower_with_full_disk_serves_reads)
{
    struct cluster *cluster = cluster_create(3);

    cr_assert_eq(cluster_await_leader(cluster), 1);
    (void)cluster_propose(cluster, 1);
    cluster_tick(cluster, 5);
    cluster->stalled[3] = true;
    report_disk_full(cluster, 3);
    api_read(cluster->worlds[3], 0, 5);
    cluster_settle(cluster);
    cr_assert_eq(api_expect_read(cluster->worlds[3], 0, 5).index,
                 cluster_status(cluster, 1).commit);
    cluster_destroy(cluster);
}

/* The follower cannot apply the newer entries until disk space is freed. */
Test(node_cluster, lagging_follower_with_full_disk_rejects_reads)
{
    struct cluster *cluster = cluster_create(3);
    struct ms_read_ready ready;

    cr_assert_eq(cluster_await_leader(cluster), 1);
    cluster_tick(cluster, 5);
    cluster->stalled[3] = true;
    report_disk_full(cluster, 3);
    world_run_ok(cluster->worlds[3]);
    (void)cluster_propose(cluster, 1);
    cluster_settle(cluster);
    api_read(cluster->worlds[3], 0, 5);
    cluster_settle(cluster);
    ready = api_expect_read(cluster->worlds[3], 0, 5);
    cr_assert_eq(ready.reason, (uint32_t)MS_REJECTED_NO_SPACE);
    cr_assert_eq(ready.index, 0);
    cluster->stalled[3] = false;
    report_disk_ok(cluster, 3);
    cluster_tick(cluster, 1);
    api_read(cluster->worlds[3], 0, 6);
    cluster_settle(cluster);
    cr_assert_eq(api_expect_read(cluster->worlds[3], 0, 6).index,
                 cluster_status(cluster, 1).commit);
    cluster_destroy(cluster);
}

/*
 * If the disk is full, raftd must respond to reads with an out-of-space error. raftd normally stops
 * reading apid's requests while too many entries are waiting to be applied, but it must send this
 * error even then.
 */
Test(node_cluster, backpressure_does_not_block_reads_on_full_disk)
{
    struct cluster *cluster = cluster_create(3);

    cr_assert_eq(cluster_await_leader(cluster), 1);
    cluster_tick(cluster, 5);
    cluster->stalled[3] = true;
    for (unsigned i = 0; i < 17; i++) {
        (void)cluster_propose(cluster, 1);
        cr_assert(api_propose_sized(cluster->worlds[1], 0, 1u << 20));
        cluster_settle(cluster);
    }
    report_disk_full(cluster, 3);
    api_read(cluster->worlds[3], 0, 5);
    cluster_settle(cluster);
    cr_assert_eq(api_expect_read(cluster->worlds[3], 0, 5).reason, (uint32_t)MS_REJECTED_NO_SPACE);
    cluster_destroy(cluster);
}

/* A lease renewal takes the same path as the deletion. */
Test(node_cluster, backlogged_follower_defers_only_what_grows_the_store)
{
    struct cluster *cluster = cluster_create(3);
    struct ms_ipc_message message;
    raft_index commit;
    uint64_t put;

    cr_assert_eq(cluster_await_leader(cluster), 1);
    cluster_tick(cluster, 5);
    cluster->stalled[3] = true;
    for (unsigned i = 0; i < 17; i++) {
        cr_assert(api_propose_sized(cluster->worlds[1], 0, 1u << 20));
        cluster_settle(cluster);
    }
    drain_api(cluster->worlds[3]);
    commit = cluster_status(cluster, 1).commit;
    (void)cluster_propose(cluster, 3);
    put = api_propose_delete(cluster->worlds[3], 0) - 1;
    cluster_settle(cluster);
    cr_assert_eq(cluster_status(cluster, 1).commit, commit + 1);
    api_expect_rejection(cluster->worlds[3], 0, put, MS_REJECTED_RETRY_LATER);
    cr_assert_not(api_next_response(cluster->worlds[3], 0, &message));
    cluster->stalled[3] = false;
    cluster_tick(cluster, 3);
    cr_assert(api_next_response(cluster->worlds[3], 0, &message));
    cr_assert_eq(message.type, MS_IPC_PROPOSALS_LOST);
    cluster_destroy(cluster);
}

/*
 * If all disks are full, leadership must not keep moving from member to member, because no transfer
 * would help.
 */
Test(node_cluster, leadership_is_stable_when_all_disks_are_full)
{
    struct cluster *cluster = cluster_create(3);
    raft_term term;

    cr_assert_eq(cluster_await_leader(cluster), 1);
    cluster_tick(cluster, 5);
    for (node_id id = 1; id <= 3; id++) {
        report_disk_full(cluster, id);
    }
    cluster_tick(cluster, 20);
    term = cluster_status(cluster, cluster_leader(cluster)).term;
    cluster_tick(cluster, 40);
    cr_assert_leq(cluster_status(cluster, cluster_leader(cluster)).term, term + 3);
    cluster_destroy(cluster);
}

/* The other two nodes form a quorum. The stalled node catches up when its disk recovers. */
Test(node_cluster, stalled_follower_does_not_affect_cluster)
{
    struct cluster *cluster = cluster_create(3);
    raft_term term;

    cr_assert_eq(cluster_await_leader(cluster), 1);
    cluster_tick(cluster, 3);
    term = cluster_status(cluster, 1).term;
    cluster->stalled[3] = true;
    for (unsigned i = 0; i < 50; i++) {
        (void)cluster_propose(cluster, 1 + i % 2);
        cluster_tick(cluster, 1);
    }
    cr_assert_eq(cluster_status(cluster, 1).term, term);
    cr_assert_lt(cluster->worlds[3]->store.applied, cluster->worlds[1]->store.applied);
    cr_assert_eq(cluster_status(cluster, 3).log_stalled, 1, "the stall must be reported");
    cr_assert_eq(cluster_status(cluster, 1).log_stalled, 0);
    cluster->stalled[3] = false;
    cluster_tick(cluster, 10);
    cluster_assert_equal(cluster);
    cr_assert_eq(cluster_status(cluster, 3).log_stalled, 0);
    cluster_destroy(cluster);
}

/*
 * The commit index on the status page must not cover entries on disk that are about to be replaced.
 * After a raftd crash, the next raftd would trust that index and treat the old entries as
 * committed.
 */
Test(node_cluster, commit_is_not_published_for_entries_that_are_about_to_be_replaced)
{
    struct cluster *cluster = cluster_create(3);
    raft_index stable_index;

    cr_assert_eq(cluster_await_leader(cluster), 1);
    cluster_tick(cluster, 5);
    /* Node 1 appends entries that no other node receives, and then crashes. */
    cluster_isolate(cluster, 1, true);
    stable_index = cluster->worlds[1]->store.last;
    for (unsigned i = 0; i < 5; i++) {
        (void)cluster_propose(cluster, 1);
    }
    cluster_settle(cluster);
    cr_assert_eq(cluster->worlds[1]->store.last, stable_index + 5);
    cluster_kill_raftd(cluster, 1);
    cluster_tick(cluster, 100);
    (void)cluster_propose(cluster, cluster_leader(cluster));
    cluster_settle(cluster);
    /*
     * Node 1 now receives committed entries that replace its own uncommitted entries. Its disk is
     * stalled, so the old entries remain on disk.
     */
    cluster_restart_raftd(cluster, 1);
    cluster_settle(cluster);
    cluster->stalled[1] = true;
    cluster_isolate(cluster, 1, false);
    cluster_tick(cluster, 3);
    cr_assert_leq(ms_status_page_commit(cluster->worlds[1]->page), stable_index,
                  "published commit index %ju, stable index %ju",
                  (uintmax_t)ms_status_page_commit(cluster->worlds[1]->page),
                  (uintmax_t)stable_index);
    /* After a full restart, the stale entries on disk must not be treated as committed. */
    cluster_kill_raftd(cluster, 1);
    cluster_kill_store(cluster, 1);
    cluster->stalled[1] = false;
    cluster_restart_raftd(cluster, 1);
    cluster_tick(cluster, 5);
    cluster_assert_equal(cluster);
    cluster_destroy(cluster);
}

/* ---- lost proposals ---- */

static bool got_proposals_lost(struct world *world)
{
    struct ms_ipc_message message;
    bool got = false;

    while (api_next_response(world, 0, &message)) {
        got = got || message.type == MS_IPC_PROPOSALS_LOST;
    }
    return got;
}

Test(node_cluster, apid_is_notified_when_proposals_may_be_lost)
{
    struct cluster *cluster = cluster_create(3);

    cr_assert_eq(cluster_await_leader(cluster), 1);
    cluster_tick(cluster, 3);
    cr_assert_not(got_proposals_lost(cluster->worlds[2]), "nothing was proposed yet");
    cluster_isolate(cluster, 1, true);
    (void)cluster_propose(cluster, 1);
    for (unsigned i = 0; i < 40; i++) {
        cluster_tick(cluster, 1);
    }
    cr_assert_not(got_proposals_lost(cluster->worlds[1]),
                  "no notification is expected without a leader");
    cluster_isolate(cluster, 1, false);
    cluster_tick(cluster, 3);
    cr_assert(got_proposals_lost(cluster->worlds[1]));
    cr_assert_not(got_proposals_lost(cluster->worlds[2]));
    cluster_destroy(cluster);
}

/* If the previous raftd lost a copy of the proposal, apid keeps waiting after the rejection. */
Test(node_cluster, apid_is_notified_of_a_leader_after_a_rejection)
{
    struct cluster *cluster = cluster_create(3);
    uint64_t seq;

    cr_assert_eq(cluster_await_leader(cluster), 1);
    cluster_isolate(cluster, 1, true);
    cluster_kill_raftd(cluster, 1);
    cluster_restart_raftd(cluster, 1);
    seq = api_propose_delete(cluster->worlds[1], 0);
    cluster_tick(cluster, 40);
    api_expect_rejection(cluster->worlds[1], 0, seq, MS_REJECTED_NO_LEADER);
    cr_assert_not(got_proposals_lost(cluster->worlds[1]));
    cluster_isolate(cluster, 1, false);
    cluster_tick(cluster, 3);
    cr_assert(got_proposals_lost(cluster->worlds[1]), "apid must resend once there is a leader");
    cluster_destroy(cluster);
}

Test(node_cluster, apid_is_notified_when_leader_drops_proposal)
{
    const struct ms_log_space full = {.level = MS_LOG_SPACE_FULL};
    struct cluster *cluster = cluster_create(3);

    cr_assert_eq(cluster_await_leader(cluster), 1);
    cluster_tick(cluster, 5);
    cr_assert_eq(ms_link_send(&cluster->worlds[1]->store.log, MS_IPC_LOG_SPACE, &full), MS_OK);
    (void)cluster_propose(cluster, 2);
    cluster_settle(cluster);
    cr_assert_eq(cluster->proposals_lost_count, 1);
    cr_assert_not(got_proposals_lost(cluster->worlds[2]), "the notification must be delayed");
    cluster_tick(cluster, 2);
    cr_assert(got_proposals_lost(cluster->worlds[2]));
    cr_assert_not(got_proposals_lost(cluster->worlds[3]));
    cluster_destroy(cluster);
}

Test(node_cluster, reconnect_to_leader_reports_proposals_lost)
{
    struct cluster *cluster = cluster_create(3);

    cr_assert_eq(cluster_await_leader(cluster), 1);
    cluster_tick(cluster, 5);
    (void)cluster_propose(cluster, 2);
    world_run_ok(cluster->worlds[2]);
    network_clear(&cluster->worlds[2]->network); /* Drop the forwarded proposal. */
    cluster->blocked[2][1] = true;
    cluster_settle(cluster);
    cr_assert_not(got_proposals_lost(cluster->worlds[2]));
    cluster->blocked[2][1] = false;
    cluster_tick(cluster, 3);
    cr_assert(got_proposals_lost(cluster->worlds[2]));
    cluster_destroy(cluster);
}

/* ---- lagging members ---- */

Test(node_cluster, leader_reads_uncached_entries_from_log)
{
    struct cluster *cluster = cluster_create(3);

    cr_assert_eq(cluster_await_leader(cluster), 1);
    cluster_isolate(cluster, 3, true);
    for (unsigned i = 0; i < 20; i++) {
        (void)cluster_propose(cluster, 1);
    }
    cluster_settle(cluster);
    /* Restart raftd, so that it no longer has the applied entries in memory. */
    cluster_kill_raftd(cluster, 1);
    cluster_restart_raftd(cluster, 1);
    (void)cluster_await_leader(cluster);
    cluster_isolate(cluster, 3, false);
    cluster_tick(cluster, 15);
    cluster_assert_equal(cluster);
    cr_assert_eq(cluster->snapshots, 0);
    cluster_destroy(cluster);
}

Test(node_cluster, follower_gets_snapshot_after_log_compaction)
{
    struct cluster *cluster = cluster_create(3);
    struct world *leader;

    cr_assert_eq(cluster_await_leader(cluster), 1);
    cluster_tick(cluster, 3);
    cluster_isolate(cluster, 3, true);
    for (unsigned i = 0; i < 20; i++) {
        (void)cluster_propose(cluster, 1);
    }
    cluster_settle(cluster);
    leader = cluster->worlds[1];
    store_make_snapshot(&leader->store, 2);
    /*
     * Restart the leader's raftd to clear its cache of log entries. The compacted entries are then
     * unavailable, so the leader must send a snapshot.
     */
    cluster_kill_raftd(cluster, 1);
    cluster_restart_raftd(cluster, 1);
    cr_assert_eq(cluster_await_leader(cluster), 1);
    cluster_isolate(cluster, 3, false);
    cluster_tick(cluster, 30);
    cr_assert_eq(cluster->snapshots, 1);
    cr_assert_gt(cluster->worlds[3]->store.compacted, 0);
    (void)cluster_propose(cluster, 1);
    cluster_settle(cluster);
    cluster_assert_equal(cluster);
    cluster_destroy(cluster);
}
