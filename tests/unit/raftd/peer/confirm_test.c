/*
 * Tests that only the process at a member's URL acts as that member. The fixture's third node is a
 * copy of member 2, and node 1 observes both.
 */
#include "raftd/peer/private.h"
#include "tests/unit/raftd/peer/fixture.h"

enum {
    OBSERVER = 1,
    ORIGINAL = 2,
    COPY = 3
};

static struct network *network;

static void tear_down(void)
{
    network_destroy(network);
}

TestSuite(peer_confirm, .fini = tear_down);

static struct fixture_node *node(node_id position)
{
    return network_node(network, position);
}

static void start(node_id position)
{
    network_start(network, position);
    network_set_members(network, position, 2);
}

/* Sends a heartbeat that names its true sender, followed by the sender's address. */
static void greet(void *ctx, node_id peer)
{
    struct fixture_node *sender = ctx;
    struct raft_message message = {.type = RAFT_MSG_HEARTBEAT,
                                   .from = 2,
                                   .to = peer,
                                   .term = 1,
                                   .commit = sender == node(COPY) ? COPY : ORIGINAL};

    fixture_connected(ctx, peer);
    cr_assert_eq(peers_send(sender->peers, &message), MS_OK);
    cr_assert_eq(
        peers_send_control(sender->peers, peer, PEERS_CONTROL_ADDRESS, (const uint8_t *)"a", 1),
        MS_OK);
    peers_flush(sender->peers);
}

static void create(bool has_key)
{
    network = network_create(has_key, 2);
    node(COPY)->id = node(COPY)->options.self = 2;
    node(COPY)->data_id = node(ORIGINAL)->data_id;
    node(COPY)->events.connected = node(ORIGINAL)->events.connected = greet;
}

static void expect_only_the_original(void)
{
    network_until(network, node(OBSERVER)->message_count > 0 && node(COPY)->rejections > 0);
    cr_assert_eq(node(COPY)->rejection, PEERS_REJECTED_DUPLICATE);
    cr_assert_eq(node(ORIGINAL)->rejections, 0);
    for (size_t i = 0; i < node(OBSERVER)->message_count; i++) {
        cr_assert_eq(node(OBSERVER)->messages[i].commit, ORIGINAL);
    }
}

Test(peer_confirm, only_the_original_is_heard_in_every_order_of_starts,
     .init = fixture_use_short_timeouts)
{
    static const node_id orders[][3] = {{1, 2, 3}, {1, 3, 2}, {2, 1, 3},
                                        {2, 3, 1}, {3, 1, 2}, {3, 2, 1}};

    for (size_t i = 0; i < 12; i++) {
        const node_id *order = orders[i / 2];

        if (i > 0) {
            network_destroy(network);
        }
        create(i % 2 == 1);
        network_stop(network, OBSERVER);
        network_stop(network, ORIGINAL);
        start(order[0]);
        start(order[1]);
        network_until(network, order[2] != ORIGINAL || node(OBSERVER)->claims > 0);
        network_until(network, order[2] != COPY || network_linked(network, 1, 2));
        start(order[2]);
        expect_only_the_original();
    }
}

Test(peer_confirm, copy_cannot_report_a_removal_while_the_original_is_down,
     .init = fixture_use_short_timeouts)
{
    create(false);
    network_stop(network, ORIGINAL);
    node(COPY)->admission[OBSERVER] = PEERS_REJECTED_REMOVED;
    start(COPY);
    network_until(network, node(COPY)->validated[OBSERVER] >= 3);
    cr_assert(node(OBSERVER)->theirs[2].is_unconfirmed);
    cr_assert_eq(node(OBSERVER)->rejections, 0);
}

Test(peer_confirm, clone_of_a_running_process_gives_up_the_run_id,
     .init = fixture_use_short_timeouts)
{
    create(false);
    start(COPY);
    node(COPY)->peers->run_id = node(ORIGINAL)->peers->run_id;
    node(COPY)->peers->confirmed_activity_ms = uv_now(&network->loop);
    network_until(network, node(COPY)->rejections > 0 && network_linked(network, 1, 2));
    cr_assert_eq(node(COPY)->rejection, PEERS_REJECTED_DUPLICATE);
    cr_assert_eq(node(ORIGINAL)->rejections, 0);
}

Test(peer_confirm, member_is_heard_once_its_url_leads_to_it)
{
    create(true);
    network_stop(network, ORIGINAL);
    node(ORIGINAL)->port = 0;
    start(ORIGINAL);
    network_until(network, node(OBSERVER)->claims > 0);
    cr_assert_eq(node(OBSERVER)->message_count + node(OBSERVER)->control_count, 0);
    network_set_members(network, OBSERVER, 2);
    network_until(network, node(OBSERVER)->message_count > 0 && node(OBSERVER)->control_count > 0);
    cr_assert_eq(node(ORIGINAL)->rejections, 0);
}

Test(peer_confirm, ignored_member_repeats_its_address_when_its_membership_changes)
{
    create(false);
    network_stop(network, ORIGINAL);
    node(ORIGINAL)->port = 0;
    start(ORIGINAL);
    network_until(network, node(OBSERVER)->claims == 1);
    node(ORIGINAL)->conf_index++;
    peers_revalidate(node(ORIGINAL)->peers);
    network_until(network, node(OBSERVER)->claims == 2);
}

Test(peer_confirm, restarted_member_loses_no_message)
{
    create(true);
    network_stop(network, ORIGINAL);
    network_until(network, node(OBSERVER)->node_down[2] > 0);
    start(ORIGINAL);
    network_until(network, node(OBSERVER)->message_count > 0);
    cr_assert_eq(node(OBSERVER)->claims, 0);
}

Test(peer_confirm, copy_at_a_fallback_url_does_not_displace_a_connected_member)
{
    struct peers_member member = {.id = 2, .url = "http://127.0.0.1:1"};

    create(false);
    network_start(network, COPY);
    (void)snprintf(member.fallback_url, sizeof(member.fallback_url), "http://127.0.0.1:%u",
                   node(COPY)->port);
    cr_assert_eq(peers_set_members(node(OBSERVER)->peers, &member, 1, NULL), MS_OK);
    network_until(network, node(COPY)->rejections > 0);
    cr_assert_not(peers_is_connected(node(OBSERVER)->peers, 2));
}
