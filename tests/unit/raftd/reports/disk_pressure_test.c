/*
 * Tests which requests raftd defers while writes to the store are stalled, and who learns of a
 * shortage.
 */
#include "raftd/reports/disk_pressure.h"
#include "tests/unit/raftd/node/cluster_fixture.h"

/* Long enough to span several election timeouts. */
#define LONG_TICKS 50

static struct cluster *cluster_led_by_first(void)
{
    struct cluster *cluster = cluster_create(3);

    cr_assert_eq(cluster_await_leader(cluster), 1);
    cluster_tick(cluster, 5);
    return cluster;
}

static void set_write_stall(struct cluster *cluster, node_id id, bool stalled)
{
    const struct ms_log_space space = {.stalled = stalled};

    cr_assert_eq(ms_link_send(&cluster->worlds[id]->store.log, MS_IPC_LOG_SPACE, &space), MS_OK);
    cluster_settle(cluster);
}

static void expect_proposals_lost(struct world *world)
{
    struct ms_ipc_message message;

    cr_assert(api_next_response(world, 0, &message));
    cr_assert_eq(message.type, MS_IPC_PROPOSALS_LOST);
}

Test(disk_pressure, stalled_leader_defers_puts_but_serves_deletes_and_reads)
{
    struct cluster *cluster = cluster_led_by_first();
    struct world *leader = cluster->worlds[1];
    const raft_index before = cluster_status(cluster, 1).commit;
    uint64_t seq = leader->next_op;

    set_write_stall(cluster, 1, true);
    api_propose(leader, 1);
    (void)api_propose_delete(leader, 0);
    cluster_tick(cluster, LONG_TICKS);
    api_expect_rejection(leader, 0, seq, MS_REJECTED_RETRY_LATER);
    cr_assert_eq(cluster_leader(cluster), 1);
    api_read(leader, 0, 5);
    cluster_settle(cluster);
    cr_assert_eq(api_expect_read(leader, 0, 5).index, before + 1);
    set_write_stall(cluster, 1, false);
    expect_proposals_lost(leader);
    cluster_destroy(cluster);
}

Test(disk_pressure, stalled_leader_defers_forwarded_puts)
{
    struct cluster *cluster = cluster_led_by_first();
    uint64_t op;

    set_write_stall(cluster, 1, true);
    op = cluster_propose(cluster, 2);
    cluster_tick(cluster, 3);
    cr_assert_eq(cluster_count_op(cluster, 1, op), 0);
    expect_proposals_lost(cluster->worlds[2]);
    cluster_destroy(cluster);
}

Test(disk_pressure, stalled_follower_falls_behind_alone_and_catches_up)
{
    struct cluster *cluster = cluster_led_by_first();
    uint64_t op;

    set_write_stall(cluster, 3, true);
    op = cluster_propose(cluster, 1);
    cluster_tick(cluster, LONG_TICKS);
    cr_assert_eq(cluster_leader(cluster), 1);
    cr_assert_eq(cluster_count_op(cluster, 1, op), 1);
    cr_assert_lt(cluster_status(cluster, 3).last_index, cluster_status(cluster, 1).last_index);
    set_write_stall(cluster, 3, false);
    cluster_tick(cluster, 3);
    cluster_assert_equal(cluster);
    cluster_destroy(cluster);
}

enum {
    JOINED_LEADER = 1,
    JOINED_FOLLOWER,
    JOINER
};

static uint8_t told[JOINER];

static int record_level(struct peers *peers, node_id to, enum peers_control kind,
                        const uint8_t *data, size_t len_bytes)
{
    cr_assert(peers == NULL && kind == PEERS_CONTROL_DISK_SPACE && len_bytes == 1);
    told[to] = data[0];
    return MS_OK;
}

Test(disk_pressure, peers_learn_that_a_shortage_ended_during_a_join)
{
    static struct log_client log = {.space_level = MS_LOG_SPACE_FULL};
    static struct ms_conf_state conf = {
        .members = {{.id = JOINED_LEADER}, {.id = JOINED_FOLLOWER}, {.id = JOINER}}};
    const struct peers_network network = {.send_control = record_level};
    struct disk_pressure disk;

    disk_pressure_init(&disk, JOINER, &network, &log);
    disk_pressure_update(&disk, NULL, 0, &conf);
    disk_pressure_peer_connected(&disk, JOINED_LEADER);
    disk_pressure_peer_connected(&disk, JOINED_FOLLOWER);
    cr_assert(told[JOINED_LEADER] == MS_LOG_SPACE_FULL &&
              told[JOINED_FOLLOWER] == MS_LOG_SPACE_FULL);

    log.space_level = MS_LOG_SPACE_OK;
    disk_pressure_update(&disk, NULL, JOINED_LEADER, &conf);
    cr_assert_eq(told[JOINED_LEADER], MS_LOG_SPACE_OK);
    conf.member_count = 3;
    disk_pressure_update(&disk, NULL, JOINED_LEADER, &conf);
    cr_assert_eq(told[JOINED_FOLLOWER], MS_LOG_SPACE_OK);
}
