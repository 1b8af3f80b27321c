/*
 * Tests how a node handles peer connection events and invalid peer messages.
 */
#include "raftd/node/private.h"
#include "tests/unit/raftd/core/same_status.h"
#include "tests/unit/raftd/node/cluster_fixture.h"

static struct cluster *create_with_leader_1(void)
{
    struct cluster *cluster = cluster_create(3);

    cr_assert_eq(cluster_await_leader(cluster), 1);
    cluster_tick(cluster, 3);
    return cluster;
}

static struct raft_progress_status progress_of(struct cluster *cluster, node_id peer)
{
    struct raft_status status;

    raft_status(cluster->worlds[1]->node->env.raft, &status);
    for (size_t i = 0; i < status.progress_count; i++) {
        if (status.progress[i].id == peer) {
            return status.progress[i];
        }
    }
    cr_assert_fail("no progress of %ju", (uintmax_t)peer);
    return (struct raft_progress_status){0};
}

/*
 * Entries sent on a broken connection might be lost, so the leader must probe the follower's log
 * again.
 */
Test(node_peers, lost_connection_is_reported_to_the_core)
{
    struct cluster *cluster = create_with_leader_1();

    cr_assert_eq(progress_of(cluster, 2).state, RAFT_PROGRESS_REPLICATE);
    cluster->events[1].disconnected(cluster->events[1].ctx, 2);
    cr_assert_eq(progress_of(cluster, 2).state, RAFT_PROGRESS_PROBE);
    cr_assert_eq(progress_of(cluster, 3).state, RAFT_PROGRESS_REPLICATE);
    cluster_tick(cluster, 2);
    cr_assert_eq(progress_of(cluster, 2).state, RAFT_PROGRESS_REPLICATE,
                 "replication must resume after the peer responds");
    cluster_destroy(cluster);
}

Test(node_peers, failed_send_is_reported_to_the_core)
{
    struct cluster *cluster = create_with_leader_1();

    /* The node is not notified of the disconnect. */
    cluster->worlds[1]->network.connected[3] = false;
    (void)cluster_propose(cluster, 1);
    world_run_ok(cluster->worlds[1]);
    cr_assert_eq(progress_of(cluster, 3).state, RAFT_PROGRESS_PROBE);
    cr_assert_eq(progress_of(cluster, 2).state, RAFT_PROGRESS_REPLICATE);
    cluster_destroy(cluster);
}

/* ---- long transfers ---- */

/* Delivers the latest health report of node 1, which the fixture does not do. */
static void deliver_reports_of_1(struct cluster *cluster)
{
    for (node_id to = 2; to <= 3; to++) {
        const struct fake_control *report = &cluster->worlds[1]->network.reports[to];

        cluster->events[to].control_message(cluster->events[to].ctx, 1, report->kind, report->data,
                                            report->len_bytes);
    }
}

/* Advances time while the heartbeats of node 1 are lost. Its other messages arrive. */
static void tick_without_heartbeats(struct cluster *cluster, unsigned count)
{
    struct fake_network *network = &cluster->worlds[1]->network;

    for (unsigned tick = 0; tick < count; tick++) {
        for (node_id id = 1; id <= 3; id++) {
            world_tick(cluster->worlds[id], CLUSTER_TICK_MS);
        }
        world_run_ok(cluster->worlds[1]);
        for (size_t i = 0; i < network->message_count; i++) {
            if (network->messages[i].type == RAFT_MSG_HEARTBEAT) {
                network->messages[i].to = 0;
            }
        }
        cluster_settle(cluster);
    }
}

static void set_receiving_from_1(struct cluster *cluster)
{
    deliver_reports_of_1(cluster);
    cluster->worlds[2]->network.transit[1].is_receiving = true;
    cluster->worlds[3]->network.transit[1].is_receiving = true;
}

Test(node_peers, bytes_from_the_leader_replace_heartbeats_but_confirm_no_read)
{
    struct cluster *cluster = create_with_leader_1();
    const raft_term term = cluster_status(cluster, 1).term;
    struct raftd_node *leader = cluster->worlds[1]->node;

    set_receiving_from_1(cluster);
    api_read(cluster->worlds[1], 0, 1);
    tick_without_heartbeats(cluster, 50);
    cr_assert_eq(cluster_leader(cluster), 1);
    for (node_id id = 1; id <= 3; id++) {
        cr_assert_eq(cluster_status(cluster, id).term, term);
        cr_assert_eq(cluster->worlds[id]->node->env.basic.lead, 1);
    }
    cr_assert_eq(leader->requests.reads.count, 1, "the read must still be waiting");
    cluster_destroy(cluster);
}

Test(node_peers, bytes_from_a_follower_keep_the_quorum_active)
{
    struct cluster *cluster = create_with_leader_1();

    cluster->worlds[1]->network.transit[2].is_receiving = true;
    cluster->blocked[2][1] = cluster->blocked[3][1] = true;
    cluster_tick(cluster, 50);
    cr_assert_eq(cluster->worlds[1]->node->env.basic.state, RAFT_STATE_LEADER);
    cluster_destroy(cluster);
}

Test(node_peers, leader_that_hears_nobody_is_replaced_although_its_bytes_arrive)
{
    struct cluster *cluster = create_with_leader_1();

    set_receiving_from_1(cluster);
    cluster->blocked[2][1] = cluster->blocked[3][1] = true;
    for (unsigned tick = 0; tick < 80; tick++) {
        cluster_tick(cluster, 1);
        deliver_reports_of_1(cluster);
    }
    cr_assert_gt(cluster->worlds[2]->node->env.basic.lead, 1);
    cluster_destroy(cluster);
}

Test(node_peers, lasting_backlog_to_the_leader_is_published)
{
    struct cluster *cluster = create_with_leader_1();
    struct world *follower = cluster->worlds[2];

    follower->network.transit[1].has_outgoing_backlog = true;
    cluster_tick(cluster, 1);
    cr_assert_eq(ms_status_get(&follower->page->raftd.is_leader_link_saturated), 0);
    cluster_tick(cluster, 1);
    cr_assert_eq(ms_status_get(&follower->page->raftd.is_leader_link_saturated), 1);
    follower->network.transit[1].has_outgoing_backlog = false;
    cluster_tick(cluster, 10);
    cr_assert_eq(ms_status_get(&follower->page->raftd.is_leader_link_saturated), 0);
    cluster_destroy(cluster);
}

/* ---- invalid input ---- */

static void receive(struct cluster *cluster, node_id at, const struct raft_message *message)
{
    cluster->events[at].message(cluster->events[at].ctx, message);
}

/*
 * The node lacks entries that it acknowledged, as if its data directory had been replaced by an
 * older copy.
 */
Test(node_peers, missing_acknowledged_entries_are_fatal)
{
    struct cluster *cluster = create_with_leader_1();
    struct world *world = cluster->worlds[2];
    const struct ms_raft_status status = cluster_status(cluster, 2);
    const struct raft_message message = {.type = RAFT_MSG_HEARTBEAT,
                                         .from = 1,
                                         .to = 2,
                                         .term = status.term,
                                         .commit = status.last_index + 5};

    receive(cluster, 2, &message);
    cr_assert_eq(world_run(world), MS_ECORRUPT, "the error must prevent a restart");
    cr_assert_not_null(strstr(world->err.text, "restored from an older copy"), "%s",
                       world->err.text);
    cr_assert_not_null(strstr(world->err.text, "metastorectl member replace"), "%s",
                       world->err.text);
    cluster_destroy(cluster);
}

static struct raft_basic_status core_of(struct cluster *cluster, node_id id)
{
    struct raft_basic_status basic;

    raft_basic_status(cluster->worlds[id]->node->env.raft, &basic);
    return basic;
}

/* Invalid messages from any sender are dropped without changing the Raft core's state. */
Test(node_peers, invalid_raft_messages_are_ignored)
{
    struct cluster *cluster = create_with_leader_1();
    const struct raft_basic_status before = core_of(cluster, 2);
    const struct raft_message messages[] = {
        {.type = RAFT_MSG_HUP, .from = 1, .to = 2, .term = before.term + 1},
        {.type = RAFT_MSG_STORAGE_APPEND_RESP, .from = 3, .to = 2, .term = before.term, .index = 1},
        {.type = RAFT_MSG_SNAP_STATUS, .from = 3, .to = 2, .term = before.term},
        {.type = RAFT_MSG_APP_RESP, .from = 9, .to = 2, .term = before.term + 1, .index = 1},
        {.type = RAFT_MSG_HEARTBEAT, .from = 1, .to = 3, .term = before.term + 1},
        {.type = RAFT_MSG_APP, .from = 2, .to = 2, .term = before.term + 1},
        {.type = RAFT_MSG_VOTE, .from = 3, .to = 2, .term = 0},
        {.type = RAFT_MSG_SNAP, .from = 1, .to = 2, .term = before.term + 1},
        {.type = (enum raft_message_type)200, .from = 1, .to = 2, .term = before.term + 1},
    };

    for (size_t i = 0; i < sizeof(messages) / sizeof(messages[0]); i++) {
        struct raft_basic_status after;

        receive(cluster, 2, &messages[i]);
        world_run_ok(cluster->worlds[2]);
        after = core_of(cluster, 2);
        cr_assert(is_same_basic_status(&before, &after), "message %zu", i);
    }
    cluster_tick(cluster, 3);
    cr_assert_eq(cluster_leader(cluster), 1);
    cluster_assert_equal(cluster);
    cluster_destroy(cluster);
}

Test(node_peers, malformed_control_messages_are_ignored)
{
    static const uint8_t garbage[PEERS_CONTROL_BYTES_MAX] = {0xff, 1, 2, 3, 4, 5, 6, 7, 8};
    static const enum peers_control kinds[] = {
        PEERS_CONTROL_MEMBER_REQUEST, PEERS_CONTROL_MEMBER_RESPONSE,
        PEERS_CONTROL_ADDRESS,        PEERS_CONTROL_PROPOSALS_REJECTED,
        PEERS_CONTROL_DISK_SPACE,     PEERS_CONTROL_ADDRESS_GOSSIP,
        PEERS_CONTROL_LEASE_QUERY,    PEERS_CONTROL_LEASE_TIME,
        PEERS_CONTROL_LEASE_RENEW,    PEERS_CONTROL_HISTORY_HOLD,
        PEERS_CONTROL_DEPARTURE};
    struct cluster *cluster = create_with_leader_1();
    const struct raft_basic_status before = core_of(cluster, 1);
    struct raft_basic_status after;

    for (size_t i = 0; i < sizeof(kinds) / sizeof(kinds[0]); i++) {
        for (size_t len_bytes = 0; len_bytes <= sizeof(garbage); len_bytes++) {
            cluster->events[1].control_message(cluster->events[1].ctx, 2, kinds[i], garbage,
                                               len_bytes);
        }
        for (unsigned value = 0; value <= UINT8_MAX; value++) {
            cluster->events[1].control_message(cluster->events[1].ctx, 2, kinds[i],
                                               &(uint8_t){(uint8_t)value}, 1);
        }
    }
    world_run_ok(cluster->worlds[1]);
    after = core_of(cluster, 1);
    cr_assert(is_same_basic_status(&before, &after));
    cr_assert_eq(cluster->worlds[1]->network.member_count, 2);
    cluster_destroy(cluster);
}
