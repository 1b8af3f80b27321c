/*
 * Tests for recovery from permanent quorum loss, using the state and the log of a surviving member.
 */
#include <sched.h>
#include <sys/mount.h>
#include <sys/stat.h>

#include "tests/support/cluster.h"
#include "tests/support/cluster_state.h"
#include "tests/system/backup_fixture.h"

SYSTEM_SUITE(survivor);

enum {
    NODES = 3,
    LARGE_VALUES = 24,
    LARGE_VALUE_BYTES = 1000000
};

static struct cluster cluster;

/*
 * Without a leader, a node cannot learn the commit index, but `backup --local` still saves its
 * data.
 */
Test(survivor, local_backup_works_without_a_leader)
{
    const char *const arguments[] = {"--request-timeout", "1000", NULL};
    struct node *last;
    struct http_client *writer;

    name_backup();
    cluster_init(&cluster, NODES, NODES, NULL);
    /* Only the survivor has the short timeout, so write through another node. */
    cluster.node_arguments[0] = arguments;
    cluster_start_all(&cluster);
    (void)cluster_state_wait_leader(&cluster);
    last = &cluster.nodes[0].node;
    writer = http_client_create(cluster.nodes[1].node.url);
    ASSERT_STATUS(http_put(writer, "/k", "v", &response), 204);
    http_client_destroy(writer);
    free(cluster_state_wait_equal(&cluster, "/"));
    cluster_kill(&cluster, 1, false);
    cluster_kill(&cluster, 2, false);
    cluster_state_wait_follower(&cluster, 0, NODE_DEADLINE_MS);
    cr_assert_eq(back_up(last), 1, "%s", out);
    cr_assert_not_null(strstr(out, "--local"), "%s", out);
    cr_assert_not(files_exist(backup_path));
    cr_assert_eq(RUN(node_ctl(), "-S", last->admin_path, "backup", backup_path, "--local"), 0, "%s",
                 out);
    cr_assert_eq(RUN(node_ctl(), "check", backup_path), 0, "%s", out);
    cr_assert_not_null(strstr(out, "1 keys"), "%s", out);
    node_stop(last);
    cluster_fini(&cluster, true);
    node_finish(&node);
}

/* Asserts that a restored node has the keys /a, /b and /c. */
static void expect_all_in(const struct node *restored)
{
    static const char *const keys[] = {"/a", "/b", "/c"};
    struct http_client *reader = http_client_create(restored->url);

    for (size_t i = 0; i < sizeof(keys) / sizeof(keys[0]); i++) {
        ASSERT_STATUS(http_get(reader, keys[i], &response), 200);
        assert_body(keys[i]);
    }
    http_client_destroy(reader);
}

static void put_at(size_t position, const char *key)
{
    struct http_client *writer = http_client_create(cluster.nodes[position].node.url);

    ASSERT_STATUS(http_put(writer, key, key, &response), 204);
    http_client_destroy(writer);
}

/*
 * After a permanent loss of quorum, a surviving member's log can have acknowledged writes beyond
 * its commit index. A restore must include those writes, whether it uses the member's data
 * directory or its local backup. Given several data directories, the restore picks the most
 * up-to-date one.
 */
Test(survivor, restore_includes_the_whole_log_of_a_surviving_member)
{
    struct node *best;
    char dirs[2][FILES_PATH_BYTES];
    struct node restored;

    name_backup();
    cluster_init(&cluster, NODES, NODES, NULL);
    cluster_start_all(&cluster);
    (void)cluster_state_wait_leader(&cluster);
    put_at(0, "/a");
    put_at(0, "/b");
    cluster_kill(&cluster, 1, true);
    (void)cluster_state_wait_other_leader(&cluster, 0, 1, NODE_DEADLINE_MS);
    put_at(0, "/c");
    cluster_kill(&cluster, 2, true);
    cluster_kill(&cluster, 0, true);
    best = &cluster.nodes[0].node;
    files_path(dirs[0], sizeof(dirs[0]), "%s/2", cluster.nodes[1].node.data_dir);
    files_path(dirs[1], sizeof(dirs[1]), "%s/1", best->data_dir);

    node_init(&restored);
    cr_assert_eq(RUN(node_ctl(), "restore", dirs[0], dirs[1], "--data-dir", restored.data_dir), 0,
                 "%s", out);
    cr_assert_not_null(strstr(out, "were recovered from the log"), "%s", out);
    cr_assert_not_null(strstr(out, dirs[1]), "%s", out);
    node_start(&restored, NULL);
    expect_all_in(&restored);
    node_finish(&restored);
    node_fini(&restored);

    cluster_spawn(&cluster, 0);
    cluster_wait_ready(&cluster, 0);
    cr_assert_eq(RUN(node_ctl(), "-S", best->admin_path, "backup", backup_path, "--local"), 0, "%s",
                 out);
    node_init(&restored);
    cr_assert_eq(RUN(node_ctl(), "restore", backup_path, "--data-dir", restored.data_dir), 0, "%s",
                 out);
    node_start(&restored, NULL);
    expect_all_in(&restored);
    node_finish(&restored);
    node_fini(&restored);
    cluster_fini(&cluster, true);
    node_finish(&node);
}

static int put_if(const char *value, uint64_t revision)
{
    char condition[64];

    (void)snprintf(condition, sizeof(condition), "If-Match: \"%llu\"",
                   (unsigned long long)revision);
    return send_with("PUT", "/k", value, condition);
}

/*
 * When a restore replays the log, each conditional write must have the same outcome as it
 * originally had. Each round of the test restores the data of the previous round. A restore makes
 * the revision jump forward, so later rounds also test replaying a log that contains such a jump.
 */
Test(survivor, replayed_conditional_writes_keep_their_outcome)
{
    char survivor[FILES_PATH_BYTES];

    node_start(&node, NULL);
    for (int round = 0; round < 3; round++) {
        uint64_t first;
        uint64_t second;

        ASSERT_STATUS(http_put(client, "/k", "first", &response), 204);
        first = http_revision(&response);
        ASSERT_STATUS(put_if("second", first), 204);
        second = http_revision(&response);
        ASSERT_STATUS(put_if("rejected", first), 412);
        node_stop(&node);
        files_path(survivor, sizeof(survivor), "%s/old-%d", node.dir, round);
        cr_assert_eq(rename(node.data_dir, survivor), 0);
        files_path(survivor, sizeof(survivor), "%s/old-%d/1", node.dir, round);
        cr_assert_eq(RUN(node_ctl(), "restore", survivor, "--data-dir", node.data_dir), 0, "%s",
                     out);
        cr_assert_not_null(strstr(out, "were recovered from the log"), "%s", out);
        cr_assert_eq(RUN(node_ctl(), "check", node.data_dir), 0, "%s", out);
        node_start(&node, NULL);
        ASSERT_STATUS(http_get(client, "/k", &response), 200);
        assert_body("second");
        cr_assert_eq(http_revision(&response), second, "a committed write must keep its revision");
        ASSERT_STATUS(put_if("third", http_revision(&response)), 204);
    }
    node_finish(&node);
}

Test(survivor, lease_of_a_replayed_key_can_be_revoked)
{
    char survivor[FILES_PATH_BYTES];

    node_start(&node, NULL);
    ASSERT_STATUS(send_with("POST", "/v3/lease/grant", "{\"ID\":7,\"TTL\":600}", NULL), 200);
    ASSERT_STATUS(send_with("POST", "/v3/kv/put", "{\"key\":\"L2s=\",\"lease\":7}", NULL), 200);
    node_stop(&node);
    files_path(survivor, sizeof(survivor), "%s/old", node.dir);
    cr_assert_eq(rename(node.data_dir, survivor), 0);
    files_path(survivor, sizeof(survivor), "%s/old/1", node.dir);
    cr_assert_eq(RUN(node_ctl(), "restore", survivor, "--data-dir", node.data_dir), 0, "%s", out);
    cr_assert_not_null(strstr(out, "were recovered from the log"), "%s", out);
    node_start(&node, NULL);
    ASSERT_STATUS(http_get(client, "/k", &response), 200);
    ASSERT_STATUS(send_with("POST", "/v3/lease/revoke", "{\"ID\":7}", NULL), 200);
    ASSERT_STATUS(http_get(client, "/k", &response), 404);
    node_finish(&node);
}

/* ---- a full disk ---- */

static char survivor_dir[FILES_PATH_BYTES];
static char large_value[LARGE_VALUE_BYTES + 1];

/*
 * Creates the data directory of a surviving member. Its Raft log is larger than the space that a
 * storage engine initially reserves. Leaves the test node's own data directory empty.
 */
static void leave_large_survivor(void)
{
    memset(large_value, 'x', LARGE_VALUE_BYTES);
    node_start(&node, NULL);
    for (int i = 0; i < LARGE_VALUES; i++) {
        char key[32];

        (void)snprintf(key, sizeof(key), "/large/%d", i);
        ASSERT_STATUS(http_put(client, key, large_value, &response), 204);
    }
    node_power_cut(&node);
    files_path(survivor_dir, sizeof(survivor_dir), "%s/1", node.dir);
    cr_assert_eq(rename(node.node_dir, survivor_dir), 0);
}

static int restore_survivor(void)
{
    return RUN(node_ctl(), "restore", survivor_dir, "--data-dir", node.data_dir);
}

/* Asserts that the data directory contains exactly these names, including hidden ones. */
static void expect_in_data_dir(const char *names)
{
    cr_assert_eq(RUN("/bin/ls", "-A", node.data_dir), 0, "%s", out);
    cr_assert_str_eq(out, names);
}

static void expect_whole_restore(void)
{
    cr_assert_eq(restore_survivor(), 0, "%s", out);
    cr_assert_not_null(strstr(out, "were recovered from the log"), "%s", out);
    expect_in_data_dir("1\n");
    node_start(&node, NULL);
    for (int i = 0; i < LARGE_VALUES; i++) {
        char key[32];

        (void)snprintf(key, sizeof(key), "/large/%d", i);
        ASSERT_STATUS(http_get(client, key, &response), 200);
        cr_assert_eq(strcmp(response.body, large_value), 0, "%s", key);
    }
    node_finish(&node);
}

Test(survivor, restore_onto_a_full_disk_frees_the_space_and_keeps_the_node_from_starting)
{
    static const char *const too_small[] = {"size=1m", "size=16m"};

    if (unshare(CLONE_NEWNS) != 0 ||
        mount("none", "/", NULL, (unsigned long)MS_REC | MS_PRIVATE, NULL) != 0) {
        cr_skip("needs root and mount namespaces");
    }
    leave_large_survivor();
    for (size_t i = 0; i < sizeof(too_small) / sizeof(too_small[0]); i++) {
        cr_assert_eq(mount("none", node.data_dir, "tmpfs", 0, too_small[i]), 0);
        cr_assert_eq(restore_survivor(), 1, "%s", out);
        cr_assert_not_null(strstr(out, "No space left on device"), "%s", out);
        cr_assert_not_null(strstr(out, node.data_dir), "the error does not name the directory: %s",
                           out);
        cr_assert_eq(RUN("/bin/ls", "-A", node.node_dir), 0, "%s", out);
        cr_assert_str_eq(out, "lock\nunfinished-restore\n");
        cr_assert_neq(node_run(&node, &(struct node_launch){0}), 0);
        cr_assert(node_log_has(&node, "has not finished; run the restore again"));
        cr_assert_eq(umount(node.data_dir), 0);
    }
    expect_whole_restore();
}
