/*
 * Tests a leader on a frozen file system, where every write blocks, and the leader lease. The other
 * failures of a leader are in tests/simulator/scenario/failover.c.
 *
 * Setting MS_LONG in the environment makes the stalls last longer, and limits the time that the
 * other nodes may take to elect a leader.
 */
#include <stdlib.h>
#include <string.h>

#include "tests/support/admin.h"
#include "tests/support/disk.h"
#include "tests/support/http.h"
#include "tests/system/cluster_fixture.h"

enum {
    STALL_MS = 6000,
    LONG_STALL_MS = 60000,
    TAKE_OVER_MS = 2 * ELECTION_TIMEOUT_MS
};

CLUSTER_SUITE(stall);

static const char *const with_lease[] = {"--read-mode", "lease", NULL};

static uint64_t stall_ms(void)
{
    return getenv("MS_LONG") != NULL ? LONG_STALL_MS : STALL_MS;
}

/*
 * Asserts that another node becomes the leader within TAKE_OVER_MS after the time `since`. Returns
 * the new leader's index in the array of nodes.
 */
static size_t expect_take_over(size_t old_leader, struct ms_instant since)
{
    const size_t leader =
        cluster_state_wait_other_leader(&cluster, next_of(old_leader), old_leader, WAIT_TIMEOUT_MS);

    check_time("until there is another leader", ms_clock_elapsed_ms(since, ms_clock_now()),
               TAKE_OVER_MS);
    return leader;
}

/* Transfers leadership to the node with array index `position`. */
static void make_leader(size_t position)
{
    char command[64];
    char text[512];

    (void)snprintf(command, sizeof(command), "leader transfer %zu", position + 1);
    while (cluster_state_wait_leader(&cluster) != position) {
        admin_command(&cluster.nodes[position].node, command, text, sizeof(text));
    }
}

/*
 * Waits until the supervisor has marked a new node's data directory as in use. This is the
 * supervisor's last disk write, so freezing the disk afterward cannot block the supervisor.
 */
static void wait_marked_in_use(const struct node *node)
{
    const struct ms_instant since = ms_clock_now();
    char path[FILES_PATH_BYTES];
    bool marked = false;

    files_path(path, sizeof(path), "%s/identity", node->node_dir);
    while (!marked) {
        char *identity = files_read(path, NULL);

        marked = strstr(identity, "used = yes") != NULL;
        free(identity);
        cr_assert_lt(ms_clock_elapsed_ms(since, ms_clock_now()), WAIT_TIMEOUT_MS);
        wait_until(ms_clock_add_ms(ms_clock_now(), 1));
    }
}

/*
 * The supervisor does not notice a stalled disk, because storaged still responds and only its
 * writes block.
 */
Test(stall, leader_with_stalled_disk_is_replaced_and_acknowledges_nothing)
{
    const size_t old_leader = 0;
    struct node *node = &cluster.nodes[old_leader].node;
    char image_path[FILES_PATH_BYTES];
    const char *reason = "";
    struct disk disk;
    struct ms_instant since;
    struct ms_instant until;

    cluster_init(&cluster, NODES, NODES, NULL);
    files_path(image_path, sizeof(image_path), "%s/image", node->dir);
    if (!disk_create(&disk, image_path, node->data_dir, &reason)) {
        cluster_fini(&cluster, true);
        cr_skip_test("disks cannot be frozen here (%s)", reason);
    }
    (void)cluster_start();
    make_leader(old_leader);
    wait_marked_in_use(node);
    disk_freeze(&disk);
    since = ms_clock_now();
    (void)expect_take_over(old_leader, since);
    (void)wait_success_on_others(old_leader, ms_clock_now());
    wait_until(ms_clock_add_ms(since, stall_ms()));
    cr_assert_neq(cluster_state_leader(&cluster, old_leader), old_leader);
    admin_wait_event(node, "write_stall", "disk_stalled");
    admin_wait_event(node, "election", "transfer_disk_stalled");
    until = ms_clock_now();
    disk_thaw(&disk);
    admin_wait_event(node, "slow_fsync", "raft_log");
    cr_assert_eq(traffic_count_succeeded(&writers[old_leader], since, until), 0,
                 "a node with a stalled disk acknowledged a write");
    cr_assert_gt(traffic_count_succeeded(&writers[next_of(old_leader)], since, until), 0);
    cluster_end();
    disk_destroy(&disk);
}

/* Returns the number of ReadIndex requests that a node's apid has sent to raftd. */
static double read_index_count(size_t at)
{
    static const char name[] = "\nmetastore_raft_read_index_total ";
    struct http_client *client = http_client_create(cluster.nodes[at].node.url);
    struct http_response response = {0};
    const char *line;
    double rounds;

    cr_assert_eq(http_get(client, "/metrics", &response), 200);
    line = strstr(response.body, name);
    cr_assert_not_null(line, "no such metric: %s", response.body);
    rounds = strtod(line + sizeof(name) - 1, NULL);
    http_response_fini(&response);
    http_client_destroy(client);
    return rounds;
}

/*
 * Waits until the leader serves reads under its leader lease. The test detects this when reads
 * succeed for a while without ReadIndex requests. This takes time after startup, because a quorum
 * must first confirm the lease, and each membership change during bootstrap revokes the lease
 * again.
 */
static void wait_lease(struct traffic *reader, size_t leader)
{
    const struct ms_instant began = ms_clock_now();
    struct ms_instant since;
    double rounds;
    size_t reads;

    do {
        since = ms_clock_now();
        cr_assert_lt(ms_clock_elapsed_ms(began, since), WAIT_TIMEOUT_MS,
                     "timed out waiting for the leader lease");
        rounds = read_index_count(leader);
        wait_until(ms_clock_add_ms(since, ELECTION_TIMEOUT_MS / 2));
        reads = traffic_count_succeeded(reader, since, ms_clock_now());
    } while (read_index_count(leader) > rounds || reads == 0);
}

Test(stall, leader_lease_avoids_read_index_requests)
{
    const size_t leader = cluster_begin(with_lease);
    struct traffic reader;

    start_reader(&reader, leader);
    wait_lease(&reader, leader);
    finish_reader(&reader);
    cluster_end();
}
