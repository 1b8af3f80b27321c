/*
 * Tests for data directories that do not match what the cluster has recorded about them. The cases
 * are a lost directory, a directory rolled back to an older copy, a directory used by two
 * processes, and a start with an outdated member list.
 */
#include "tests/support/free_port.h"
#include "tests/system/members_fixture.h"

MEMBERS_SUITE(data_dirs);

/*
 * Removes a member and adds it again with an empty data directory. This is the fix that a member
 * suggests in its log messages when its data directory is rejected.
 */
static void readd_member(unsigned leader, unsigned member)
{
    ASSERT_CTL(ctl(leader, "member remove %u", member), 0);
    ASSERT_CTL(ctl(leader, "member add %u %s", member, peers[member].url), 0);
    cr_assert(files_remove_tree(peers[member].node.node_dir));
    spawn(member, peer_urls(1, 2, 3, 0), true);
    node_wait_ready(&peers[member].node);
}

Test(data_dirs, member_with_lost_data_dir_is_rejected_until_readded)
{
    unsigned leader;
    unsigned lost;

    leader = start_three_with_data();
    lost = leader % 3 + 1;
    wait_caught_up(lost, leader);
    node_stop(&peers[lost].node);
    cr_assert(files_remove_tree(peers[lost].node.node_dir));
    spawn(lost, peer_urls(1, 2, 3, 0), false);
    expect_exit(lost, 1);
    cr_assert(node_log_has(&peers[lost].node, "lost or replaced"));
    put(leader, "/k", "w");

    readd_member(leader, lost);
    expect_value(lost, "/k", "w", false);
    finish(1, 2, 3, 0);
}

/*
 * A member whose data directory was replaced by an older copy no longer has entries that it had
 * acknowledged.
 */
Test(data_dirs, rolled_back_data_dir_is_detected_and_the_fix_is_logged)
{
    char copy[FILES_PATH_BYTES];
    unsigned leader;
    unsigned old;

    leader = start_three_with_data();
    old = leader % 3 + 1;
    wait_caught_up(old, leader);
    node_stop(&peers[old].node);
    files_path(copy, sizeof(copy), "%s/copy", peers[old].node.dir);
    files_copy_tree(peers[old].node.node_dir, copy);
    spawn(old, peer_urls(1, 2, 3, 0), false);
    node_wait_ready(&peers[old].node);
    put(leader, "/k", "w");
    wait_caught_up(old, leader);
    node_stop(&peers[old].node);

    cr_assert(files_remove_tree(peers[old].node.node_dir));
    files_copy_tree(copy, peers[old].node.node_dir);
    spawn(old, peer_urls(1, 2, 3, 0), false);
    expect_exit(old, 1);
    cr_assert(node_log_has(&peers[old].node, "restored from an older copy"));
    cr_assert(node_log_has(&peers[old].node, "metastorectl member replace"));
    spawn(old, peer_urls(1, 2, 3, 0), false);
    expect_exit(old, 1);
    cr_assert(node_log_has(&peers[old].node, "records that this directory is an older copy"));
    put(leader, "/k", "x");

    readd_member(leader, old);
    expect_value(old, "/k", "x", false);
    finish(1, 2, 3, 0);
}

/*
 * A second process starts with a copy of a member's data directory, and must be rejected. That
 * process needs its own peer port in order to start.
 */
Test(data_dirs, second_process_with_a_copied_data_dir_is_rejected)
{
    struct peer *duplicate = &peers[4];
    unsigned leader;
    unsigned copied;

    leader = start_three_with_data();
    copied = leader % 3 + 1;
    /* After a restart, the copy's membership then has a higher index than that of the others. */
    put(copied, "/k", "v");
    wait_caught_up(copied, leader);
    node_stop(&peers[copied].node);
    (void)snprintf(duplicate->id, sizeof(duplicate->id), "%u", copied);
    files_path(duplicate->node.node_dir, sizeof(duplicate->node.node_dir), "%s/%u",
               duplicate->node.data_dir, copied);
    cr_assert_eq(mkdir(duplicate->node.data_dir, 0700), 0);
    files_copy_tree(peers[copied].node.node_dir, duplicate->node.node_dir);
    files_path(duplicate->node.admin_path, sizeof(duplicate->node.admin_path), "%s/admin.sock",
               duplicate->node.node_dir);

    /* If the copy passed for a moved member, this write would make the original outdated. */
    spawn(4, peer_urls(copied == 1 ? 4 : 1, copied == 2 ? 4 : 2, copied == 3 ? 4 : 3, 0), false);
    wait_log(4, "no member reaches this node at its peer URL");
    put(leader, "/later", "x");
    spawn(copied, peer_urls(1, 2, 3, 0), false);
    node_wait_ready(&peers[copied].node);
    expect_value(copied, "/later", "x", false);

    wait_log(leader, "two processes are using the same data directory");
    wait_log(4, "another process is running with this data directory");
    put(copied, "/k", "w");
    expect_value(copied, "/k", "w", false);
    cr_assert_neq(http_put(duplicate->client, "/k", "twin", &response), 204);
    cr_assert_eq(leader_at(copied), leader);
    node_stop(&duplicate->node);
    expect_value(leader, "/k", "w", false);
    finish(1, 2, 3, 0);
}

Test(data_dirs, moved_member_started_with_its_old_url_logs_the_mismatch)
{
    char new_url[URL_BYTES];
    unsigned leader;
    unsigned moved;

    leader = start_three_with_data();
    moved = leader % 3 + 1;
    (void)snprintf(new_url, sizeof(new_url), "http://127.0.0.1:%u", free_port());
    ASSERT_CTL(ctl(leader, "member update %u %s", moved, new_url), 0);
    wait_log(moved, "peer URL in the membership differs from the one in --cluster");
    node_kill_all(&peers[moved].node);
    cr_assert_eq(truncate(peers[moved].node.log_path, 0), 0);
    spawn(moved, peer_urls(1, 2, 3, 0), false);
    wait_log(moved, "peer URL in the membership differs from the one in --cluster");
    cr_assert(node_log_has(&peers[moved].node, new_url));
    cr_assert(node_log_has(&peers[moved].node, peers[moved].url));
    node_stop(&peers[moved].node);

    (void)snprintf(peers[moved].url, sizeof(peers[moved].url), "%s", new_url);
    cr_assert_eq(truncate(peers[moved].node.log_path, 0), 0);
    spawn(moved, peer_urls(1, 2, 3, 0), false);
    node_wait_ready(&peers[moved].node);
    expect_value(moved, "/k", "v", false);
    cr_assert_not(node_log_has(&peers[moved].node, "peer URL in the membership differs"));
    finish(1, 2, 3, 0);
}

Test(data_dirs, member_follows_an_unknown_leader_that_joined_with_a_wrong_url)
{
    wait_caught_up(3, start_three_with_data());
    node_stop(&peers[3].node);
    put(1, "/k", "w");
    ASSERT_CTL(ctl(1, "member add 4 http://127.0.0.1:%u --learner", free_port()), 0);
    spawn(4, peer_urls(1, 2, 3, 4, 0), true);
    node_wait_ready(&peers[4].node);
    put(4, "/k", "x");
    ASSERT_CTL(ctl(1, "member promote 4"), 0);
    put(4, "/k", "y");
    ASSERT_CTL(ctl(1, "leader transfer 4"), 0);
    spawn(3, peer_urls(1, 2, 3, 0), false);
    node_wait_ready(&peers[3].node);
    expect_value(3, "/k", "y", false);
    finish(1, 2, 3, 4, 0);
}
