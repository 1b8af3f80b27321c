/*
 * Tests for cluster members that run out of disk space. Members with free space keep working, and
 * members with a full disk return errors.
 */
#include <glob.h>
#include <sched.h>
#include <sys/mount.h>
#include <sys/random.h>

#include "storaged/log/wal/prealloc.h"
#include "tests/system/members_fixture.h"

MEMBERS_SUITE(cluster_full);

enum {
    VALUE_BYTES = 100000,
    /*
     * Number of values to write. Together, they need more space than the Raft log has preallocated.
     */
    VALUES = 400
};

#define DISK_OPTIONS "size=160m"

static char value[VALUE_BYTES + 1];

/* Waits until a new node has preallocated the spare segments of its Raft log in the background. */
static void wait_segments_preallocated(unsigned i)
{
    const struct ms_instant since = ms_clock_now();
    char pattern[FILES_PATH_BYTES];
    glob_t found;

    files_path(pattern, sizeof(pattern), "%s/%u/wal/*%d.wal", peers[i].node.data_dir, i,
               1 + WAL_PREALLOC_READY);
    while (glob(pattern, 0, NULL, &found) != 0) {
        cr_assert_lt(ms_clock_elapsed_ms(since, ms_clock_now()), WAIT_TIMEOUT_MS);
        pause_briefly();
    }
    globfree(&found);
}

/*
 * Starts three nodes, each on a small tmpfs in a private mount namespace. Returns false if mounting
 * is not permitted.
 */
static bool start_three_on_small_disks(void)
{
    if (geteuid() != 0 || unshare(CLONE_NEWNS) != 0 ||
        mount("none", "/", NULL, (unsigned long)MS_REC | MS_PRIVATE, NULL) != 0) {
        return false;
    }
    for (unsigned i = 1; i <= 3; i++) {
        cr_assert_eq(mkdir(peers[i].node.data_dir, 0700), 0);
        if (mount("none", peers[i].node.data_dir, "tmpfs", 0, DISK_OPTIONS) != 0) {
            return false;
        }
    }
    memset(value, 'v', VALUE_BYTES);
    start_three();
    for (unsigned i = 1; i <= 3; i++) {
        wait_segments_preallocated(i);
    }
    return true;
}

/* Fills a node's disk with a large filler file. free_disk() removes the file. */
static void fill_disk(unsigned i)
{
    static const char block[65536];
    char path[FILES_PATH_BYTES];
    FILE *file;

    files_path(path, sizeof(path), "%s/ballast", peers[i].node.data_dir);
    file = fopen(path, "w");
    cr_assert_not_null(file);
    while (fwrite(block, 1, sizeof(block), file) == sizeof(block) && fflush(file) == 0) {
    }
    (void)fclose(file); /* fclose() is expected to fail, because the disk is full. */
}

static void free_disk(unsigned i)
{
    char path[FILES_PATH_BYTES];

    files_path(path, sizeof(path), "%s/ballast", peers[i].node.data_dir);
    cr_assert_eq(unlink(path), 0);
}

static void put_values(unsigned at)
{
    for (int i = 0; i < VALUES; i++) {
        char key[32];

        (void)snprintf(key, sizeof(key), "/fill/%05d", i);
        put(at, key, value);
    }
}

/*
 * The cluster continues without a follower whose disk is full. That follower serves serializable
 * reads but rejects linearizable reads.
 */
Test(cluster_full, full_follower_rejects_linearizable_reads_until_space_is_freed)
{
    unsigned leader;
    unsigned full;

    if (!start_three_on_small_disks()) {
        cr_skip("needs root and mount namespaces");
    }
    put(1, "/k", "v");
    leader = leader_at(1);
    full = leader % 3 + 1;
    fill_disk(full);
    put_values(leader);
    wait_log(full, "not enough disk space for the log");

    ASSERT_STATUS(http_get(peers[full].client, "/k", &response), 507);
    cr_assert_not_null(strstr(response.body, "is lagging because its disk is full"), "%s",
                       response.body);
    ASSERT_STATUS(http_get(peers[full].client, "/k?consistency=serializable", &response), 200);
    ASSERT_STATUS(http_put(peers[full].client, "/k", "w", &response), 507);
    ASSERT_STATUS(http_get(peers[full].client, "/livez", &response), 200);
    ASSERT_STATUS(http_get(peers[leader].client, "/fill/00399", &response), 200);
    admin_wait_summary(&peers[leader].node, "is out of space; the cluster cannot tolerate");

    free_disk(full);
    expect_value(full, "/fill/00399", value, false);
    put(full, "/k", "w");
    finish(1, 2, 3, 0);
}

/*
 * A follower whose disk is too small for the leader's snapshot recovers without intervention once
 * keys are deleted, because it then receives a new, smaller snapshot.
 */
Test(cluster_full, follower_with_too_small_a_disk_recovers_after_a_delete)
{
    char text[256];
    unsigned leader;
    unsigned small;

    if (!start_three_on_small_disks()) {
        cr_skip("needs root and mount namespaces");
    }
    put(1, "/k", "v");
    leader = leader_at(1);
    small = leader % 3 + 1;
    for (unsigned i = 1; i <= 3; i++) {
        cr_assert_eq(mount("none", peers[i].node.data_dir, NULL, MS_REMOUNT,
                           i == small ? "size=70m" : "size=1g"),
                     0);
    }
    for (int i = 0; i < 2 * VALUES; i++) {
        const struct http_request request = {
            .method = "PUT", .path = text, .body = value, .body_bytes = VALUE_BYTES};

        (void)snprintf(text, sizeof(text), "/fill/%05d", i);
        cr_assert_gt(getrandom(value, VALUE_BYTES, 0), 0); /* Random values do not compress. */
        ASSERT_STATUS(http_send(peers[leader].client, &request, &response), 204);
    }
    admin_command(&peers[leader].node, "snapshot", text, sizeof(text));
    wait_log(small, "failed to receive a snapshot");
    ASSERT_STATUS(http_delete(peers[leader].client, "/fill/?prefix=true", &response), 200);
    put(small, "/k", "w");
    finish(1, 2, 3, 0);
}

/*
 * When the leader's disk is full, clients of the other nodes notice at most a leadership transfer.
 * None of their requests fail.
 */
Test(cluster_full, full_leader_transfers_leadership)
{
    unsigned leader;
    unsigned other;

    if (!start_three_on_small_disks()) {
        cr_skip("needs root and mount namespaces");
    }
    put(1, "/k", "v");
    leader = leader_at(1);
    other = leader % 3 + 1;
    fill_disk(leader);
    for (int i = 0; i < VALUES; i++) {
        char key[32];

        (void)snprintf(key, sizeof(key), "/fill/%05d", i);
        ASSERT_STATUS(http_put(peers[other].client, key, value, &response), 204);
    }
    cr_assert_neq(leader_at(other), leader);
    admin_wait_event(&peers[other].node, "election", "transfer_disk_full");
    free_disk(leader);
    expect_value(leader, "/fill/00399", value, false);
    finish(1, 2, 3, 0);
}

static bool put_is_accepted(unsigned at)
{
    return http_put(peers[at].client, "/fill", value, &response) == 204;
}

/*
 * If a majority of the members are out of disk space, the leader rejects puts even though its own
 * disk has space. The followers must keep their remaining space for the log entries of deletes.
 */
Test(cluster_full, leader_rejects_writes_when_a_majority_is_full)
{
    unsigned leader;

    if (!start_three_on_small_disks()) {
        cr_skip("needs root and mount namespaces");
    }
    put(1, "/k", "v");
    leader = leader_at(1);
    fill_disk(leader % 3 + 1);
    fill_disk((leader + 1) % 3 + 1);
    for (int i = 0; i < VALUES && put_is_accepted(leader); i++) {
    }
    ASSERT_STATUS(response.status, 507);
    ASSERT_STATUS(http_get(peers[leader].client, "/readyz", &response), 503);
    ASSERT_STATUS(http_delete(peers[leader].client, "/k", &response), 204);
    free_disk(leader % 3 + 1);
    put(leader, "/k", "w");
    free_disk((leader + 1) % 3 + 1);
    finish(1, 2, 3, 0);
}

/* When every disk is full, all nodes reject writes immediately and still serve reads. */
Test(cluster_full, full_cluster_rejects_writes_immediately_and_serves_reads)
{
    struct ms_instant since;

    if (!start_three_on_small_disks()) {
        cr_skip("needs root and mount namespaces");
    }
    put(1, "/k", "v");
    for (unsigned i = 1; i <= 3; i++) {
        fill_disk(i);
    }
    for (int i = 0; i < 2 * VALUES && put_is_accepted(1); i++) {
    }
    ASSERT_STATUS(response.status, 507);
    /*
     * A few more writes can succeed, because leadership might move to a node whose Raft log still
     * has a little space.
     */
    since = ms_clock_now();
    for (unsigned i = 1; i <= 3; i++) {
        while (put_is_accepted(i)) {
            cr_assert_lt(ms_clock_elapsed_ms(since, ms_clock_now()), WAIT_TIMEOUT_MS);
        }
        ASSERT_STATUS(response.status, 507);
        ASSERT_STATUS(http_get(peers[i].client, "/k?consistency=serializable", &response), 200);
    }
    ASSERT_STATUS(http_get(peers[leader_at(1)].client, "/k", &response), 200);
    for (unsigned i = 1; i <= 3; i++) {
        free_disk(i);
    }
    put(1, "/k", "w");
    expect_value(2, "/k", "w", false);
    expect_value(3, "/k", "w", false);
    finish(1, 2, 3, 0);
}
