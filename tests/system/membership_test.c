/*
 * Tests for bootstrapping, adding, promoting, removing and moving members, and for rejected
 * membership changes.
 */
#include <signal.h>

#include "tests/support/free_port.h"
#include "tests/system/members_fixture.h"

MEMBERS_SUITE(membership);

/*
 * Like start_three_with_data(), but also waits until every node has the write. The write needs only
 * two nodes, so the third might still be bootstrapping, with no connection from the leader.
 */
static unsigned start_three_in_sync(void)
{
    const unsigned leader = start_three_with_data();

    for (unsigned i = 1; i <= 3; i++) {
        wait_caught_up(i, leader);
    }
    return leader;
}

/* ---- joining --------------------------------------------------------------------------------- */

Test(membership, new_nodes_join_one_that_has_data_and_all_keep_everything)
{
    spawn(1, peer_urls(1, 0), false);
    node_wait_ready(&peers[1].node);
    put(1, "/before", "1");

    ASSERT_STATUS(post(1, 2, peers[2].url), 204);
    spawn(2, peer_urls(1, 2, 0), true);
    node_wait_ready(&peers[2].node);
    expect_value(2, "/before", "1", false);
    wait_role(2, 2, "voter");
    ASSERT_STATUS(post(2, 3, peers[3].url), 204);
    cr_assert_str_eq(role_at(2, 3), "voter",
                     "the node that accepted the change must list the member");
    spawn(3, peer_urls(1, 2, 3, 0), true);
    node_wait_ready(&peers[3].node);
    expect_value(3, "/before", "1", true);

    put(1, "/at-1", "a");
    put(2, "/at-2", "b");
    put(3, "/at-3", "c");
    for (unsigned i = 1; i <= 3; i++) {
        expect_value(i, "/at-1", "a", false);
        expect_value(i, "/at-2", "b", false);
        expect_value(i, "/at-3", "c", false);
    }

    for (unsigned i = 1; i <= 3; i++) {
        node_stop(&peers[i].node);
    }
    spawn(1, peer_urls(1, 0), false);
    spawn(2, peer_urls(1, 2, 0), true);
    spawn(3, peer_urls(1, 2, 3, 0), false);
    for (unsigned i = 1; i <= 3; i++) {
        node_wait_ready(&peers[i].node);
    }
    for (unsigned i = 1; i <= 3; i++) {
        expect_value(i, "/before", "1", false);
        expect_value(i, "/at-1", "a", true);
        expect_value(i, "/at-2", "b", true);
        expect_value(i, "/at-3", "c", true);
    }
    finish(1, 2, 3, 0);
}

/* Counts the occurrences of text in a node's response to etcd's MemberList call. */
static unsigned count_in_list(unsigned at, const char *text)
{
    const struct http_request request = {
        .method = "POST", .path = "/v3/cluster/member/list", .body = "{}", .body_bytes = 2};
    unsigned count = 0;

    ASSERT_STATUS(http_send(peers[at].client, &request, &response), 200);
    for (const char *found = response.body; (found = strstr(found, text)) != NULL; found++) {
        count++;
    }
    return count;
}

static void wait_listed(unsigned at, const char *url)
{
    struct ms_instant since = ms_clock_now();

    while (count_in_list(at, url) != 1) {
        cr_assert_lt(ms_clock_elapsed_ms(since, ms_clock_now()), WAIT_TIMEOUT_MS,
                     "node %u does not list %s: %s", at, url, response.body);
        pause_briefly();
    }
}

Test(membership, every_member_lists_all_client_urls)
{
    start_three();
    for (unsigned at = 1; at <= 3; at++) {
        for (unsigned i = 1; i <= 3; i++) {
            wait_listed(at, peers[i].node.url);
        }
    }
    ASSERT_STATUS(post(1, 4, peers[4].url), 204);
    cr_assert_eq(count_in_list(1, "clientURLs"), 3, "%s", response.body);
    cr_assert_eq(count_in_list(1, "name"), 3, "a member that never ran must have no name");
    spawn(4, peer_urls(1, 2, 3, 4, 0), true);
    node_wait_ready(&peers[4].node);
    wait_listed(2, peers[4].node.url);
    node_stop(&peers[3].node);
    cr_assert_eq(count_in_list(1, peers[3].node.url), 1,
                 "a stopped member must keep its client URL");
    finish(1, 2, 4, 0);
}

/* Existing and new members both receive a snapshot if the entries they need have been compacted. */
Test(membership, node_lagging_past_log_compaction_gets_a_snapshot)
{
    static char value[20000];
    char path[32];
    unsigned leader;
    unsigned away;

    short_log = true;
    memset(value, 'v', sizeof(value) - 1);
    start_three();
    put(1, "/before", "1");
    leader = leader_at(1);
    away = leader % 3 + 1;
    wait_caught_up(away, leader);
    node_stop(&peers[away].node);
    /*
     * Write more entries than raftd caches for lagging followers, and keep writing until the Raft
     * log has been compacted.
     */
    for (int i = 0; i < 1500 || (i < 6000 && status_number_at(leader, "first_index") < 500); i++) {
        (void)snprintf(path, sizeof(path), "/key-%d", i % 50);
        put(leader, path, value);
    }
    put(leader, "/after", "2");
    spawn(away, peer_urls(1, 2, 3, 0), false);
    node_wait_ready(&peers[away].node);
    expect_value(away, "/after", "2", false);
    expect_value(away, "/before", "1", true);
    expect_value(away, "/key-49", value, true);
    wait_log(away, "snapshot installed");

    ASSERT_STATUS(post(leader, 4, peers[4].url), 204);
    spawn(4, peer_urls(1, 2, 3, 4, 0), true);
    node_wait_ready(&peers[4].node);
    expect_value(4, "/before", "1", false);
    expect_value(4, "/key-0", value, true);
    cr_assert_str_eq(role_at(4, 4), "voter");
    put(4, "/from-4", "3");
    expect_value(away, "/from-4", "3", false);
    finish(1, 2, 3, 4, 0);
}

/*
 * A new member must not pass /readyz before it has the data, because load balancers route by that
 * endpoint.
 */
Test(membership, new_member_is_ready_when_it_has_the_data)
{
    static char value[1000000];
    char path[32];

    short_log = true;
    /* A sanitizer makes the snapshot slow enough with less data. */
    memset(value, 'v', sizeof(value) / (node_is_sanitized() ? 10 : 1) - 1);
    start_three();
    for (int i = 0; i < 60; i++) {
        (void)snprintf(path, sizeof(path), "/key-%d", i);
        put(1, path, value);
    }
    ASSERT_STATUS(post(1, 4, peers[4].url), 204);
    spawn(4, peer_urls(1, 2, 3, 4, 0), true);
    expect_value(4, "/readyz", "ok\n", false);
    ASSERT_STATUS(http_get(peers[4].client, "/key-59?consistency=serializable", &response), 200);
    finish(1, 2, 3, 4, 0);
}

Test(membership, learner_is_promoted_when_it_has_caught_up)
{
    unsigned leader;

    leader = start_three_in_sync();
    ASSERT_CTL(ctl(leader % 3 + 1, "member add 4 %s --learner", peers[4].url), 0);
    cr_assert_str_eq(role_at(leader % 3 + 1, 4), "learner");
    wait_role(1, 4, "learner");
    ASSERT_CTL(ctl(1, "member promote 4"), 1);
    cr_assert_not_null(strstr(ctl_output, "error: "), "%s", ctl_output);
    cr_assert_str_eq(role_at(1, 4), "learner", "a failed promotion must not change the role");

    spawn(4, peer_urls(1, 2, 3, 4, 0), true);
    node_wait_ready(&peers[4].node);
    wait_caught_up(4, leader);
    expect_value(4, "/k", "v", true);
    ASSERT_CTL(ctl(4, "member promote 4"), 0);
    cr_assert_str_eq(role_at(4, 4), "voter");
    put(4, "/from-4", "w");
    expect_value(1, "/from-4", "w", false);
    finish(1, 2, 3, 4, 0);
}

/*
 * A single node must stay available after a second member is added, even while that member cannot
 * be reached. To make it unreachable, the test adds the member with a wrong URL. The member is
 * started later, announces its real address and joins.
 */
Test(membership, single_node_stays_available_until_the_second_joins)
{
    char wrong_url[URL_BYTES];

    spawn(1, peer_urls(1, 0), false);
    node_wait_ready(&peers[1].node);
    (void)snprintf(wrong_url, sizeof(wrong_url), "http://127.0.0.1:%u", free_port());
    ASSERT_STATUS(post(1, 2, wrong_url), 204);
    ASSERT_STATUS(http_put(peers[1].client, "/k", "v", &response), 204);
    spawn(2, peer_urls(1, 2, 0), true);
    node_wait_ready(&peers[2].node);
    expect_value(2, "/k", "v", false);
    wait_role(1, 2, "voter");
    finish(1, 2, 0);
}

/*
 * A learner can serve as a live backup of a single node, as the README recommends. This must keep
 * working if either node restarts.
 */
Test(membership, learner_of_a_single_node_gets_all_and_catches_up_again)
{
    spawn(1, peer_urls(1, 0), false);
    node_wait_ready(&peers[1].node);
    put(1, "/k", "v");
    (void)admin_kill_worker(&peers[1].node, "raftd", SIGKILL);
    put(1, "/k", "w");
    ASSERT_CTL(ctl(1, "member add 2 %s --learner", peers[2].url), 0);
    spawn(2, peer_urls(1, 2, 0), true);
    node_wait_ready(&peers[2].node);
    expect_value(2, "/k", "w", false);

    node_stop(&peers[2].node);
    put(1, "/k", "x");
    (void)admin_kill_worker(&peers[1].node, "raftd", SIGKILL);
    put(1, "/other", "y");
    spawn(2, peer_urls(1, 2, 0), true);
    node_wait_ready(&peers[2].node);
    expect_value(2, "/k", "x", false);
    expect_value(2, "/other", "y", true);
    finish(1, 2, 0);
}

Test(membership, joining_node_waits_until_it_is_added)
{
    (void)start_three_in_sync();
    spawn(4, peer_urls(1, 2, 3, 4, 0), true);
    wait_log(4, "add it as a member first");
    ASSERT_STATUS(post(1, 4, peers[4].url), 204);
    node_wait_ready(&peers[4].node);
    expect_value(4, "/k", "v", true);
    finish(1, 2, 3, 4, 0);
}

/* The peer traffic counters are updated once per Raft tick, so they can lag briefly. */
Test(membership, traffic_between_members_shows_in_the_metrics)
{
    static const char *const names[] = {
        "\nmetastore_peer_messages_total{direction=\"sent\"} ",
        "\nmetastore_peer_messages_total{direction=\"received\"} ",
    };
    struct ms_instant since = ms_clock_now();
    unsigned leader = start_three_with_data();

    for (size_t i = 0; i < sizeof(names) / sizeof(names[0]);) {
        const char *line;

        ASSERT_STATUS(http_get(peers[leader].client, "/metrics", &response), 200);
        line = strstr(response.body, names[i]);
        cr_assert_not_null(line, "%s", response.body);
        cr_assert_lt(ms_clock_elapsed_ms(since, ms_clock_now()), WAIT_TIMEOUT_MS, "%s", names[i]);
        if (strtoull(line + strlen(names[i]), NULL, 10) > 0) {
            i++;
        } else {
            pause_briefly();
        }
    }
    finish(1, 2, 3, 0);
}

/* ---- members with different limits ---- */

/*
 * Members can have different request size limits. An entry that one member accepted must be
 * replicated even by the members whose own limit it exceeds.
 */
Test(membership, members_follow_one_that_accepts_larger_requests)
{
    static char value[5000000];

    memset(value, 'v', sizeof(value) - 1);
    request_limits[1] = "8388608";
    /*
     * Raise two timeouts. The long liveness deadline keeps the supervisor from replacing the
     * storaged that this test suspends. The long election timeout keeps a slow write of the large
     * value from causing a leader change.
     */
    environment = (const char *const[]){"METASTORE_LIVENESS_DEADLINE=10m",
                                        "METASTORE_ELECTION_TIMEOUT=5s", NULL};
    start_three();
    put(1, "/k", "v");
    wait_caught_up(2, leader_at(1));
    if (leader_at(1) != 2) {
        ASSERT_CTL(ctl(1, "leader transfer 2"), 0);
    }
    ASSERT_STATUS(http_put(peers[1].client, "/large", value, &response), 413);
    put(1, "/k", "w");

    wait_caught_up(1, 2);
    ASSERT_CTL(ctl(1, "leader transfer 1"), 0);
    put(1, "/large", value);
    for (unsigned i = 2; i <= 3; i++) {
        expect_value(i, "/large", value, true);
        ASSERT_STATUS(http_put(peers[i].client, "/other", value, &response), 413);
    }
    /*
     * Interrupt the transfer of a large entry from raftd to storaged. Suspending storaged ensures
     * that raftd can send only part of the entry. The first iteration then kills storaged, and the
     * second iteration kills raftd.
     */
    for (unsigned i = 0; i < 2; i++) {
        pid_t storaged = admin_kill_worker(&peers[3].node, "storaged", SIGSTOP);

        value[0] = (char)('a' + i);
        put(1, "/large", value);
        if (i == 1) {
            (void)admin_kill_worker(&peers[3].node, "raftd", SIGKILL);
        }
        cr_assert_eq(kill(storaged, i == 0 ? SIGKILL : SIGCONT), 0);
        expect_value(3, "/large", value, true);
    }
    node_stop(&peers[1].node);
    put(2, "/k", "x");
    expect_value(3, "/k", "x", false);
    finish(2, 3, 0);
}

/* ---- removing -------------------------------------------------------------------------------- */

Test(membership, removed_follower_exits_and_cannot_rejoin)
{
    unsigned leader;
    unsigned follower;

    leader = start_three_in_sync();
    follower = leader % 3 + 1;
    ASSERT_STATUS(delete(leader, follower), 204);
    expect_exit(follower, 0);
    cr_assert_not(node_log_has(&peers[follower].node, "cluster key mismatch"));
    cr_assert_str_eq(role_at(leader, follower), "");
    put(leader, "/k", "w");

    /*
     * The node exits with status 1 if its own data shows that it was removed, or with status 0 if a
     * peer reports the removal.
     */
    spawn(follower, peer_urls(1, 2, 3, 0), false);
    cr_assert_leq(node_wait_exit(&peers[follower].node, NODE_DEADLINE_MS), 1);
    cr_assert(node_log_has(&peers[follower].node, "removed from the cluster"));
    finish(leader, follower % 3 + 1, 0);
}

Test(membership, follower_removes_itself)
{
    unsigned follower;

    follower = start_three_in_sync() % 3 + 1;
    ASSERT_STATUS(delete(follower, follower), 204);
    expect_exit(follower, 0);
    finish(follower % 3 + 1, (follower + 1) % 3 + 1, 0);
}

Test(membership, removed_leader_exits_and_the_cluster_continues)
{
    unsigned leader;

    leader = start_three_in_sync();
    ASSERT_STATUS(delete(leader, leader), 204);
    expect_exit(leader, 0);
    put(leader % 3 + 1, "/k", "w");
    expect_value((leader + 1) % 3 + 1, "/k", "w", false);
    cr_assert_str_eq(role_at(leader % 3 + 1, leader), "");
    finish(leader % 3 + 1, (leader + 1) % 3 + 1, 0);
}

Test(membership, node_removed_while_down_exits_on_restart)
{
    unsigned leader;
    unsigned away;

    leader = start_three_in_sync();
    away = leader % 3 + 1;
    node_stop(&peers[away].node);
    ASSERT_CTL(ctl(leader, "member remove %u", away), 0);
    spawn(away, peer_urls(1, 2, 3, 0), false);
    expect_exit(away, 0);
    cr_assert_not(node_log_has(&peers[away].node, "peer rejected this node"));
    cr_assert_not(node_log_has(&peers[leader].node, "is not in the membership"));
    cr_assert_not(node_log_has(&peers[away].node, "=null"));
    finish(leader, away % 3 + 1, 0);
}

/* ---- bootstrap ---- */

Test(membership, different_lists_do_not_become_two_clusters)
{
    char urls[LIST_BYTES];
    struct ms_instant since;

    /* Node 2 starts first. While it is down, the others rightly form a cluster without it. */
    spawn(2, peer_urls(1, 2, 4, 0), false);
    wait_log(2, "msg=\"serving\"");
    spawn(1, peer_urls(1, 2, 3, 0), false);
    spawn(3, peer_urls(1, 2, 3, 0), false);
    for (unsigned i = 1; i <= 3; i++) {
        wait_log(i, "a peer belongs to another cluster");
    }
    since = ms_clock_now();
    while (ms_clock_elapsed_ms(since, ms_clock_now()) < 3000) {
        for (unsigned i = 1; i <= 3; i++) {
            cr_assert_neq(http_put(peers[i].client, "/k", "v", &response), 204, "at node %u", i);
        }
    }

    /* Wipe the misconfigured node and restart it with the correct member list. */
    (void)snprintf(urls, sizeof(urls), "%s", peer_urls(1, 2, 3, 0));
    node_stop(&peers[2].node);
    cr_assert(files_remove_tree(peers[2].node.node_dir));
    spawn(2, urls, false);
    for (unsigned i = 1; i <= 3; i++) {
        node_wait_ready(&peers[i].node);
    }
    put(2, "/k", "v");
    expect_value(1, "/k", "v", false);
    finish(1, 2, 3, 0);
}

Test(membership, bootstrap_with_another_list_does_not_disturb_a_running_cluster)
{
    spawn(1, peer_urls(1, 2, 0), false);
    spawn(2, peer_urls(1, 2, 0), false);
    node_wait_ready(&peers[1].node);
    node_wait_ready(&peers[2].node);
    put(1, "/k", "v");
    spawn(3, peer_urls(1, 2, 3, 0), false);
    wait_log(3, "a peer belongs to another cluster");
    put(1, "/k", "w");
    cr_assert_neq(http_put(peers[3].client, "/k", "x", &response), 204);
    expect_value(2, "/k", "w", false);
    finish(1, 2, 3, 0);
}

Test(membership, node_with_the_wrong_cluster_key_cannot_join)
{
    static const uint8_t keys[2][32] = {{1, 2, 3}, {1, 2, 4}};
    char paths[2][FILES_PATH_BYTES];

    for (int i = 0; i < 2; i++) {
        files_path(paths[i], sizeof(paths[i]), "%s/key-%d", peers[1].node.dir, i);
        files_write(paths[i], keys[i], sizeof(keys[i]));
        cr_assert_eq(chmod(paths[i], 0600), 0);
    }
    (void)snprintf(key_path, sizeof(key_path), "%s", paths[0]);
    (void)start_three_in_sync();
    ASSERT_STATUS(post(1, 4, peers[4].url), 204);
    (void)snprintf(key_path, sizeof(key_path), "%s", paths[1]);
    spawn(4, peer_urls(1, 2, 3, 4, 0), true);
    wait_log(4, "storage recovered");
    put(2, "/k", "w");
    cr_assert_neq(http_get(peers[4].client, "/k?consistency=serializable", &response), 200);
    node_stop(&peers[4].node);
    (void)snprintf(key_path, sizeof(key_path), "%s", paths[0]);
    spawn(4, peer_urls(1, 2, 3, 4, 0), true);
    expect_value(4, "/k", "w", true);
    finish(1, 2, 3, 4, 0);
}

/* ---- moving ---------------------------------------------------------------------------------- */

Test(membership, member_moves_to_another_url)
{
    unsigned leader;
    unsigned moved;

    leader = start_three_in_sync();
    moved = leader % 3 + 1;
    node_stop(&peers[moved].node);
    (void)snprintf(peers[moved].url, sizeof(peers[moved].url), "http://127.0.0.1:%u", free_port());
    ASSERT_CTL(ctl(leader, "member update %u %s", moved, peers[moved].url), 0);
    put(leader, "/k", "w");
    spawn(moved, peer_urls(1, 2, 3, 0), false);
    node_wait_ready(&peers[moved].node);
    expect_value(moved, "/k", "w", false);
    finish(1, 2, 3, 0);
}

/*
 * All members restart at new addresses. They must find each other, although every stored peer URL
 * is outdated and cannot be updated without a quorum.
 */
Test(membership, members_that_have_all_moved_find_each_other)
{
    (void)start_three_in_sync();
    for (unsigned i = 1; i <= 3; i++) {
        node_stop(&peers[i].node);
        (void)snprintf(peers[i].url, sizeof(peers[i].url), "http://127.0.0.1:%u", free_port());
    }
    start_three();
    expect_value(1, "/k", "v", false);
    for (unsigned i = 1; i <= 3; i++) {
        ASSERT_CTL(ctl(1, "member update %u %s", i, peers[i].url), 0);
    }
    put(2, "/k", "w");
    finish(1, 2, 3, 0);
}

/* Member 4 is second in the list, so member 1 cannot tell by position whose URL has changed. */
Test(membership, a_moved_half_is_found_by_the_half_that_stayed)
{
    spawn(1, peer_urls(1, 0), false);
    node_wait_ready(&peers[1].node);
    put(1, "/k", "v");
    ASSERT_STATUS(post(1, 4, peers[4].url), 204);
    spawn(4, peer_urls(1, 4, 0), true);
    wait_role(1, 4, "voter");
    expect_value(4, "/k", "v", false);
    node_kill_all(&peers[1].node);
    node_kill_all(&peers[4].node);
    (void)snprintf(peers[4].url, sizeof(peers[4].url), "http://127.0.0.1:%u", free_port());
    spawn(1, peer_urls(1, 4, 0), false);
    spawn(4, peer_urls(1, 4, 0), true);
    expect_value(1, "/k", "v", false);
    ASSERT_CTL(ctl(1, "member update 4 %s", peers[4].url), 0);
    put(4, "/k", "w");
    finish(1, 4, 0);
}

/* ---- leadership ------------------------------------------------------------------------------ */

Test(membership, leadership_is_transferred_on_request)
{
    unsigned leader;
    unsigned next;

    leader = start_three_in_sync();
    next = leader % 3 + 1;
    ASSERT_CTL(ctl((leader + 1) % 3 + 1, "leader transfer %u", next), 0);
    /* raftd responds before it publishes its status, which it does before it applies a write. */
    put((leader + 1) % 3 + 1, "/k", "x");
    cr_assert_eq(leader_at((leader + 1) % 3 + 1), next);
    put(leader, "/k", "w");
    ASSERT_CTL(ctl(leader, "leader transfer 9"), 1);
    cr_assert_not_null(strstr(ctl_output, "no member 9"), "%s", ctl_output);
    finish(1, 2, 3, 0);
}

/* ---- rejected changes ---- */

Test(membership, impossible_changes_are_rejected_and_change_nothing)
{
    spawn(1, peer_urls(1, 0), false);
    node_wait_ready(&peers[1].node);
    ASSERT_STATUS(delete(1, 1), 409);
    cr_assert_not_null(strstr(response.body, "last voter"), "%s", response.body);
    ASSERT_STATUS(post(1, 1, peers[2].url), 409);
    cr_assert_not_null(strstr(response.body, "member 1 already exists"), "%s", response.body);
    ASSERT_STATUS(post(1, 2, peers[1].url), 409);
    ASSERT_STATUS(post(1, 2, "nonsense"), 400);
    ASSERT_STATUS(post(1, 2, "http://127.0.0.1:0"), 400);
    ASSERT_STATUS(post(1, 2, "http://192.0.2.7:9021"), 400);
    ASSERT_STATUS(delete(1, 7), 404);
    ASSERT_CTL(ctl(1, "member promote 1"), 1);
    cr_assert_not_null(strstr(ctl_output, "already a voter"), "%s", ctl_output);
    ASSERT_CTL(ctl(1, "member update 7 %s", peers[2].url), 1);
    ASSERT_CTL(ctl(1, "leader transfer"), 1);
    cr_assert_str_eq(role_at(1, 2), "");
    put(1, "/k", "v");
    finish(1, 0);
}

Test(membership, change_that_would_cost_the_quorum_is_rejected)
{
    char lost[64];
    unsigned leader;

    leader = start_three_in_sync();
    node_stop(&peers[leader % 3 + 1].node);
    (void)snprintf(lost, sizeof(lost), "\"lost connection to member\" peer=%u", leader % 3 + 1);
    wait_log(leader, lost);
    ASSERT_STATUS(post(leader, 4, peers[4].url), 409);
    ASSERT_STATUS(delete(leader, (leader + 1) % 3 + 1), 409);
    put(leader, "/k", "w");
    ASSERT_STATUS(delete(leader, leader % 3 + 1), 204);
    put(leader, "/k", "x");
    finish(leader, (leader + 1) % 3 + 1, 0);
}
