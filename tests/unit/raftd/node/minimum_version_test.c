/*
 * Tests how a cluster reaches the minimum cluster version, and that an older release is no peer.
 */
#include "raftd/node/private.h"
#include "raftd/reports/codec.h"
#include "tests/unit/raftd/node/cluster_fixture.h"

/* Starts a member at version 1. */
static void start(struct cluster *cluster, node_id id)
{
    struct world *world = cluster_add_world(cluster, id);

    world->store.cluster_version = MS_CLUSTER_VERSION_1;
    cluster_start_node(cluster, id);
    world->node->version.minimum = MS_CLUSTER_VERSION_MIN;
    for (node_id peer = 1; peer <= CLUSTER_NODES_MAX; peer++) {
        world->network.activity[peer] =
            (struct peers_activity){.is_incoming_active = true, .is_outgoing_active = true};
    }
}

static uint32_t version_of(const struct cluster *cluster, node_id id)
{
    return cluster_status(cluster, id).cluster_version;
}

/* Asserts that the first command in a member's log is the raise to the minimum. */
static void expect_raise_first(const struct cluster *cluster, node_id id)
{
    const struct fake_store *store = &cluster->worlds[id]->store;
    raft_index index = 1;

    while (index < store->last && (store->entries[index].header.type != MS_ENTRY_NORMAL ||
                                   store->entries[index].header.len_bytes == 0)) {
        index++;
    }
    cr_assert_eq(store_raise_at(store, index), MS_CLUSTER_VERSION_MIN);
    cr_assert_eq(version_of(cluster, id), MS_CLUSTER_VERSION_MIN);
}

Test(node_minimum_version, a_new_cluster_is_raised_although_a_member_is_down)
{
    struct cluster *cluster = cluster_allocate(3);

    start(cluster, 1);
    start(cluster, 2);
    (void)cluster_await_leader(cluster);
    expect_raise_first(cluster, 1);
    expect_raise_first(cluster, 2);
    cluster_destroy(cluster);
}

/* Returns the response of member 1 to the process run_id of member 2. */
static enum peers_rejection greet(struct cluster *cluster, uint64_t run_id, char text[static 200])
{
    struct peers_hello hello = {0};

    cluster->events[2].fill_hello(cluster->events[2].ctx, &hello);
    hello.to = 1;
    hello.run_id = run_id;
    return cluster->events[1].validate(cluster->events[1].ctx, &hello, text, 200);
}

static void report_release(struct cluster *cluster, const char *release)
{
    struct ms_member_report report = {0};
    uint8_t bytes[REPORT_CODEC_BYTES_MAX];

    (void)snprintf(report.version, sizeof(report.version), "%s", release);
    cluster->events[1].control_message(cluster->events[1].ctx, 2, PEERS_CONTROL_HEALTH_REPORT,
                                       bytes, report_codec_encode(&report, bytes));
}

Test(node_minimum_version, a_process_of_an_older_release_is_rejected_until_it_is_replaced)
{
    struct cluster *cluster = cluster_create(3);
    char text[200] = "";

    (void)cluster_await_leader(cluster);
    cr_assert_eq(greet(cluster, 7, text), PEERS_ADMITTED);
    report_release(cluster, "0.5.0");
    report_release(cluster, "0.10.0");
    cr_assert_eq(greet(cluster, 7, text), PEERS_ADMITTED);
    report_release(cluster, "0.4.0");
    for (int attempt = 0; attempt < 2; attempt++) {
        cr_assert_eq(greet(cluster, 7, text), PEERS_REJECTED_VERSION);
        cr_assert_not_null(strstr(text, "runs release 0.4.0; upgrade all members to 0.5.0 first"));
    }
    cr_assert_eq(greet(cluster, 8, text), PEERS_ADMITTED);
    cluster_destroy(cluster);
}

Test(node_minimum_version, a_node_that_knows_no_members_rejects_an_older_release)
{
    struct cluster *cluster = cluster_create(2);
    char text[200] = "";

    (void)cluster_await_leader(cluster);
    cr_assert_eq(greet(cluster, 7, text), PEERS_ADMITTED);
    member_reports_set_members(&cluster->worlds[1]->node->reports, &(struct ms_conf_state){},
                               ms_clock_now());
    report_release(cluster, "0.4.0");
    cr_assert_eq(greet(cluster, 7, text), PEERS_REJECTED_VERSION);
    cluster_destroy(cluster);
}
