/*
 * Tests for a leader that is partitioned from its peers in one or both directions. Such a leader
 * must step down, acknowledge no writes, and serve only serializable reads. A leader that was
 * suspended must not act as the leader after it resumes.
 */
#include <signal.h>

#include "tests/support/http.h"
#include "tests/system/cluster_fixture.h"

enum {
    CUT_MS = 5000,
    SLEEPS = 3,
    /*
     * Duration of a suspension. It is longer than an election, and longer than the supervisor waits
     * for an unresponsive worker.
     */
    SLEEP_MS = 2500,
    /*
     * Time limit for a partitioned leader to step down. The leader checks its quorum once per
     * election timeout. It can take two checks, because the first one still counts responses from
     * before the partition.
     */
    STEP_DOWN_MS = 3 * ELECTION_TIMEOUT_MS
};

CLUSTER_SUITE(partition);

enum direction {
    BOTH_WAYS,
    /*
     * Messages to the leader are dropped, but the leader's heartbeats still arrive and prevent
     * elections.
     */
    TO_THE_LEADER,
    FROM_THE_LEADER /* The leader's messages are dropped. */
};

static void cut(size_t leader, enum direction direction, bool cut_now)
{
    if (direction == BOTH_WAYS) {
        cluster_cut(&cluster, leader, cut_now);
        return;
    }
    for (size_t i = 0; i < NODES; i++) {
        if (i != leader && direction == TO_THE_LEADER) {
            cluster_network_cut_one_way(&cluster.network, i, leader, cut_now);
        } else if (i != leader) {
            cluster_network_cut_one_way(&cluster.network, leader, i, cut_now);
        }
    }
}

static int get_status(size_t at, const char *path)
{
    struct http_client *client = http_client_create(cluster.nodes[at].node.url);
    struct http_response response = {0};
    const int status = http_get(client, path, &response);

    http_response_fini(&response);
    http_client_destroy(client);
    return status;
}

/*
 * Returns the number of a write that node `at` has acknowledged. A node's first writes can fail if
 * the cluster has no leader yet.
 */
static size_t acked_write(size_t at)
{
    size_t number;

    (void)pthread_mutex_lock(&writers[at].lock);
    number = writers[at].acked;
    (void)pthread_mutex_unlock(&writers[at].lock);
    return number;
}

/*
 * Asserts that the partitioned leader serves only serializable reads and reports itself as
 * unhealthy.
 */
static void assert_isolated(size_t leader, struct traffic *reader, struct ms_instant since)
{
    const struct ms_instant until = ms_clock_now();
    char path[96];

    (void)snprintf(path, sizeof(path), "/traffic/%s/%08zu?consistency=serializable",
                   writers[leader].name, acked_write(leader));
    cr_assert_eq(traffic_count_succeeded(&writers[leader], since, until), 0,
                 "a write was acknowledged without a quorum");
    cr_assert_eq(traffic_count_succeeded(reader, since, until), 0,
                 "a linearizable read succeeded without a quorum");
    cr_assert_eq(get_status(leader, path), 200);
    cr_assert_eq(get_status(leader, "/health"), 503);
    cr_assert_eq(get_status(leader, "/livez"), 200);
}

static void run(enum direction direction)
{
    struct traffic reader;
    struct ms_instant since;
    size_t leader;
    size_t new_leader;

    cluster_init(&cluster, NODES, NODES, NULL);
    if (!cluster_can_cut(&cluster)) {
        cluster_fini(&cluster, true);
        cr_skip_test("network partitions are unavailable (%s)", cluster.cannot_cut_reason);
    }
    leader = cluster_start();
    start_reader(&reader, leader);
    cut(leader, direction, true);
    since = ms_clock_now();
    cluster_state_wait_follower(&cluster, leader, WAIT_TIMEOUT_MS);
    check_time("until the leader steps down", ms_clock_elapsed_ms(since, ms_clock_now()),
               STEP_DOWN_MS);
    new_leader =
        cluster_state_wait_other_leader(&cluster, next_of(leader), leader, WAIT_TIMEOUT_MS);
    (void)printf("node %zu leads after %llu ms\n", new_leader + 1,
                 (unsigned long long)ms_clock_elapsed_ms(since, ms_clock_now()));
    (void)printf("writes at the others after %d ms\n", wait_success_on_others(leader, since));
    (void)fflush(stdout);
    wait_until(ms_clock_add_ms(since, CUT_MS));
    assert_isolated(leader, &reader, since);

    cut(leader, direction, false);
    wait_all_serve();
    finish_reader(&reader);
    cluster_end();
}

Test(partition, partitioned_leader_steps_down)
{
    run(BOTH_WAYS);
}

Test(partition, leader_that_cannot_receive_steps_down)
{
    run(TO_THE_LEADER);
}

Test(partition, leader_that_cannot_send_steps_down)
{
    run(FROM_THE_LEADER);
}

/*
 * Suspends the leader's processes, as if its virtual machine were paused. When the processes
 * resume, the node still considers itself the leader.
 */
static void suspend_leader(const char *read_mode)
{
    const char *const arguments[] = {"--read-mode", read_mode, "--liveness-deadline", "2s", NULL};

    (void)cluster_begin(arguments);
    for (int i = 0; i < SLEEPS; i++) {
        const size_t leader = cluster_state_wait_leader(&cluster);
        struct traffic reader;
        struct ms_instant since;

        start_reader(&reader, leader);
        since = ms_clock_now();
        cluster_suspend(&cluster, leader);
        (void)wait_success_on_others(leader, since);
        wait_until(ms_clock_add_ms(since, SLEEP_MS));
        cluster_signal_all(&cluster, leader, SIGCONT);
        wait_all_serve();
        finish_reader(&reader);
    }
    cluster_end();
}

Test(partition, suspended_leader_serves_no_stale_reads_after_resuming)
{
    suspend_leader("safe");
}

Test(partition, suspended_leader_loses_its_leader_lease)
{
    suspend_leader("lease");
}
