/*
 * Randomized fault-injection test of a real cluster.
 *
 * Clients concurrently send reads, writes, deletes and conditional writes to all members.
 * Meanwhile, nodes and workers are killed, suspended and partitioned, and members are added and
 * removed. After all faults are healed, the test checks three things:
 *
 *   - The history is linearizable, which implies that no acknowledged write was lost.
 *   - All members have the same keys at the same revisions.
 *   - Every watch saw exactly the changes to its keys.
 *
 * Other clients hold leases throughout, and check that none expires early. Every few seconds, a
 * minority is disabled, and the other members must serve.
 *
 * --storage and --raft-log select the backends of all members. --mixed gives the members different
 * backends. --upgrade-from runs a rolling upgrade from an older build instead of the faults.
 * --auth enables authentication. The clients then identify themselves as a user who is not root.
 * --zones puts the members into three zones with different leader priorities.
 */
#include <getopt.h>
#include <inttypes.h>
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "common/base/clock.h"
#include "tests/crash/cluster_client.h"
#include "tests/crash/cluster_faults.h"
#include "tests/crash/cluster_leases.h"
#include "tests/crash/cluster_schedule.h"
#include "tests/crash/cluster_upgrade.h"
#include "tests/crash/history.h"
#include "tests/crash/watchers.h"
#include "tests/support/check.h"
#include "tests/support/cluster.h"
#include "tests/support/seed.h"

enum {
    CLIENTS_PER_NODE = 2,
    CLIENTS_MAX = CLIENTS_PER_NODE * CLUSTER_NODES_MAX,
    SPARE_NODES = 6, /* Extra nodes that can be added as members. */
    AGREE_DEADLINE_MS = 60000,
    PAUSE_NS = 50 * 1000 * 1000,
    PAGE_KEYS = 500,
    /* Client number that identifies the test's final reads in failure reports. */
    FINAL_READER_CLIENT = 1000
};

/*
 * Position of the --read-mode value in arguments[]. The value comes from the test's own --read-mode
 * option, or is chosen at random from the test's seed.
 */
enum {
    READ_MODE_AT = 1
};
static const char *arguments[] = {"--read-mode",
                                  "safe",
                                  "--request-timeout",
                                  "2000",
                                  "--liveness-deadline",
                                  "1500",
                                  "--snapshot-count",
                                  "2000",
                                  "--snapshot-catch-up-entries",
                                  "500",
                                  "--history",
                                  "1000",
                                  "--history-retention",
                                  "0",
                                  "--log-level",
                                  "info",
                                  NULL};

/* Storage and log backends that are assigned round-robin to the members when --mixed is given. */
static const char *const on_memory[] = {"--storage", "memory", "--raft-log", "wal", NULL};
static const char *const on_rocks[] = {"--storage", "rocksdb", "--raft-log", "wal", NULL};
static const char *const all_on_rocks[] = {"--storage", "rocksdb", "--raft-log", "rocksdb", NULL};
static const char *const *const kinds[] = {on_memory, on_rocks, all_on_rocks};

/* Placements that are assigned round-robin to the members when --zones is given. */
static const char *const in_east[] = {"--zone=east", "--leader-priority=0", NULL};
static const char *const in_west[] = {"--zone=west", "--leader-priority=1", NULL};
static const char *const in_north[] = {"--zone=north", "--leader-priority=100", NULL};
static const char *const *const placements[] = {in_east, in_west, in_north};

static struct cluster cluster;
static struct cluster_clients clients;
static struct faults faults;
static struct watchers watchers;
static const char *old_binary; /* The argument of --upgrade-from, or NULL. */
static const char *auth_kind;  /* The argument of --auth, or NULL. */
static bool has_zones;

static void pause_a_little(void)
{
    const struct timespec pause = {.tv_nsec = PAUSE_NS};

    cluster_drain_notifications(&cluster);
    (void)nanosleep(&pause, NULL);
}

/* ---- final reads ---- */

/* Reads a key through one node, retrying until the read succeeds. */
static void read_key(struct history *history, size_t position, uint64_t key)
{
    const struct ms_instant end = ms_clock_add_ms(ms_clock_now(), AGREE_DEADLINE_MS);
    const struct history_request request = {
        .kind = LIN_GET, .key = key, .client = FINAL_READER_CLIENT, .node = position + 1};
    struct connection connection;
    struct reply reply;
    char path[64];
    int status = 0;

    cluster_client_path(key, path, sizeof(path));
    connection_init_at(&connection, &cluster.nodes[position].api, CLUSTER_CLIENT_DEADLINE_MS);
    while (status != 200 && status != 404) {
        check_that(ms_clock_now().ns < end.ns, "reads on node %zu keep failing: status %d",
                   position + 1, status);
        status = history_send(history, &connection, path, &request, &reply);
        if (status != 200 && status != 404) {
            pause_a_little();
        }
    }
    connection_fini(&connection);
}

/* Reads every key, sending the reads to the members in rotation. */
static void read_all(struct history *history)
{
    uint64_t keys = (atomic_load(&clients.generation) + 1) * CLUSTER_CLIENT_KEYS;
    size_t position = 0;

    for (uint64_t key = 0; key < keys; key++) {
        do {
            position = (position + 1) % cluster.node_count;
        } while (!faults.nodes[position].member);
        read_key(history, position, key);
    }
}

/*
 * Returns all keys in a node's local state as one string, or NULL if a request fails. The caller
 * frees the string.
 */
static char *list_node(size_t position)
{
    struct connection connection;
    char after[80] = "";
    char *all = NULL;
    size_t all_bytes = 0;
    FILE *stream = open_memstream(&all, &all_bytes);
    bool more = true;
    bool good = true;

    check_that(stream != NULL, "no memory for a listing");
    connection_init_at(&connection, &cluster.nodes[position].api, CLUSTER_CLIENT_DEADLINE_MS);
    while (more && good) {
        char path[192];
        struct reply reply;
        json_t *page;
        size_t rows;

        (void)snprintf(path, sizeof(path),
                       "/lin/?prefix=true&consistency=serializable&limit=%d%s%s", PAGE_KEYS,
                       after[0] != '\0' ? "&after=" : "", after);
        connection_send(&connection, "GET", path, "", "", &reply);
        page = reply.status == 200 ? json_loads(reply.body, 0, NULL) : NULL;
        good = json_is_array(page);
        rows = json_array_size(page);
        more = good && reply.more && rows > 0;
        if (good) {
            (void)fputs(reply.body, stream);
        }
        if (more) {
            const json_t *last = json_object_get(json_array_get(page, rows - 1), "key");

            (void)snprintf(after, sizeof(after), "%s", json_string_value(last));
        }
        json_decref(page);
    }
    connection_fini(&connection);
    (void)fclose(stream);
    if (!good) {
        free(all);
        return NULL;
    }
    return all;
}

/*
 * Returns true if all members have the same keys. Sets *members to the number of members compared.
 */
static bool states_agree(size_t *members)
{
    char *first = NULL;
    bool agree = true;

    *members = 0;
    for (size_t i = 0; i < cluster.node_count && agree; i++) {
        char *state;

        if (!faults.nodes[i].member) {
            continue;
        }
        state = list_node(i);
        agree = state != NULL && (first == NULL || strcmp(first, state) == 0);
        (*members)++;
        if (first == NULL) {
            first = state;
        } else {
            free(state);
        }
    }
    free(first);
    return agree;
}

static size_t any_member(void)
{
    size_t position = 0;

    while (!faults.nodes[position].member) {
        position++;
    }
    return position;
}

static void wait_until_states_agree(void)
{
    const struct ms_instant end = ms_clock_add_ms(ms_clock_now(), AGREE_DEADLINE_MS);
    size_t members = 0;

    while (!states_agree(&members)) {
        check_that(ms_clock_now().ns < end.ns,
                   "timed out waiting for the members to have the same state");
        pause_a_little();
    }
    (void)printf("all %zu members hold the same keys, values and revisions\n", members);
}

/* ---- test driver ---- */

static void start_initial_members(void)
{
    for (size_t i = 0; i < cluster.initial_members; i++) {
        cluster.nodes[i].node.binary = old_binary;
        cluster_spawn(&cluster, i);
    }
    for (size_t i = 0; i < cluster.initial_members; i++) {
        cluster_wait_ready(&cluster, i);
        atomic_store(&clients.is_serving[i], true);
    }
}

static bool run(size_t initial_members, bool mixed, unsigned seconds, uint64_t seed)
{
    static struct cluster_client client_threads[CLIENTS_MAX];
    struct lease_holder holders[LEASE_HOLDERS];
    struct history history;
    size_t count = initial_members * CLIENTS_PER_NODE;
    bool good;

    cluster_init(&cluster, initial_members, initial_members + SPARE_NODES, arguments);
    if (!cluster_can_cut(&cluster)) {
        (void)printf("SKIP: network partitions are unavailable (%s)\n", cluster.cannot_cut_reason);
    }
    for (size_t i = 0; mixed && i < cluster.node_count; i++) {
        cluster.node_arguments[i] = kinds[i % (sizeof(kinds) / sizeof(kinds[0]))];
    }
    for (size_t i = 0; has_zones && i < cluster.node_count; i++) {
        cluster.node_arguments[i] = placements[i % (sizeof(placements) / sizeof(placements[0]))];
    }
    clients.cluster = &cluster;
    start_initial_members();
    if (auth_kind != NULL) {
        connection_enable_auth(&cluster.nodes[0].node, auth_kind);
    }
    faults_init(&faults, &cluster, &clients, seed);
    for (unsigned i = 0; i < count; i++) {
        cluster_client_start(&client_threads[i], &clients, i, seed + 1 + i);
    }
    lease_holders_start(holders, &clients, seed);
    watchers_start(&watchers, &clients, WATCHERS_MAX, seed);
    if (old_binary != NULL) {
        cluster_upgrade_run(&cluster, &clients, old_binary);
    } else {
        schedule_run(&faults, (uint64_t)seconds * 1000);
        faults_heal(&faults);
        faults_print(&faults);
    }
    atomic_store(&clients.stopping, true);
    lease_holders_join(holders);
    history_init(&history);
    for (size_t i = 0; i < count; i++) {
        cluster_client_join(&client_threads[i]);
        history_append(&history, &client_threads[i].history);
        history_fini(&client_threads[i].history);
    }
    (void)printf("%zu clients: %" PRIu64 " writes completed, %" PRIu64 " requests rejected or "
                 "without a response\n",
                 count, atomic_load(&clients.completed_writes),
                 atomic_load(&clients.failed_requests));
    read_all(&history);
    good = history_verify(&history);
    wait_until_states_agree();
    good = watchers_verify(&watchers, any_member()) && good;
    history_fini(&history);
    cluster_fini(&cluster, good);
    return good;
}

static unsigned number_argument(const char *text, unsigned low, unsigned high)
{
    char *end;
    unsigned long number = strtoul(text, &end, 10);

    if (*text == '\0' || *end != '\0' || number < low || number > high) {
        (void)fprintf(stderr, "cluster-test: %s is not a number from %u to %u\n", text, low, high);
        exit(2);
    }
    return (unsigned)number;
}

int main(int argc, char **argv)
{
    static const struct option options[] = {{"nodes", required_argument, NULL, 'n'},
                                            {"seconds", required_argument, NULL, 's'},
                                            {"seed", required_argument, NULL, 'r'},
                                            {"storage", required_argument, NULL, 'e'},
                                            {"raft-log", required_argument, NULL, 'l'},
                                            {"mixed", no_argument, NULL, 'x'},
                                            {"read-mode", required_argument, NULL, 'm'},
                                            {"upgrade-from", required_argument, NULL, 'u'},
                                            {"auth", required_argument, NULL, 'a'},
                                            {"zones", no_argument, NULL, 'z'},
                                            {NULL, 0, NULL, 0}};
    unsigned nodes = 3;
    unsigned seconds = 20;
    bool mixed = false;
    const char *read_mode = NULL;
    uint64_t seed;
    int option;
    bool good;

    while ((option = getopt_long(argc, argv, "", options, NULL)) != -1) {
        switch (option) {
        case 'n':
            nodes = number_argument(optarg, 1, CLUSTER_NODES_MAX - SPARE_NODES);
            break;
        case 's':
            seconds = number_argument(optarg, 1, 86400);
            break;
        case 'a':
            auth_kind = optarg;
            break;
        case 'r':
            (void)setenv("MS_SEED", optarg, 1);
            break;
        case 'e':
            (void)setenv("MS_TEST_STORAGE", optarg, 1);
            break;
        case 'l':
            (void)setenv("MS_TEST_RAFT_LOG", optarg, 1);
            break;
        case 'x':
            mixed = true;
            break;
        case 'z':
            has_zones = true;
            break;
        case 'u':
            old_binary = optarg;
            break;
        case 'm':
            read_mode = optarg;
            break;
        default:
            (void)fprintf(stderr, "usage: cluster-test [--nodes N] [--seconds N] [--seed N] "
                                  "[--read-mode safe|lease] [--storage KIND] "
                                  "[--raft-log KIND] [--mixed | --zones] [--upgrade-from PROGRAM] "
                                  "[--auth basic|token]\n");
            return 2;
        }
    }
    if (mixed && has_zones) {
        (void)fprintf(stderr, "cluster-test: --mixed cannot be used with --zones\n");
        return 2;
    }
    (void)setvbuf(stdout, NULL, _IOLBF, 0);
    seed = test_seed("cluster test");
    if (read_mode == NULL) {
        uint64_t dice = seed;

        read_mode = test_random_below(&dice, 3) == 0 ? "lease" : "safe";
    }
    arguments[READ_MODE_AT] = read_mode;
    (void)printf("read mode: %s\n", read_mode);
    good = run(nodes, mixed, seconds, seed);
    (void)printf("cluster test of %u %snodes: %s\n", nodes, mixed ? "mixed " : "",
                 good ? "passed" : "FAILED");
    return good ? 0 : 1;
}
