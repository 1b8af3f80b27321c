/*
 * Tests for the peer transport: message delivery, accepting and rejecting peers, and connection
 * failures.
 */
#include "tests/unit/raftd/peer/fixture.h"

#include "raftd/peer/private.h"
#include "tests/support/free_port.h"
#include "tests/support/seed.h"

/* ---- messages ---- */

static void check_messages_arrive(bool has_key)
{
    struct network *network = network_create(has_key, 2);
    struct fixture_node *two = network_node(network, 2);
    struct peers_stats stats;

    for (uint64_t i = 0; i < 1000; i++) {
        cr_assert_eq(network_send_heartbeat(network, 1, 2, i), MS_OK);
    }
    peers_flush(network_node(network, 1)->peers);
    network_until(network, two->message_count == 1000);
    for (uint64_t i = 0; i < 1000; i++) {
        cr_assert_eq(two->messages[i].commit, i, "messages must arrive in order");
        cr_assert_eq(two->messages[i].from, 1);
        cr_assert_eq(two->messages[i].to, 2);
    }
    peers_stats(two->peers, &stats);
    cr_assert_eq(stats.messages_received, 1000);
    network_destroy(network);
}

Test(peers, messages_arrive_in_order)
{
    check_messages_arrive(false);
}

Test(peers, messages_arrive_in_order_with_a_key)
{
    check_messages_arrive(true);
}

/* Checks that entries of random sizes arrive intact. */
static void check_random_entries_arrive(bool has_key)
{
    enum {
        COUNT = 300
    };
    uint64_t random = test_seed("peers");
    struct network *network = network_create(has_key, 2);
    struct fixture_node *two = network_node(network, 2);
    size_t sizes[COUNT];

    for (size_t i = 0; i < COUNT; i++) {
        sizes[i] = test_random_below(&random, UINT64_C(1) << test_random_below(&random, 20)) + 1;
        cr_assert_eq(network_send_entry(network, 1, 2, sizes[i], (uint8_t)i), MS_OK);
        if (test_random_below(&random, 10) == 0) {
            peers_flush(network_node(network, 1)->peers);
            (void)uv_run(&network->loop, UV_RUN_NOWAIT);
        }
    }
    peers_flush(network_node(network, 1)->peers);
    network_until(network, two->message_count == COUNT);
    for (size_t i = 0; i < COUNT; i++) {
        const struct raft_entry *entry = two->messages[i].entries.entries;

        cr_assert_eq(entry->len_bytes, sizes[i]);
        for (size_t k = 0; k < entry->len_bytes; k++) {
            cr_assert_eq(((const uint8_t *)entry->data)[k], (uint8_t)i);
        }
    }
    network_destroy(network);
}

Test(peers, entries_of_any_size_arrive)
{
    check_random_entries_arrive(false);
}

Test(peers, entries_of_any_size_arrive_with_a_key)
{
    check_random_entries_arrive(true);
}

Test(peers, a_batch_is_one_write_and_read_in_one_go)
{
    struct network *network = network_create(false, 2);
    struct fixture_node *two = network_node(network, 2);
    size_t rounds = 0;

    for (uint64_t i = 0; i < 100; i++) {
        cr_assert_eq(network_send_heartbeat(network, 1, 2, i), MS_OK);
    }
    peers_flush(network_node(network, 1)->peers);
    while (two->message_count == 0) {
        (void)uv_run(&network->loop, UV_RUN_ONCE);
        cr_assert_lt(++rounds, 1000);
    }
    cr_assert_eq(two->message_count, 100, "the whole batch must arrive in one read");
    network_destroy(network);
}

Test(peers, three_nodes_talk_to_each_other)
{
    struct network *network = network_create(true, 3);

    for (node_id from = 1; from <= 3; from++) {
        for (node_id to = 1; to <= 3; to++) {
            if (from != to) {
                cr_assert_eq(network_send_heartbeat(network, from, to, from), MS_OK);
            }
        }
        peers_flush(network_node(network, from)->peers);
    }
    for (node_id id = 1; id <= 3; id++) {
        network_until(network, network_node(network, id)->message_count == 2);
    }
    network_destroy(network);
}

Test(peers, control_messages_arrive)
{
    struct network *network = network_create(true, 2);
    struct fixture_node *one = network_node(network, 1);
    uint8_t control[PEERS_CONTROL_BYTES_MAX];

    memset(control, 'n', sizeof(control));
    cr_assert_eq(peers_send_control(network_node(network, 2)->peers, 1,
                                    PEERS_CONTROL_MEMBER_REQUEST, control, sizeof(control)),
                 MS_OK);
    peers_flush(network_node(network, 2)->peers);
    network_until(network, one->control_count == 1);
    cr_assert_eq(one->control_from, 2);
    cr_assert_eq(one->control_kind, PEERS_CONTROL_MEMBER_REQUEST);
    cr_assert_eq(one->control_bytes, sizeof(control));
    cr_assert_arr_eq(one->control, control, sizeof(control));

    cr_assert_eq(peers_send_control(network_node(network, 2)->peers, 1,
                                    PEERS_CONTROL_PROPOSALS_LOST, NULL, 0),
                 MS_OK);
    peers_flush(network_node(network, 2)->peers);
    network_until(network, one->control_count == 2);
    cr_assert_eq(one->control_bytes, 0);
    network_destroy(network);
}

Test(peers, sending_to_an_unconnected_peer_fails)
{
    struct network *network = network_create_idle(false);
    struct ms_err err = {0};
    struct peers_member member;

    network_start(network, 1);
    cr_assert_eq(network_send_heartbeat(network, 1, 2, 1), MS_EPEER, "no member");
    network_node(network, 2)->port = 1; /* Nothing listens on this port. */
    member = network_member(network, 2);
    cr_assert_eq(peers_set_members(network_node(network, 1)->peers, &member, 1, &err), MS_OK);
    network_run_ms(network, 50);
    cr_assert_eq(network_send_heartbeat(network, 1, 2, 1), MS_EPEER, "not connected");
    cr_assert_not(peers_is_connected(network_node(network, 1)->peers, 2));
    network_destroy(network);
}

/*
 * A peer is reported as down only if connecting to the URL that last worked fails with
 * ECONNREFUSED. If none of the peer's URLs has worked yet, the same rule applies to its primary
 * URL.
 */
Test(peers, member_is_reached_at_its_fallback_url)
{
    struct network *network = network_create_idle(false);
    struct fixture_node *one = network_node(network, 1);
    struct peers_member member;
    struct ms_err err = {0};

    network_start(network, 1);
    network_start(network, 2);
    member = network_member(network, 2);
    memcpy(member.fallback_url, member.url, sizeof(member.url));
    (void)snprintf(member.url, sizeof(member.url), "http://127.0.0.1:1");
    cr_assert_eq(peers_set_members(one->peers, &member, 1, &err), MS_OK);
    network_until(network, peers_is_connected(one->peers, 2));
    cr_assert_eq(one->node_down[2], 1);

    /* Make the working address the primary URL. */
    memcpy(member.url, member.fallback_url, sizeof(member.url));
    (void)snprintf(member.fallback_url, sizeof(member.fallback_url), "http://127.0.0.1:1");
    cr_assert_eq(peers_set_members(one->peers, &member, 1, &err), MS_OK);
    network_until(network, one->connected[2] == 2);
    cr_assert_eq(one->node_down[2], 1);
    network_destroy(network);
}

/* ---- slow peers ---- */

Test(peers, full_queue_rejects_messages_without_blocking_other_peers)
{
    struct network *network = network_create_idle(false);
    struct fixture_node *one = network_node(network, 1);
    struct peers_stats stats;
    size_t sent = 0;
    int rc = MS_OK;

    for (node_id id = 1; id <= 3; id++) {
        network_start(network, id);
    }
    network_set_members(network, 1, 3);
    network_until(network, peers_is_connected(one->peers, 2) && peers_is_connected(one->peers, 3));
    /* Node 2 cannot read while the event loop is not running. */
    while (rc == MS_OK) {
        rc = network_send_entry(network, 1, 2, 1024 * 1024, 1);
        sent += rc == MS_OK;
        cr_assert_lt(sent, 1000);
    }
    cr_assert_eq(rc, MS_EFULL);
    cr_assert_eq(sent, PEERS_QUEUE_BYTES_MAX / (1024 * 1024));
    peers_stats(one->peers, &stats);
    cr_assert_eq(stats.messages_rejected, 1);
    cr_assert_eq(network_send_heartbeat(network, 1, 3, 5), MS_OK);
    peers_flush(one->peers);
    network_until(network, network_node(network, 3)->message_count == 1);
    network_until(network, network_node(network, 2)->message_count == sent);
    cr_assert_eq(network_send_heartbeat(network, 1, 2, 5), MS_OK,
                 "the queue must accept messages again");
    network_destroy(network);
}

Test(peers, unresponsive_peer_is_neither_connected_nor_reported_down,
     .init = fixture_use_short_timeouts)
{
    struct network *network = network_create_idle(false);
    struct fixture_node *one = network_node(network, 1);
    struct peers_member member;
    struct ms_err err = {0};
    uint16_t port = 0;
    int fd = fixture_listen(&port);

    /* The kernel accepts the connection, but no process responds. */
    network_start(network, 1);
    member = (struct peers_member){.id = 2};
    (void)snprintf(member.url, sizeof(member.url), "http://localhost:%u/", port);
    cr_assert_eq(peers_set_members(one->peers, &member, 1, &err), MS_OK, "%s", err.text);
    /* Wait long enough for a handshake timeout and a second connection attempt. */
    network_run_ms(network, 1500);
    cr_assert_eq(one->connected[2], 0);
    cr_assert_eq(one->node_down[2], 0, "an unresponsive peer must not be reported as down");
    network_destroy(network);
    (void)close(fd);
}

/* If the local process is paused, its connections to peers must not time out when it resumes. */
Test(peers, local_pause_does_not_time_out_peers, .init = fixture_use_short_timeouts)
{
    struct network *network = network_create(true, 2);

    network_run_ms(network, 50);
    (void)usleep(2500 * 1000); /* Pause for longer than the connections' idle timeout. */
    network_run_ms(network, 300);
    cr_assert_eq(network_node(network, 1)->disconnected[2], 0);
    cr_assert_eq(network_node(network, 2)->disconnected[1], 0);
    network_destroy(network);
}

/* ---- restarts and membership changes ---- */

Test(peers, restarted_node_is_reconnected)
{
    struct network *network = network_create(true, 2);
    struct fixture_node *one = network_node(network, 1);

    network_stop(network, 2);
    cr_assert_eq(one->node_down[2], 0);
    network_until(network, one->disconnected[2] == 1);
    cr_assert_eq(network_send_heartbeat(network, 1, 2, 1), MS_EPEER);
    network_until(network, one->node_down[2] > 0);
    network_start(network, 2);
    network_set_members(network, 2, 2);
    network_until(network, one->connected[2] == 2 && network_linked(network, 1, 2));
    cr_assert_eq(network_send_heartbeat(network, 1, 2, 9), MS_OK);
    peers_flush(one->peers);
    network_until(network, network_node(network, 2)->message_count == 1);
    network_destroy(network);
}

/* Attempts to reconnect to a member that is down use exponential backoff. */
Test(peers, redial_uses_exponential_backoff, .init = fixture_use_short_timeouts)
{
    struct network *network = network_create(false, 1);
    const struct fixture_node *node = network_node(network, 1);
    const uint64_t start_ms = uv_hrtime() / 1000000;
    uint64_t few_ms;
    uint64_t many_ms;

    network_node(network, 2)->port = free_port(); /* Nothing listens on this port. */
    network_set_members(network, 1, 2);
    network_until(network, node->node_down[2] >= 3);
    few_ms = uv_hrtime() / 1000000 - start_ms;
    network_until(network, node->node_down[2] >= 16);
    many_ms = uv_hrtime() / 1000000 - start_ms;
    cr_assert_geq(many_ms, 1200, "delays must be 100 to 200 ms from the fifth attempt on");
    cr_assert_lt(few_ms, many_ms - few_ms, "the first attempts must have short delays");
    network_destroy(network);
}

Test(peers, queued_messages_are_dropped_with_their_connection)
{
    struct network *network = network_create(false, 2);
    struct fixture_node *one = network_node(network, 1);

    cr_assert_eq(network_send_entry(network, 1, 2, 100000, 1), MS_OK);
    network_stop(network, 2); /* The entry was queued but never flushed. */
    network_until(network, one->disconnected[2] == 1);
    network_start(network, 2);
    network_set_members(network, 2, 2);
    network_until(network, network_linked(network, 1, 2));
    network_run_ms(network, 50);
    cr_assert_eq(network_node(network, 2)->message_count, 0);
    network_destroy(network);
}

Test(peers, a_member_that_moves_is_dialed_at_its_new_address)
{
    struct network *network = network_create(false, 2);
    struct fixture_node *one = network_node(network, 1);
    struct fixture_node *two = network_node(network, 2);
    uint16_t old_port = two->port;

    network_stop(network, 2);
    two->port = 0;
    network_start(network, 2);
    cr_assert_neq(two->port, old_port);
    network_run_ms(network, 50);
    cr_assert_not(peers_is_connected(one->peers, 2));
    network_set_members(network, 1, 2);
    network_until(network, peers_is_connected(one->peers, 2));
    network_destroy(network);
}

/* Checks that closing connections get time to send, and then adds enough for a slow machine. */
static void extend_grace_periods(struct peers *peers)
{
    size_t closing = 0;

    MS_QUEUE_FOR_EACH(at, &peers->connections, struct peer_connection, node) {
        if (at->state == PEER_CONNECTION_FINISHING) {
            cr_assert_geq(at->deadline_ms, peers_now_ms(peers) + 1000);
            at->deadline_ms += FIXTURE_TIMEOUT_MS;
            closing++;
        }
    }
    cr_assert_gt(closing, 0);
}

Test(peers, removed_member_receives_its_queued_messages)
{
    struct network *network = network_create(false, 2);
    struct fixture_node *one = network_node(network, 1);
    struct fixture_node *two = network_node(network, 2);
    uint64_t commit_sum = 0;

    for (uint64_t i = 0; i < 20; i++) {
        cr_assert_eq(network_send_entry(network, 1, 2, 1024 * 1024, 1), MS_OK);
    }
    cr_assert_eq(network_send_heartbeat(network, 1, 2, 77), MS_OK);
    network_set_members(network, 1, 1);
    extend_grace_periods(one->peers);
    cr_assert_eq(network_send_heartbeat(network, 1, 2, 78), MS_EPEER);
    network_until(network, two->message_count == 21);
    for (size_t i = 0; i < two->message_count; i++) {
        commit_sum += two->messages[i].commit;
    }
    cr_assert_eq(commit_sum, 20 + 77);
    network_until(network, one->disconnected[2] == 1);
    network_until(network, two->disconnected[1] == 1);
    network_destroy(network);
}

Test(peers, closing_at_any_time_leaks_nothing)
{
    uint64_t random = test_seed("peers");

    for (unsigned round = 0; round < 30; round++) {
        struct network *network = network_create_idle(round % 2 == 0);

        network_start(network, 1);
        network_start(network, 2);
        network_set_members(network, 1, 2);
        network_set_members(network, 2, 2);
        for (uint64_t i = test_random_below(&random, 20); i > 0; i--) {
            (void)uv_run(&network->loop, UV_RUN_NOWAIT);
            (void)network_send_entry(network, 1, 2, test_random_below(&random, 1000000), 1);
            peers_flush(network_node(network, 1)->peers);
        }
        network_destroy(network);
    }
}

/* ---- admission ---- */

Test(peers, rejected_node_receives_the_reason, .init = fixture_use_short_timeouts)
{
    struct network *network = network_create_idle(true);
    struct fixture_node *one = network_node(network, 1);
    struct fixture_node *two = network_node(network, 2);

    network_start(network, 1);
    network_start(network, 2);
    two->admission[1] = PEERS_REJECTED_REMOVED;
    one->conf_index = 12;
    network_set_members(network, 1, 2);
    network_until(network, one->rejections == 1);
    cr_assert_eq(one->rejection, PEERS_REJECTED_REMOVED);
    cr_assert_eq(one->rejected_by.from, 2);
    cr_assert_eq(one->rejected_by.data_id, two->data_id);
    cr_assert_str_eq(one->rejection_text, "decision of node 2");
    cr_assert_eq(two->theirs[1].conf_index, 12);
    cr_assert_eq(one->validated[2], 0, "a rejected node must not validate the peer");
    cr_assert_eq(one->connected[2], 0);

    two->admission[1] = PEERS_ADMITTED;
    network_until(network, one->connected[2] == 1);
    network_destroy(network);
}

Test(peers, dialing_side_also_validates_the_peer)
{
    struct network *network = network_create_idle(true);
    struct fixture_node *one = network_node(network, 1);
    struct fixture_node *two = network_node(network, 2);

    network_start(network, 1);
    network_start(network, 2);
    one->admission[2] = PEERS_REJECTED_DATA;
    network_set_members(network, 1, 2);
    network_until(network, two->rejections == 1);
    cr_assert_eq(two->rejection, PEERS_REJECTED_DATA);
    cr_assert_eq(two->rejected_by.from, 1);
    cr_assert_eq(one->connected[2], 0);
    cr_assert_eq(one->rejections, 0);
    network_destroy(network);
}

Test(peers, another_cluster_is_rejected)
{
    struct network *network = network_create_idle(false);
    struct fixture_node *one = network_node(network, 1);

    network_start(network, 1);
    network_start(network, 2);
    one->cluster_id = 8;
    network_set_members(network, 1, 2);
    network_until(network, one->rejections == 1);
    cr_assert_eq(one->rejection, PEERS_REJECTED_CLUSTER);
    network_destroy(network);
}

/* The member list maps the id of node 2 to the URL of node 3. */
Test(peers, another_member_at_the_address_is_rejected)
{
    struct network *network = network_create_idle(false);
    struct fixture_node *one = network_node(network, 1);
    struct fixture_node *three = network_node(network, 3);
    struct peers_member member;
    struct ms_err err = {0};

    network_start(network, 1);
    network_start(network, 3);
    member = network_member(network, 3);
    member.id = 2;
    cr_assert_eq(peers_set_members(one->peers, &member, 1, &err), MS_OK);
    network_until(network, one->rejections == 1);
    cr_assert_eq(one->rejection, PEERS_REJECTED_IDENTITY);
    cr_assert_eq(one->rejected_by.from, 3);
    cr_assert_eq(one->connected[2], 0);
    cr_assert_eq(three->theirs[1].to, 2);
    network_destroy(network);
}

Test(peers, a_node_does_not_talk_to_itself)
{
    struct network *network = network_create_idle(false);
    struct fixture_node *one = network_node(network, 1);
    struct peers_member member;
    struct ms_err err = {0};

    network_start(network, 1);
    member = network_member(network, 1);
    member.id = 2;
    cr_assert_eq(peers_set_members(one->peers, &member, 1, &err), MS_OK);
    network_until(network, one->rejections == 1);
    cr_assert_eq(one->rejection, PEERS_REJECTED_IDENTITY);
    cr_assert_eq(one->validated[1], 0);
    network_destroy(network);
}

Test(peers, revalidation_closes_connections_that_are_now_rejected)
{
    struct network *network = network_create(true, 2);
    struct fixture_node *one = network_node(network, 1);
    struct fixture_node *two = network_node(network, 2);

    one->admission[2] = PEERS_REJECTED_REMOVED;
    peers_revalidate(one->peers);
    cr_assert_eq(one->disconnected[2], 0, "callbacks must not run from within peers_revalidate()");
    network_until(network, one->disconnected[2] == 1 && two->disconnected[1] == 1);
    cr_assert_geq(two->rejections, 1);
    cr_assert_eq(two->rejection, PEERS_REJECTED_REMOVED);

    one->admission[2] = PEERS_ADMITTED;
    peers_revalidate(one->peers);
    network_until(network, network_linked(network, 1, 2));
    network_destroy(network);
}

Test(peers, changed_hello_is_resent)
{
    struct network *network = network_create(true, 2);
    struct fixture_node *one = network_node(network, 1);
    struct fixture_node *two = network_node(network, 2);
    unsigned validated = two->validated[1];
    unsigned validated_new = two->validated_new[1];

    peers_revalidate(one->peers);
    network_run_ms(network, 30);
    cr_assert_eq(two->validated[1], validated, "an unchanged hello must not be resent");
    one->conf_index = 5;
    peers_revalidate(one->peers);
    /* One hello message arrives on each of the four connections. */
    network_until(network, two->validated[1] == validated + 4);
    cr_assert_gt(validated_new, 0);
    cr_assert_eq(two->validated_new[1], validated_new, "the connections must not be reestablished");
    cr_assert_eq(two->theirs[1].conf_index, 5);
    cr_assert_eq(one->disconnected[2] + two->disconnected[1], 0);
    cr_assert(network_linked(network, 1, 2));
    network_destroy(network);
}

/* ---- keys ---- */

static bool has_rejected_connections(const struct fixture_node *node)
{
    struct peers_stats stats;

    peers_stats(node->peers, &stats);
    return stats.connections_rejected >= 2;
}

Test(peers, another_key_keeps_nodes_apart)
{
    struct network *network = network_create_idle(true);
    struct fixture_node *one = network_node(network, 1);
    struct fixture_node *two = network_node(network, 2);

    two->credentials.files[MS_TLS_CLUSTER_KEY] = TEST_KEY_B;
    network_start(network, 1);
    network_start(network, 2);
    network_set_members(network, 1, 2);
    network_set_members(network, 2, 2);
    network_until(network, has_rejected_connections(one) && has_rejected_connections(two));
    cr_assert_eq(one->connected[2] + two->connected[1], 0);
    cr_assert_eq(one->validated[2] + two->validated[1], 0,
                 "no hello may be processed before the key is verified");
    network_destroy(network);
}

Test(peers, a_key_on_one_side_only_keeps_nodes_apart, .init = fixture_use_short_timeouts)
{
    struct network *network = network_create_idle(true);
    struct fixture_node *one = network_node(network, 1);
    struct fixture_node *two = network_node(network, 2);

    two->options.uses_tls = false;
    network_start(network, 1);
    network_start(network, 2);
    network_set_members(network, 1, 2);
    network_set_members(network, 2, 2);
    network_until(network, has_rejected_connections(one) && has_rejected_connections(two));
    cr_assert_eq(one->connected[2] + two->connected[1], 0);
    cr_assert_eq(one->validated[2] + two->validated[1], 0);
    network_destroy(network);
}

/* ---- URLs ---- */

Test(peers, invalid_url_does_not_affect_other_members)
{
    struct network *network = network_create_idle(false);
    struct peers_member members[2];
    struct ms_err err = {0};

    network_start(network, 1);
    network_start(network, 2);
    members[0] = (struct peers_member){.id = 3, .url = "http://192.0.2.1:9021"};
    members[1] = network_member(network, 2);
    cr_assert_eq(peers_set_members(network_node(network, 1)->peers, members, 2, &err), MS_EINVAL);
    cr_assert_not_null(strstr(err.text, "192.0.2.1"), "%s", err.text);
    (void)snprintf(members[0].url, sizeof(members[0].url), "https://127.0.0.1:1");
    cr_assert_eq(peers_set_members(network_node(network, 1)->peers, members, 2, &err), MS_EINVAL);
    cr_assert_not_null(strstr(err.text, "means TLS"), "%s", err.text);
    (void)snprintf(members[0].url, sizeof(members[0].url), "nonsense");
    cr_assert_eq(peers_set_members(network_node(network, 1)->peers, members, 2, &err), MS_EINVAL);
    cr_assert_not_null(strstr(err.text, "nonsense"), "%s", err.text);
    network_until(network, peers_is_connected(network_node(network, 1)->peers, 2));
    network_destroy(network);
}
