#include "tests/crash/cluster_upgrade.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "common/base/clock.h"
#include "common/base/exit_codes.h"
#include "common/node/version.h"
#include "tests/crash/connection.h"
#include "tests/support/admin.h"
#include "tests/support/check.h"
#include "tests/support/seed.h"

enum {
    /* Number of client writes that must complete at each step of the upgrade or rollback. */
    WRITES_PER_STEP = 20,
    /* The engines may store large values differently, so each step also writes some of them. */
    LARGE_VALUES_PER_STEP = 4,
    LARGE_VALUE_BYTES = 15000,
    ARGUMENTS_MAX = 16,
};

enum build {
    OLD,
    NEW,
    NEW_HELD_BACK, /* the current build with --max-cluster-version, which allows a rollback */
};

struct upgrade {
    struct cluster *cluster;
    struct cluster_clients *clients;
    const char *old_binary;
    uint64_t old_version; /* The highest cluster version of old_binary. */
    size_t large_values;  /* Number of large values that have been acknowledged. */
};

static void poll_until(const struct cluster *cluster, struct ms_instant end, const char *event)
{
    const struct timespec pause = {.tv_nsec = 5 * MS_CLOCK_NS_PER_MS};

    check_that(ms_clock_now().ns < end.ns, "timed out waiting for %s", event);
    cluster_drain_notifications(cluster);
    (void)nanosleep(&pause, NULL);
}

static struct ms_instant deadline(void)
{
    return ms_clock_add_ms(ms_clock_now(), NODE_DEADLINE_MS);
}

/* Sends an idempotent request, and repeats it while the member is unavailable. */
static void request(const struct cluster *cluster, struct connection *connection,
                    const char *method, const char *path, const char *body, struct reply *reply)
{
    const struct ms_instant end = deadline();

    connection_send(connection, method, path, "", body, reply);
    while (reply->status == 0 || reply->status > 500) {
        poll_until(cluster, end, path);
        connection_send(connection, method, path, "", body, reply);
    }
    check_that(reply->status / 100 == 2, "%s %s returned %d", method, path, reply->status);
}

/* ---- large values ---- */

static void make_large_value(size_t number, char path[static 32],
                             char value[static LARGE_VALUE_BYTES + 1])
{
    uint64_t random = number;

    (void)snprintf(path, 32, "/large/%zu", number);
    for (size_t i = 0; i < LARGE_VALUE_BYTES; i++) {
        value[i] = (char)('a' + test_random_below(&random, 26));
    }
    value[LARGE_VALUE_BYTES] = '\0';
}

/* Writes some more large values through one member, and reads all of them through that member. */
static void check_large_values(struct upgrade *upgrade, size_t position)
{
    const struct cluster *cluster = upgrade->cluster;
    const size_t written = upgrade->large_values;
    char value[LARGE_VALUE_BYTES + 1];
    struct connection connection;
    struct reply reply;
    char path[32];

    connection_init_at(&connection, &cluster->nodes[position].api, CLUSTER_CLIENT_DEADLINE_MS);
    upgrade->large_values += LARGE_VALUES_PER_STEP;
    for (size_t i = 0; i < upgrade->large_values; i++) {
        make_large_value(i, path, value);
        if (i >= written) {
            request(cluster, &connection, "PUT", path, value, &reply);
        }
        request(cluster, &connection, "GET", path, "", &reply);
        check_that(strcmp(reply.body, value) == 0, "node %zu has a wrong value for %s",
                   position + 1, path);
    }
    connection_fini(&connection);
}

/* ---- steps ---- */

/*
 * Waits until the clients have completed WRITES_PER_STEP more writes. Then waits until every member
 * reports the given cluster version. Fails the test if a member reports a higher version.
 */
static void expect_version(struct upgrade *upgrade, uint64_t version)
{
    const struct cluster *cluster = upgrade->cluster;
    const struct ms_instant end = deadline();
    const uint64_t writes = atomic_load(&upgrade->clients->completed_writes) + WRITES_PER_STEP;

    while (atomic_load(&upgrade->clients->completed_writes) < writes) {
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
    for (size_t i = 0; i < cluster->initial_members; i++) {
        check_large_values(upgrade, i);
    }
    /* Switch the clients to new keys, which keeps each key's history short for the checker. */
    atomic_fetch_add(&upgrade->clients->generation, 1);
}

/* The last member is restarted last, so only its priority can make it the leader. */
static unsigned priority_of(const struct cluster *cluster, size_t position)
{
    return position + 1 == cluster->initial_members ? 100 : (unsigned)position;
}

/* Starts a stopped member without waiting. The current build gets a zone and a priority. */
static void spawn(const struct upgrade *upgrade, size_t position, enum build build)
{
    struct cluster *cluster = upgrade->cluster;
    const char *const *original = cluster->node_arguments[position];
    const char *arguments[ARGUMENTS_MAX] = {"--state-check-interval=1s"};
    size_t count = 1;
    char zone[40];
    char priority[40];
    char limit[48];

    (void)snprintf(zone, sizeof(zone), "--zone=zone-%zu", position + 1);
    (void)snprintf(priority, sizeof(priority), "--leader-priority=%u",
                   priority_of(cluster, position));
    (void)snprintf(limit, sizeof(limit), "--max-cluster-version=%" PRIu64, upgrade->old_version);
    if (build != OLD) {
        arguments[count++] = zone;
        arguments[count++] = priority;
    }
    if (build == NEW_HELD_BACK) {
        arguments[count++] = limit;
    }
    for (size_t i = 0; original != NULL && original[i] != NULL; i++) {
        check_that(count + 1 < ARGUMENTS_MAX, "too many arguments");
        arguments[count++] = original[i];
    }
    cluster->nodes[position].node.binary = build == OLD ? upgrade->old_binary : NULL;
    cluster->node_arguments[position] = arguments;
    cluster_spawn(cluster, position);
    cluster->node_arguments[position] = original;
}

/* Restarts a member with another build, and checks that the cluster then has the given version. */
static void replace(struct upgrade *upgrade, size_t position, enum build build, uint64_t version)
{
    node_stop(&upgrade->cluster->nodes[position].node);
    spawn(upgrade, position, build);
    cluster_wait_ready(upgrade->cluster, position);
    expect_version(upgrade, version);
}

/* ---- checks after the upgrade ---- */

/* Returns true if a member's status has every zone and priority, and the preferred leader. */
static bool has_placements(const struct cluster *cluster, size_t position)
{
    json_t *status = admin_status(&cluster->nodes[position].node);
    const json_t *zones = json_object_get(json_object_get(status, "health"), "zones");
    bool good = json_array_size(zones) == cluster->initial_members;

    for (size_t i = 0; good && i < cluster->initial_members; i++) {
        const char *zone = NULL;
        int priority = 0;
        int is_leader = 0;
        char expected[32];

        (void)snprintf(expected, sizeof(expected), "zone-%zu", i + 1);
        good = json_unpack(json_array_get(json_object_get(status, "members"), i), "{s:s, s:i, s:b}",
                           "zone", &zone, "leader_priority", &priority, "is_leader",
                           &is_leader) == 0 &&
               strcmp(zone, expected) == 0 && (unsigned)priority == priority_of(cluster, i) &&
               (is_leader != 0) == (i + 1 == cluster->initial_members);
    }
    json_decref(status);
    return good;
}

static void expect_placements(const struct cluster *cluster)
{
    const struct ms_instant end = deadline();

    for (size_t i = 0; i < cluster->initial_members; i++) {
        while (!has_placements(cluster, i)) {
            poll_until(cluster, end, "the zones, the priorities and the preferred leader");
        }
    }
}

static uint64_t read_metric(const struct cluster *cluster, size_t position, const char *name)
{
    struct connection connection;
    struct reply reply;
    char label[80];
    const char *line;
    uint64_t value;

    (void)snprintf(label, sizeof(label), "\n%s ", name);
    connection_init_at(&connection, &cluster->nodes[position].api, CLUSTER_CLIENT_DEADLINE_MS);
    request(cluster, &connection, "GET", "/metrics", "", &reply);
    line = strstr(reply.body, label);
    check_that(line != NULL, "node %zu lacks the metric %s", position + 1, name);
    value = strtoull(line + strlen(label), NULL, 10);
    connection_fini(&connection);
    return value;
}

/* Waits until every member has passed a state check that began after this call. */
static void expect_equal_hashes(const struct cluster *cluster)
{
    static const char passed[] = "metastore_state_checks_passed_total";

    for (size_t i = 0; i < cluster->initial_members; i++) {
        const struct ms_instant end = deadline();
        const uint64_t before = read_metric(cluster, i, passed);

        while (read_metric(cluster, i, passed) < before + 2) {
            poll_until(cluster, end, "a state check");
        }
        check_that(!node_log_has(&cluster->nodes[i].node, "diverged"),
                   "node %zu found a diverged state", i + 1);
    }
}

static void expect_rollback_rejected(struct upgrade *upgrade, size_t position)
{
    struct node *node = &upgrade->cluster->nodes[position].node;
    char message[80];

    (void)snprintf(message, sizeof(message), "/%zu requires cluster version %u", position + 1,
                   ms_version_cluster_max());
    node_stop(node);
    spawn(upgrade, position, OLD);
    check_that(node_wait_exit(node, NODE_DEADLINE_MS) == MS_EXIT_CANNOT_RUN,
               "the old build did not reject the upgraded data directory");
    check_that(node_log_has(node, message),
               "the old build did not name the version that the data directory requires");
    spawn(upgrade, position, NEW);
    cluster_wait_ready(upgrade->cluster, position);
    expect_version(upgrade, ms_version_cluster_max());
}

void cluster_upgrade_run(struct cluster *cluster, struct cluster_clients *clients,
                         const char *old_binary)
{
    const size_t last = cluster->initial_members - 1;
    const uint64_t old = admin_status_number(&cluster->nodes[0].node, "max_cluster_version");
    struct upgrade upgrade = {
        .cluster = cluster, .clients = clients, .old_binary = old_binary, .old_version = old};

    check_that(old >= MS_CLUSTER_VERSION_MIN && old <= ms_version_cluster_max(),
               "%s supports cluster version %" PRIu64 ", so it is not an older build", old_binary,
               old);
    expect_version(&upgrade, old);
    for (size_t i = 0; i <= last; i++) {
        replace(&upgrade, i, i < last ? NEW : NEW_HELD_BACK, old);
    }
    for (size_t i = 0; i <= last; i++) {
        replace(&upgrade, i, OLD, old);
    }
    for (size_t i = 0; i <= last; i++) {
        replace(&upgrade, i, NEW, i < last ? old : ms_version_cluster_max());
    }
    expect_placements(cluster);
    expect_equal_hashes(cluster);
    /* An earlier build of the same cluster version may always take over again. */
    for (size_t i = 0; old < ms_version_cluster_max() && i <= last; i++) {
        expect_rollback_rejected(&upgrade, i);
    }
    expect_placements(cluster);
    (void)printf("upgraded, rolled back and upgraded %zu members from cluster version %" PRIu64
                 " to %u; %zu values of %d bytes are intact\n",
                 last + 1, old, ms_version_cluster_max(), upgrade.large_values, LARGE_VALUE_BYTES);
}
