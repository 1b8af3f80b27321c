/*
 * Controls the link emulator through pipes, and starts one node in each of its namespaces.
 */
#include "tests/zones/deployment.h"

#include <errno.h>
#include <fcntl.h>
#include <sched.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "common/base/clock.h"
#include "tests/support/admin.h"
#include "tests/support/check.h"
#include "tests/support/cluster_state.h"
#include "tests/support/http.h"

enum {
    EXIT_SKIPPED = 77,
    NAMESPACE_FD_BASE = 100, /* See link_emulator.c. */
    QUEUE_MIN_MS = 50,
    QUEUE_MAX_MS = 200,
    LINE_BYTES = 512,
    PAUSE_NS = 50 * 1000 * 1000
};

static const struct zone_link inside_a_zone = {.rtt_ms = 2, .kbit = 1000000};
static const char *const priorities[ZONES_MAX] = {"100", "50", "0", "0"};

static void skip(const char *reason)
{
    (void)printf("SKIP: the emulated network is unavailable: %s\n", reason);
    exit(EXIT_SKIPPED);
}

static void write_setting(const char *path, const char *text)
{
    FILE *file = fopen(path, "we");

    if (file == NULL || fputs(text, file) < 0 || fclose(file) != 0) {
        skip("cannot configure a user namespace");
    }
}

/* Enters a new network namespace. A user other than root first becomes root in a user namespace. */
static void enter_private_network(void)
{
    if (geteuid() != 0) {
        char uid_map[32];
        char gid_map[32];

        (void)snprintf(uid_map, sizeof(uid_map), "0 %u 1", geteuid());
        (void)snprintf(gid_map, sizeof(gid_map), "0 %u 1", getegid());
        if (unshare(CLONE_NEWUSER) != 0) {
            skip("user namespaces are not allowed");
        }
        write_setting("/proc/self/setgroups", "deny");
        write_setting("/proc/self/uid_map", uid_map);
        write_setting("/proc/self/gid_map", gid_map);
    }
    if (unshare(CLONE_NEWNET) != 0) {
        skip("network namespaces are not allowed");
    }
}

/* Starts the link-emulator that is in the same directory as this program. */
static void start_emulator(struct deployment *deployment, size_t count)
{
    const char *argv[CLUSTER_NODES_MAX + 2] = {"link-emulator"};
    char self[FILES_PATH_BYTES] = "";
    char path[FILES_PATH_BYTES];
    char line[LINE_BYTES];
    int input[2];
    int output[2];

    for (size_t i = 0; i < count; i++) {
        argv[i + 1] = deployment->zones[i];
    }
    check_that(readlink("/proc/self/exe", self, sizeof(self) - 1) > 0, "cannot find this program");
    files_path(path, sizeof(path), "%.*s/link-emulator", (int)(strrchr(self, '/') - self), self);
    check_that(pipe2(input, O_CLOEXEC) == 0, "pipe: %s", strerror(errno));
    check_that(pipe2(output, O_CLOEXEC) == 0, "pipe: %s", strerror(errno));
    deployment->emulator = fork();
    check_that(deployment->emulator >= 0, "fork: %s", strerror(errno));
    if (deployment->emulator == 0) {
        (void)dup2(input[0], STDIN_FILENO);
        (void)dup2(output[1], STDOUT_FILENO);
        (void)execv(path, (char *const *)argv);
        _exit(127);
    }
    (void)close(input[0]);
    (void)close(output[1]);
    deployment->commands = fdopen(input[1], "w");
    deployment->responses = fdopen(output[0], "r");
    check_that(deployment->commands != NULL && deployment->responses != NULL &&
                   fgets(line, sizeof(line), deployment->responses) != NULL,
               "cannot run %s", path);
    if (strcmp(line, "ok\n") != 0) {
        line[strcspn(line, "\n")] = '\0';
        skip(line);
    }
}

__attribute__((format(printf, 2, 3))) static void command(struct deployment *deployment,
                                                          const char *format, ...)
{
    char line[LINE_BYTES] = "no response";
    va_list args;

    va_start(args, format);
    (void)vfprintf(deployment->commands, format, args);
    va_end(args);
    check_that(fflush(deployment->commands) == 0 &&
                   fgets(line, sizeof(line), deployment->responses) != NULL &&
                   strcmp(line, "ok\n") == 0,
               "the link emulator failed: %s", line);
}

static int open_namespace(const char *path)
{
    const int fd = open(path, O_RDONLY | O_CLOEXEC);

    check_that(fd >= 0, "cannot open %s: %s", path, strerror(errno));
    return fd;
}

static struct zone_link link_between(const struct layout *layout, char a, char b)
{
    return a == b ? inside_a_zone : layout->links[MIN(a, b) - 'a'][MAX(a, b) - 'a'];
}

void deployment_set_link(struct deployment *deployment, char a, char b, struct zone_link link)
{
    /* A router's queue typically holds about one round trip of data. */
    command(deployment, "link %c %c %u %u %u\n", a, b, link.rtt_ms, link.kbit,
            MIN(MAX(link.rtt_ms, QUEUE_MIN_MS), QUEUE_MAX_MS));
}

static void create_network(struct deployment *deployment, struct cluster_network *network)
{
    enter_private_network();
    start_emulator(deployment, network->count);
    network->test_ns_fd = open_namespace("/proc/thread-self/ns/net");
    for (size_t i = 0; i < network->count; i++) {
        char path[64];

        files_path(path, sizeof(path), "/proc/%d/fd/%zu", deployment->emulator,
                   NAMESPACE_FD_BASE + i + 1);
        network->node_fd[i] = open_namespace(path);
        for (size_t j = 0; j <= i; j++) {
            const char a = deployment->zones[i][0];
            const char b = deployment->zones[j][0];

            deployment_set_link(deployment, a, b, link_between(deployment->layout, a, b));
        }
    }
}

static void add_replica(struct cluster *cluster, size_t position)
{
    char id[24];
    char output[LINE_BYTES];
    const char *const argv[] = {
        node_ctl(), "--socket", cluster->nodes[0].node.admin_path, "member",
        "add",      id,         cluster->nodes[position].peer_url, "--learner",
        NULL};

    (void)snprintf(id, sizeof(id), "%zu", position + 1);
    check_that(node_command(argv, output, sizeof(output)) == 0, "cannot add a learner: %s", output);
    cluster_spawn(cluster, position);
    cluster_wait_ready(cluster, position);
}

static void start_nodes(struct deployment *deployment)
{
    struct cluster *cluster = &deployment->cluster;
    const struct ms_instant since = ms_clock_now();

    for (size_t i = 0; i < cluster->initial_members; i++) {
        cluster_spawn(cluster, i);
    }
    for (size_t i = 0; i < cluster->initial_members; i++) {
        cluster_wait_ready(cluster, i);
    }
    while (deployment->layout->has_priorities &&
           deployment_leader_in(deployment, 'a') == CLUSTER_NODES_MAX) {
        check_that(ms_clock_elapsed_ms(since, ms_clock_now()) < NODE_DEADLINE_MS,
                   "the preferred zone did not get the leadership of a new cluster");
        deployment_pause(deployment);
    }
    (void)cluster_state_wait_leader(cluster);
    for (size_t i = cluster->initial_members; i < cluster->node_count; i++) {
        add_replica(cluster, i);
    }
    for (size_t i = 0; i < cluster->node_count; i++) {
        while (deployment_get(deployment, i, "/readyz") != 200) {
            check_that(ms_clock_elapsed_ms(since, ms_clock_now()) < NODE_DEADLINE_MS,
                       "node %zu did not catch up", i + 1);
            deployment_pause(deployment);
        }
    }
}

void deployment_start(struct deployment *deployment, const struct layout *layout)
{
    const size_t voters = strlen(layout->voters);
    struct cluster_network network = {.count = voters + strlen(layout->replicas),
                                      .has_one_address = true};

    memset(deployment, 0, sizeof(*deployment));
    deployment->layout = layout;
    for (size_t i = 0; i < network.count; i++) {
        const char *zone = i < voters ? &layout->voters[i] : &layout->replicas[i - voters];
        const char **arguments = deployment->arguments[i];

        deployment->zones[i][0] = *zone;
        arguments[0] = "--zone";
        arguments[1] = deployment->zones[i];
        arguments[2] = layout->has_priorities ? "--leader-priority" : NULL;
        arguments[3] = priorities[*zone - 'a'];
    }
    create_network(deployment, &network);
    cluster_init_on(&deployment->cluster, voters, &network, layout->arguments);
    for (size_t i = 0; i < network.count; i++) {
        deployment->cluster.node_arguments[i] = deployment->arguments[i];
    }
    start_nodes(deployment);
}

void deployment_stop(struct deployment *deployment, bool passed)
{
    cluster_fini(&deployment->cluster, passed);
    (void)fclose(deployment->commands);
    (void)waitpid(deployment->emulator, NULL, 0);
    (void)fclose(deployment->responses);
}

void deployment_cut(struct deployment *deployment, char zone, const char *others, bool cut)
{
    for (const char *other = others; *other != '\0'; other++) {
        command(deployment, "%s %c %c\n", cut ? "cut" : "restore", zone, *other);
        deployment->is_cut[zone - 'a'][*other - 'a'] = cut;
        deployment->is_cut[*other - 'a'][zone - 'a'] = cut;
    }
}

static int compare_unsigned(const void *a, const void *b)
{
    const unsigned left = *(const unsigned *)a;
    const unsigned right = *(const unsigned *)b;

    return (left > right) - (left < right);
}

unsigned deployment_quorum_rtt_ms(const struct deployment *deployment, size_t position)
{
    const size_t voters = deployment->cluster.initial_members;
    const char zone = deployment->zones[position][0];
    unsigned rtts_ms[CLUSTER_NODES_MAX] = {0};
    size_t count = 1;

    for (size_t i = 0; i < voters; i++) {
        const char other = deployment->zones[i][0];

        if (i != position && !deployment->is_cut[zone - 'a'][other - 'a']) {
            rtts_ms[count++] = link_between(deployment->layout, zone, other).rtt_ms;
        }
    }
    check_that(count > voters / 2, "node %zu cannot reach a quorum", position + 1);
    qsort(rtts_ms, count, sizeof(rtts_ms[0]), compare_unsigned);
    return rtts_ms[voters / 2];
}

uint64_t deployment_term(const struct deployment *deployment)
{
    uint64_t highest = 0;

    for (size_t i = 0; i < deployment->cluster.node_count; i++) {
        const uint64_t term = admin_status_number(&deployment->cluster.nodes[i].node, "term");

        highest = MAX(highest, term);
    }
    return highest;
}

size_t deployment_leader_in(const struct deployment *deployment, char zone)
{
    for (size_t i = 0; i < deployment->cluster.initial_members; i++) {
        if (deployment->zones[i][0] == zone && cluster_state_leader(&deployment->cluster, i) == i) {
            return i;
        }
    }
    return CLUSTER_NODES_MAX;
}

int deployment_get(const struct deployment *deployment, size_t position, const char *path)
{
    struct http_client *client = http_client_create(deployment->cluster.nodes[position].node.url);
    struct http_response response = {0};
    const int status = http_get(client, path, &response);

    http_response_fini(&response);
    http_client_destroy(client);
    return status;
}

void deployment_pause(const struct deployment *deployment)
{
    const struct timespec pause = {.tv_nsec = PAUSE_NS};

    cluster_drain_notifications(&deployment->cluster);
    (void)nanosleep(&pause, NULL);
}
