#include "tests/crash/cluster_upgrade.h"

#include <stdio.h>
#include <time.h>

#include "common/clock.h"
#include "common/exit_codes.h"
#include "common/version.h"
#include "tests/support/admin.h"
#include "tests/support/check.h"

/* Number of client writes that must complete at each step of the upgrade or rollback. */
enum {
    WRITES_PER_STEP = 20
};

static void poll_until(const struct cluster *cluster, struct ms_instant end, const char *event)
{
    const struct timespec pause = {.tv_nsec = 5 * MS_CLOCK_NS_PER_MS};

    check_that(ms_clock_now().ns < end.ns, "timed out waiting for %s", event);
    cluster_drain_notifications(cluster);
    (void)nanosleep(&pause, NULL);
}

/*
 * Waits until the clients have completed WRITES_PER_STEP more writes. Then waits until every member
 * reports the given cluster version. Fails the test if a member reports a higher version.
 */
static void expect_version(const struct cluster *cluster, struct cluster_clients *clients,
                           uint64_t version)
{
    const struct ms_instant end = ms_clock_add_ms(ms_clock_now(), NODE_DEADLINE_MS);
    const uint64_t writes = atomic_load(&clients->completed_writes) + WRITES_PER_STEP;

    while (atomic_load(&clients->completed_writes) < writes) {
        poll_until(cluster, end, "writes");
    }
    for (size_t i = 0; i < cluster->initial_members; i++) {
        uint64_t found;

        while ((found = admin_status_number(&cluster->nodes[i].node, "cluster_version")) <
               version) {
            poll_until(cluster, end, "the cluster version");
        }
        check_that(found == version, "node %zu raised the cluster version too early", i + 1);
    }
}

/* Restarts a member with `binary`, or with the current build if binary is NULL. */
static void replace(struct cluster *cluster, size_t position, const char *binary)
{
    node_stop(&cluster->nodes[position].node);
    cluster->nodes[position].node.binary = binary;
    cluster_spawn(cluster, position);
    cluster_wait_ready(cluster, position);
}

/*
 * Restarts a member with the current build and --max-cluster-version 1, which keeps a rollback to
 * the old build possible.
 */
static void upgrade_held_back(struct cluster *cluster, size_t position)
{
    const char *const *original = cluster->node_arguments[position];
    const char *arguments[8] = {"--max-cluster-version", "1"};

    for (size_t i = 0; original != NULL && original[i] != NULL; i++) {
        check_that(i + 3 < sizeof(arguments) / sizeof(arguments[0]), "too many arguments");
        arguments[i + 2] = original[i];
    }
    cluster->node_arguments[position] = arguments;
    replace(cluster, position, NULL);
    cluster->node_arguments[position] = original;
}

static void expect_rollback_rejected(struct cluster *cluster, const char *old_binary)
{
    struct node *node = &cluster->nodes[0].node;

    node_stop(node);
    node->binary = old_binary;
    cluster_spawn(cluster, 0);
    check_that(node_wait_exit(node, NODE_DEADLINE_MS) == MS_EXIT_CANNOT_RUN,
               "the old build did not reject the upgraded data directory");
    check_that(node_log_has(node, "/1 requires cluster version"),
               "the old build did not name the version that the data directory requires");
    node->binary = NULL;
    cluster_spawn(cluster, 0);
    cluster_wait_ready(cluster, 0);
}

void cluster_upgrade_run(struct cluster *cluster, struct cluster_clients *clients,
                         const char *old_binary)
{
    const size_t last = cluster->initial_members - 1;

    expect_version(cluster, clients, MS_CLUSTER_VERSION_1);
    for (size_t i = 0; i < last; i++) {
        replace(cluster, i, NULL);
        expect_version(cluster, clients, MS_CLUSTER_VERSION_1);
    }
    upgrade_held_back(cluster, last);
    expect_version(cluster, clients, MS_CLUSTER_VERSION_1);
    for (size_t i = 0; i <= last; i++) {
        replace(cluster, i, old_binary);
        expect_version(cluster, clients, MS_CLUSTER_VERSION_1);
    }
    for (size_t i = 0; i <= last; i++) {
        replace(cluster, i, NULL);
        expect_version(cluster, clients,
                       i < last ? MS_CLUSTER_VERSION_1 : ms_version_cluster_max());
    }
    expect_rollback_rejected(cluster, old_binary);
    expect_version(cluster, clients, ms_version_cluster_max());
    (void)printf("upgraded, rolled back and upgraded %zu members\n", last + 1);
}
