/*
 * Test fixture: a three-node cluster with a background writer on each node.
 *
 * A test calls cluster_begin() with the node options, injects its faults, undoes them, and calls
 * cluster_end(). cluster_end() waits until every node serves requests again and checks that no
 * write was lost.
 */
#ifndef METASTORE_TESTS_SYSTEM_CLUSTER_FIXTURE_H
#define METASTORE_TESTS_SYSTEM_CLUSTER_FIXTURE_H

#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "common/base/clock.h"
#include "tests/support/check.h"
#include "tests/support/cluster.h"
#include "tests/support/cluster_state.h"
#include "tests/support/traffic.h"

enum {
    NODES = 3,
    ELECTION_TIMEOUT_MS = 1000, /* The default election timeout of metastore. */
    WAIT_TIMEOUT_MS = 30000
};

static struct cluster cluster;
static struct traffic writers[NODES];

/* Reports a failure in support code as a Criterion failure. */
static inline void cluster_fixture_fail(const char *text)
{
    cr_assert_fail("%s", text);
}

/* Installs the failure handler before each test. */
static inline void cluster_fixture_init(void)
{
    check_set_handler(cluster_fixture_fail);
}

#define CLUSTER_SUITE(name) TestSuite(name, .init = cluster_fixture_init, .timeout = 300)

/*
 * Returns the index of the next node in the cluster's array of nodes, wrapping around at the end.
 */
static inline size_t next_of(size_t position)
{
    return (position + 1) % NODES;
}

/*
 * Starts the nodes prepared by cluster_init(), and a background writer for each. Returns the
 * leader's index in the array of nodes.
 */
static inline size_t cluster_start(void)
{
    const struct ms_instant since = ms_clock_now();

    for (size_t i = 0; i < NODES; i++) {
        cluster_spawn(&cluster, i);
    }
    for (size_t i = 0; i < NODES; i++) {
        char name[TRAFFIC_NAME_BYTES];

        cluster_wait_ready(&cluster, i);
        (void)snprintf(name, sizeof(name), "at-%zu", i + 1);
        traffic_start_writer(&writers[i], cluster.nodes[i].node.url, name);
    }
    for (size_t i = 0; i < NODES; i++) {
        cr_assert_geq(traffic_wait_success(&writers[i], since, WAIT_TIMEOUT_MS), 0,
                      "no write succeeded on node %zu", i + 1);
    }
    return cluster_state_wait_leader(&cluster);
}

/*
 * Creates and starts the cluster with the given node options. Returns the leader's index in the
 * array of nodes.
 */
static inline size_t cluster_begin(const char *const *arguments)
{
    cluster_init(&cluster, NODES, NODES, arguments);
    return cluster_start();
}

/*
 * Waits until each node other than `except` has acknowledged a write sent after the time `since`.
 * Returns the milliseconds from `since` to the earliest of these acknowledgments.
 */
static inline int wait_success_on_others(size_t except, struct ms_instant since)
{
    int shortest_ms = -1;

    for (size_t i = 0; i < NODES; i++) {
        int after_ms;

        if (i == except) {
            continue;
        }
        after_ms = traffic_wait_success(&writers[i], since, WAIT_TIMEOUT_MS);
        cr_assert_geq(after_ms, 0, "no write succeeded on node %zu", i + 1);
        if (shortest_ms < 0 || after_ms < shortest_ms) {
            shortest_ms = after_ms;
        }
    }
    return shortest_ms;
}

/* Waits until every node has acknowledged a write sent after this call. */
static inline void wait_all_serve(void)
{
    const struct ms_instant since = ms_clock_now();

    (void)wait_success_on_others(NODES, since);
}

/*
 * Starts a background client that detects stale reads from a deposed leader. The client reads from
 * node `at`, while a writer changes the same keys through another node.
 */
static inline void start_reader(struct traffic *reader, size_t at)
{
    const struct ms_instant since = ms_clock_now();

    traffic_start_reader(reader, cluster.nodes[at].node.url, &writers[next_of(at)]);
    cr_assert_geq(traffic_wait_success(reader, since, WAIT_TIMEOUT_MS), 0);
}

/* Waits for one more successful read, stops the reader, and asserts that no read was stale. */
static inline void finish_reader(struct traffic *reader)
{
    cr_assert_geq(traffic_wait_success(reader, ms_clock_now(), WAIT_TIMEOUT_MS), 0);
    traffic_stop(reader);
    cr_assert_eq(traffic_count_stale(reader), 0, "stale reads");
    traffic_fini(reader);
}

/* Sleeps until the given time. Use this function to make a fault last for a fixed duration. */
static inline void wait_until(struct ms_instant until)
{
    const struct timespec pause = {.tv_nsec = 20 * 1000 * 1000};

    while (ms_clock_now().ns < until.ns) {
        cluster_drain_notifications(&cluster);
        (void)nanosleep(&pause, NULL);
    }
}

/*
 * Asserts that all nodes serve writes and have the same keys, and that no acknowledged write is
 * lost. Then stops the cluster.
 */
static inline void cluster_end(void)
{
    char *state;

    wait_all_serve();
    for (size_t i = 0; i < NODES; i++) {
        traffic_stop(&writers[i]);
    }
    state = cluster_state_wait_equal(&cluster, "/traffic/");
    for (size_t i = 0; i < NODES; i++) {
        cr_assert_eq(traffic_count_lost(&writers[i], state), 0,
                     "writes that node %zu acknowledged are lost", i + 1);
        traffic_fini(&writers[i]);
    }
    free(state);
    for (size_t i = 0; i < NODES; i++) {
        node_stop(&cluster.nodes[i].node);
    }
    cluster_fini(&cluster, true);
}

/* ---- timing ---- */

/* Prints a measured time. If node_is_timed(), asserts that it is below limit_ms. */
static inline void check_time(const char *what, uint64_t time_ms, uint64_t limit_ms)
{
    (void)printf("%s: %llu ms\n", what, (unsigned long long)time_ms);
    (void)fflush(stdout);
    cr_assert(time_ms < limit_ms || !node_is_timed(), "%s: the limit is %llu ms", what,
              (unsigned long long)limit_ms);
}

#endif
