/*
 * Tests clusters that span several data centers. tests/README.md describes the scenarios.
 */
#include <getopt.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/clock.h"
#include "tests/support/check.h"
#include "tests/support/cluster_state.h"
#include "tests/support/seed.h"
#include "tests/zones/large_values.h"
#include "tests/zones/latency.h"
#include "tests/zones/outages.h"

enum {
    A,
    B,
    C,
    D
};

enum {
    MEASURE_MS = 4000,
    SLOW_LINK_SECONDS_MAX = 120,
    STALE_S = 3
};

/* A short log makes a returning zone catch up from a snapshot. */
static const char *const short_log[] = {"--snapshot-count",
                                        "2000",
                                        "--snapshot-catch-up-entries",
                                        "500",
                                        "--history",
                                        "1000",
                                        "--history-retention",
                                        "0",
                                        NULL};

static const char *const patient[] = {"--request-timeout", "30s", NULL};

#define THREE_REGIONS {[A][B] = {30, 100000}, [A][C] = {80, 20000}, [B][C] = {80, 20000}}

static const struct layout two_two_one = {.title = "2+2+1",
                                          .voters = "aabbc",
                                          .replicas = "",
                                          .has_priorities = true,
                                          .links = THREE_REGIONS,
                                          .arguments = short_log};

static const struct layout three_regions = {.title = "Three regions",
                                            .voters = "abc",
                                            .replicas = "",
                                            .has_priorities = true,
                                            .links = THREE_REGIONS};

static const struct layout one_region = {.title = "Three zones in one region, and a read replica",
                                         .voters = "abc",
                                         .replicas = "d",
                                         .has_priorities = true,
                                         .links = {[A][B] = {2, 1000000},
                                                   [A][C] = {2, 1000000},
                                                   [B][C] = {2, 1000000},
                                                   [A][D] = {80, 20000},
                                                   [B][D] = {80, 20000},
                                                   [C][D] = {80, 20000}}};

static const struct layout slow_links = {
    .voters = "abc",
    .replicas = "",
    .has_priorities = true,
    .links = {[A][B] = {300, 1000}, [A][C] = {300, 1000}, [B][C] = {300, 1000}},
    .arguments = patient};

static const struct layout slow_replica = {.voters = "abc",
                                           .replicas = "d",
                                           .has_priorities = true,
                                           .links = {[A][B] = {30, 100000},
                                                     [A][C] = {30, 100000},
                                                     [B][C] = {30, 100000},
                                                     [A][D] = {300, 1000},
                                                     [B][D] = {300, 1000},
                                                     [C][D] = {300, 1000}},
                                           .arguments = short_log};

static struct deployment deployment;
static struct latency latency;
static uint64_t seed;
static unsigned seconds = 600;

static void measure(size_t position, enum latency_request request, uint64_t duration_ms)
{
    atomic_store(&latency.count, 0);
    latency_measure(&latency, &deployment.cluster.nodes[position], request, duration_ms);
    deployment_pause(&deployment);
}

static bool is_first_of_its_zone(size_t position)
{
    return position == 0 || deployment.zones[position][0] != deployment.zones[position - 1][0];
}

/* ---- scenarios ---- */

static void transfer_leadership(size_t position)
{
    char id[24];
    char output[512];
    const char *const argv[] = {node_ctl(), "--socket", deployment.cluster.nodes[0].node.admin_path,
                                "leader",   "transfer", id,
                                NULL};

    (void)snprintf(id, sizeof(id), "%zu", position + 1);
    check_that(node_command(argv, output, sizeof(output)) == 0, "cannot move the leader: %s",
               output);
    check_that(cluster_state_wait_leader(&deployment.cluster) == position,
               "node %s did not become the leader", id);
}

static bool run_leaders(void)
{
    struct layout layout = two_two_one;
    bool good = true;

    layout.has_priorities = false;
    deployment_start(&deployment, &layout);
    for (size_t i = 0; i < deployment.cluster.node_count; i++) {
        char label[32];

        if (is_first_of_its_zone(i)) {
            transfer_leadership(i);
            measure(i, LATENCY_WRITE, MEASURE_MS);
            (void)snprintf(label, sizeof(label), "leader in zone %s", deployment.zones[i]);
            good =
                latency_check_writes(&latency, label, deployment_quorum_rtt_ms(&deployment, i)) &&
                good;
        }
    }
    deployment_stop(&deployment, true);
    return good;
}

static bool run_outages(void)
{
    const struct outages_options options = {.layout = &two_two_one,
                                            .seed = seed,
                                            .seconds = seconds,
                                            .value_bytes_max = 1400000,
                                            .pause_factor = 6};

    return outages_run(&options);
}

static bool run_slow_links(void)
{
    const struct outages_options options = {.layout = &slow_links,
                                            .seed = seed,
                                            .seconds = MIN(seconds, SLOW_LINK_SECONDS_MAX),
                                            .value_bytes_max = 400000,
                                            .pause_factor = 2};

    return outages_run(&options);
}

static uint64_t get_metric(size_t position, const char *name)
{
    struct http_client *client = http_client_create(deployment.cluster.nodes[position].node.url);
    struct http_response response = {0};
    const char *line;
    char prefix[96];
    uint64_t value;

    (void)snprintf(prefix, sizeof(prefix), "\n%s ", name);
    check_that(http_get(client, "/metrics", &response) == 200, "cannot read the metrics");
    line = strstr(response.body, prefix);
    check_that(line != NULL, "node %zu has no metric %s", position + 1, name);
    value = strtoull(line + strlen(prefix), NULL, 10);
    http_response_fini(&response);
    http_client_destroy(client);
    return value;
}

static void wait_for_staleness(size_t position, bool is_stale)
{
    const struct ms_instant since = ms_clock_now();

    while (is_stale ? get_metric(position, "metastore_staleness_seconds") < STALE_S
                    : get_metric(position, "metastore_staleness_seconds") > 0 ||
                          deployment_get(&deployment, position, "/readyz") != 200) {
        check_that(ms_clock_elapsed_ms(since, ms_clock_now()) < NODE_DEADLINE_MS,
                   "the replica does not report that it is %s", is_stale ? "stale" : "current");
        deployment_pause(&deployment);
    }
}

/* The voters write many times faster than the replica's link can carry. */
static bool run_slow_replica(void)
{
    const size_t replica = 3;
    struct large_values values = {
        .cluster = &deployment.cluster, .seed = seed, .max_bytes = 500000, .pause_factor = 2};
    uint64_t term;
    bool good;

    deployment_start(&deployment, &slow_replica);
    term = deployment_term(&deployment);
    measure(replica, LATENCY_WRITE, 0);
    large_values_start(&values);
    measure(0, LATENCY_WRITE, 5 * (uint64_t)MEASURE_MS);
    good = latency_check_writes(&latency, "leader with a slow replica",
                                deployment_quorum_rtt_ms(&deployment, 0));
    wait_for_staleness(replica, true);
    check_that(get_metric(0, "metastore_member_lag_entries{member=\"4\"}") > 0,
               "the leader does not report the replica's lag");
    large_values_finish(&values);
    check_that(values.failed == 0, "writes on the voters failed");

    for (const char *zone = "abc"; *zone != '\0'; zone++) {
        deployment_set_link(&deployment, *zone, 'd', (struct zone_link){80, 100000});
    }
    wait_for_staleness(replica, false);
    measure(replica, LATENCY_LINEARIZABLE_READ, 0);

    deployment_cut(&deployment, 'd', "abc", true);
    wait_for_staleness(replica, true);
    measure(replica, LATENCY_LOCAL_READ, 0);
    check_that(deployment_get(&deployment, replica, LATENCY_PATH) == 503 &&
                   deployment_get(&deployment, replica, "/readyz") == 503,
               "a replica that is cut off must reject linearizable reads, and must not be ready");
    deployment_cut(&deployment, 'd', "abc", false);
    wait_for_staleness(replica, false);
    measure(replica, LATENCY_WRITE, 0);
    check_that(deployment_term(&deployment) == term, "the replica caused an election");
    deployment_stop(&deployment, true);
    return good;
}

static void print_latency_row(size_t position, bool is_leader)
{
    const bool is_voter = position < deployment.cluster.initial_members;
    const char *role = is_voter ? "follower" : "read replica";

    (void)printf("| %s | %s |", deployment.zones[position], is_leader ? "leader" : role);
    for (enum latency_request request = 0; request < LATENCY_REQUESTS; request++) {
        measure(position, request, request == LATENCY_LOCAL_READ ? MEASURE_MS / 4 : MEASURE_MS);
        (void)printf(" %.1f (%.1f) |", latency_percentile_ms(&latency, 50),
                     latency_percentile_ms(&latency, 99));
    }
    (void)printf("\n");
}

static bool run_latency(void)
{
    const struct layout *const layouts[] = {&one_region, &three_regions, &two_two_one};

    for (size_t i = 0; i < sizeof(layouts) / sizeof(layouts[0]); i++) {
        struct layout layout = *layouts[i];
        size_t leader;

        layout.arguments = NULL;
        deployment_start(&deployment, &layout);
        leader = cluster_state_wait_leader(&deployment.cluster);
        (void)printf("\n%s; median (p99) in ms:\n\n"
                     "| Zone | Member | Write | Linearizable read | Local read |\n"
                     "|---|---|---|---|---|\n",
                     layout.title);
        print_latency_row(leader, true);
        for (size_t at = 0; at < deployment.cluster.node_count; at++) {
            if (is_first_of_its_zone(at) &&
                deployment.zones[at][0] != deployment.zones[leader][0]) {
                print_latency_row(at, false);
            }
        }
        deployment_stop(&deployment, true);
    }
    return true;
}

/* ---- test driver ---- */

static const struct scenario {
    const char *name;
    bool (*run)(void);
    bool is_default;
} scenarios[] = {
    {"leaders", run_leaders, true},       {"outages", run_outages, true},
    {"slow-links", run_slow_links, true}, {"slow-replica", run_slow_replica, true},
    {"latency", run_latency, false},
};

static int usage(void)
{
    (void)fprintf(stderr, "usage: zones-test [--seconds N] [--seed N] "
                          "[leaders|outages|slow-links|slow-replica|latency]\n");
    return 2;
}

int main(int argc, char **argv)
{
    static const struct option options[] = {{"seconds", required_argument, NULL, 's'},
                                            {"seed", required_argument, NULL, 'r'},
                                            {NULL, 0, NULL, 0}};
    size_t count = 0;
    bool good = true;
    int option;

    while ((option = getopt_long(argc, argv, "", options, NULL)) != -1) {
        if (option == '?' || optarg[0] == '\0' || optarg[strspn(optarg, "0123456789")] != '\0') {
            return usage();
        }
        if (option == 's') {
            seconds = (unsigned)strtoul(optarg, NULL, 10);
        } else {
            (void)setenv("MS_SEED", optarg, 1);
        }
    }
    if (argc > optind + 1) {
        return usage();
    }
    (void)setvbuf(stdout, NULL, _IOLBF, 0);
    seed = test_seed("zones test");
    for (size_t i = 0; i < sizeof(scenarios) / sizeof(scenarios[0]); i++) {
        const struct scenario *scenario = &scenarios[i];

        if (optind < argc ? strcmp(argv[optind], scenario->name) == 0 : scenario->is_default) {
            bool passed;

            (void)printf("\n== %s\n", scenario->name);
            passed = scenario->run();
            (void)printf("\n%s: %s\n", scenario->name, passed ? "passed" : "FAILED");
            good = good && passed;
            count++;
        }
    }
    if (count == 0) {
        return usage();
    }
    return good ? 0 : 1;
}
