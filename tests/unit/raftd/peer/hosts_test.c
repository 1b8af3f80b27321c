/*
 * Tests that a peer that dials a node must have a certificate for the host of its member.
 */
#include "tests/unit/raftd/peer/fixture.h"

#include "tests/support/pki.h"

static struct pki_identity ca;
static struct pki_identity local;
static struct pki_identity elsewhere;

/* Starts three nodes without members. Node 3 has a certificate for another host. */
static struct network *start(void)
{
    struct network *network = network_create_idle(true);

    ca = pki_issue(NULL, "ca", NULL);
    local = pki_issue(&ca, "local", "IP:127.0.0.1");
    elsewhere = pki_issue(&ca, "elsewhere", "IP:127.0.0.3");
    for (node_id id = 1; id <= FIXTURE_NODES; id++) {
        const struct pki_identity *identity = id == 3 ? &elsewhere : &local;

        network_node(network, id)->credentials =
            (struct test_credentials){.files = {[MS_TLS_CERT] = identity->cert,
                                                [MS_TLS_KEY] = identity->key,
                                                [MS_TLS_CA] = ca.cert}};
        network_start(network, id);
    }
    return network;
}

/* Makes node 3 dial node 1, and waits until it is rejected with this text. */
static void expect_rejection(struct network *network, enum peers_rejection reason, const char *part)
{
    struct fixture_node *three = network_node(network, 3);

    network_set_members(network, 3, 1);
    network_until(network, three->rejections > 0);
    cr_assert_eq(three->rejection, reason);
    cr_assert_not_null(strstr(three->rejection_text, part), "%s", three->rejection_text);
    cr_assert_eq(three->connected[1], 0);
}

static void count_lost(void *ctx, peers_transfer transfer, int status)
{
    struct fixture_node *node = ctx;

    (void)transfer;
    (void)status;
    node->control_count++;
}

Test(peer_hosts, right_ca_but_wrong_host_is_rejected_on_every_connection)
{
    struct network *network = start();
    struct fixture_node *one = network_node(network, 1);
    struct fixture_node *three = network_node(network, 3);
    struct raft_snapshot snapshot = {.index = 1, .term = 1};
    const struct raft_message offer = {
        .type = RAFT_MSG_SNAP, .from = 3, .to = 1, .term = 1, .snapshot = &snapshot};
    struct peers_stats stats = {0};
    peers_transfer transfer;

    network_set_members(network, 1, 3);
    expect_rejection(network, PEERS_REJECTED_CERTIFICATE,
                     "not valid for 127.0.0.1, the host of member 3");
    three->events.snapshot_lost = count_lost;
    cr_assert_eq(peers_snapshot_offer(three->peers, &offer, 1, &transfer), MS_OK);
    network_until(network, three->control_count == 1);
    network_until(network, (peers_stats(three->peers, &stats), stats.connections_rejected > 0));
    cr_assert_eq(one->connected[3], 0);
    cr_assert_eq(one->validated[3], 0, "an impostor's hello must have no effect");
    network_destroy(network);
}

Test(peer_hosts, removed_member_learns_of_its_removal)
{
    struct network *network = start();

    network_node(network, 1)->admission[3] = PEERS_REJECTED_REMOVED;
    expect_rejection(network, PEERS_REJECTED_REMOVED, "decision of node 1");
    network_destroy(network);
}

Test(peer_hosts, unknown_member_is_admitted_with_an_allowed_name)
{
    struct network *network = start();

    expect_rejection(network, PEERS_REJECTED_CERTIFICATE, "not known yet");
    network_node(network, 1)->credentials.allowed_names = "elsewhere";
    network_load_credentials(network, 1);
    peers_revalidate(network_node(network, 3)->peers);
    network_until(network, network_node(network, 3)->connected[1] == 1);
    network_destroy(network);
}

/* Node 1 lags behind. It either does not know member 3, or knows only the member's old host. */
static void check_introduction(size_t known_members)
{
    struct network *network = start();
    struct fixture_node *three = network_node(network, 3);
    const struct peers_member current[] = {network_member(network, 1),
                                           {.id = 3, .url = "https://127.0.0.3:1"}};

    network_set_members(network, 1, known_members);
    expect_rejection(network, PEERS_REJECTED_CERTIFICATE, "member 3");
    network_node(network, 2)->conf_index = 5;
    cr_assert_eq(peers_set_members(network_node(network, 2)->peers, current, 2, NULL), MS_OK);
    network_until(network, three->connected[1] == 1);

    /* Once node 1 has caught up, only its own membership counts. */
    network_node(network, 1)->conf_index = 5;
    network_stop(network, 3);
    network_start(network, 3);
    three->rejections = 0;
    three->connected[1] = 0;
    expect_rejection(network, PEERS_REJECTED_CERTIFICATE, "member 3");
    network_destroy(network);
}

Test(peer_hosts, new_member_is_admitted_once_another_member_introduces_it,
     .init = fixture_use_short_timeouts)
{
    check_introduction(2);
}

Test(peer_hosts, moved_member_is_admitted_once_another_member_introduces_it,
     .init = fixture_use_short_timeouts)
{
    check_introduction(3);
}
