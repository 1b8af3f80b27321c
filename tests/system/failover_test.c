/*
 * Measures how long clients wait when the leader or one of its workers fails.
 *
 * The measured times are printed. Their limits apply only with MS_LONG.
 */
#include <signal.h>

#include "tests/support/admin.h"
#include "tests/system/cluster_fixture.h"

enum {
    WORKER_ROUNDS = 10,
    NODE_ROUNDS = 5,
    STOP_ROUNDS = 3
};

CLUSTER_SUITE(failover);

/* For the tests in which no request may fail, however long a busy machine takes for an election. */
static const char *const long_requests[] = {"--request-timeout", "20s", NULL};

/*
 * Kills one of the leader's workers. Returns the milliseconds until that node acknowledges a write
 * again.
 */
static int kill_worker(size_t leader, const char *name)
{
    const struct ms_instant since = ms_clock_now();
    int after_ms;

    cr_assert(cluster_signal_worker(&cluster, leader, name, SIGKILL), "no %s to kill", name);
    after_ms = traffic_wait_success(&writers[leader], since, WAIT_TIMEOUT_MS);
    cr_assert_geq(after_ms, 0, "node %zu acknowledged no write after its %s was killed", leader + 1,
                  name);
    wait_all_serve();
    return after_ms;
}

static size_t count_failed(struct ms_instant since)
{
    size_t failed = 0;

    for (size_t i = 0; i < NODES; i++) {
        failed += traffic_count_failed(&writers[i], since, ms_clock_now());
    }
    return failed;
}

Test(failover, killing_the_leaders_raftd_causes_only_a_brief_pause)
{
    int times_ms[WORKER_ROUNDS];
    struct ms_instant since;
    unsigned kept = 0;

    (void)cluster_begin(long_requests);
    since = ms_clock_now();
    for (size_t i = 0; i < WORKER_ROUNDS; i++) {
        const size_t leader = cluster_state_wait_leader(&cluster);

        times_ms[i] = kill_worker(leader, "raftd");
        kept += cluster_state_wait_leader(&cluster) == leader;
    }
    (void)printf("the node regained leadership %u times out of %d\n", kept, WORKER_ROUNDS);
    check_median("PUT at the leader after kill -9 of its raftd", times_ms, WORKER_ROUNDS,
                 ELECTION_TIMEOUT_MS);
    cr_assert_eq(count_failed(since), 0, "no client's request may fail");
    cluster_end();
}

Test(failover, leader_keeps_leadership_when_storaged_is_killed)
{
    int times_ms[WORKER_ROUNDS];
    struct ms_instant since;
    /* On a busy machine, a restart of storaged can take longer than the default timeout. */
    const char *const patient[] = {"--election-timeout", "4000", NULL};
    const size_t leader = cluster_begin(node_is_timed() ? NULL : patient);
    const uint64_t term = admin_status_number(&cluster.nodes[leader].node, "term");

    since = ms_clock_now();
    for (size_t i = 0; i < WORKER_ROUNDS; i++) {
        times_ms[i] = kill_worker(leader, "storaged");
    }
    for (size_t i = 0; i < NODES; i++) {
        cr_assert_eq(cluster_state_leader(&cluster, i), leader);
        cr_assert_eq(admin_status_number(&cluster.nodes[i].node, "term"), term);
    }
    check_median("PUT at the leader after kill -9 of its storaged", times_ms, WORKER_ROUNDS,
                 ELECTION_TIMEOUT_MS);
    cr_assert_eq(count_failed(since), 0, "no client's request may fail");
    cluster_end();
}

Test(failover, others_take_over_from_a_killed_leader)
{
    int times_ms[NODE_ROUNDS];

    (void)cluster_begin(NULL);
    for (size_t i = 0; i < NODE_ROUNDS; i++) {
        const size_t leader = cluster_state_wait_leader(&cluster);
        const struct ms_instant since = ms_clock_now();

        cluster_kill(&cluster, leader, false);
        times_ms[i] = wait_success_on_others(leader, since);
        cluster_spawn(&cluster, leader);
        cluster_wait_ready(&cluster, leader);
        wait_all_serve();
    }
    check_median("PUT at another node after kill -9 of the leader's node", times_ms, NODE_ROUNDS,
                 2 * ELECTION_TIMEOUT_MS);
    cluster_end();
}

Test(failover, stopping_leader_transfers_leadership_first)
{
    int times_ms[STOP_ROUNDS];

    (void)cluster_begin(long_requests);
    for (size_t i = 0; i < STOP_ROUNDS; i++) {
        const size_t leader = cluster_state_wait_leader(&cluster);
        const struct ms_instant since = ms_clock_now();
        struct ms_instant until;
        uint64_t longest_ms = 0;

        node_stop(&cluster.nodes[leader].node);
        (void)wait_success_on_others(leader, ms_clock_now());
        until = ms_clock_now();
        for (size_t at = 0; at < NODES; at++) {
            uint64_t gap_ms;

            if (at == leader) {
                continue;
            }
            gap_ms = traffic_longest_gap_ms(&writers[at], since, until);
            longest_ms = gap_ms > longest_ms ? gap_ms : longest_ms;
            cr_assert_eq(traffic_count_failed(&writers[at], since, until), 0,
                         "no request to the remaining nodes may fail");
        }
        times_ms[i] = (int)longest_ms;
        cluster_spawn(&cluster, leader);
        cluster_wait_ready(&cluster, leader);
        wait_all_serve();
    }
    check_median("longest gap at the other nodes while the leader stops", times_ms, STOP_ROUNDS,
                 ELECTION_TIMEOUT_MS);
    cluster_end();
}
