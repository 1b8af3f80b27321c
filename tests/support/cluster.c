/*
 * Assigns addresses to the nodes of a test cluster, and starts and signals their processes.
 */
#include "tests/support/cluster.h"

#include <arpa/inet.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <sys/socket.h>

#include "tests/support/check.h"
#include "tests/support/files.h"
#include "tests/support/free_port.h"

enum {
    PEER_PORT = 9021, /* With separate network namespaces, all nodes can use the same ports. */
    API_PORT = 9121,
    KEY_BYTES = 32,
    URLS_BYTES = CLUSTER_NODES_MAX * CLUSTER_URL_BYTES,
    ARGUMENTS_MAX = 40
};

bool cluster_can_cut(const struct cluster *cluster)
{
    return cluster->network.test_ns_fd >= 0;
}

/* ---- preparation ----------------------------------------------------------------------------- */

/*
 * Writes the cluster key into the first node's directory. That directory is removed even if the
 * test dies, so the key file is never left behind.
 */
static void write_key(struct cluster *cluster)
{
    uint8_t key[KEY_BYTES];

    files_path(cluster->key_path, sizeof(cluster->key_path), "%s/key", cluster->nodes[0].node.dir);
    check_that(getrandom(key, sizeof(key), 0) == (ssize_t)sizeof(key),
               "cannot generate a cluster key");
    files_write(cluster->key_path, key, sizeof(key));
}

static void prepare(struct cluster *cluster, size_t position)
{
    struct cluster_node *member = &cluster->nodes[position];
    struct node *node = &member->node;
    char peer_host[CLUSTER_ADDRESS_BYTES] = "127.0.0.1";
    uint16_t peer_port = PEER_PORT;

    node_init(node);
    member->id = position + 1;
    member->is_initial_member = position < cluster->initial_members;
    if (cluster_can_cut(cluster)) {
        cluster_network_peer_address(position, peer_host);
        if (cluster->network.has_one_address) {
            cluster_network_peer_address(position, member->api_host);
        } else {
            cluster_network_client_address(position, member->api_host);
        }
        node->port = API_PORT;
    } else {
        (void)snprintf(member->api_host, sizeof(member->api_host), "127.0.0.1");
        peer_port = free_port();
    }
    files_path(node->url, sizeof(node->url), "http://%s:%u", member->api_host, node->port);
    files_path(node->node_dir, sizeof(node->node_dir), "%s/%llu", node->data_dir,
               (unsigned long long)member->id);
    files_path(node->admin_path, sizeof(node->admin_path), "%s/admin.sock", node->node_dir);
    files_path(member->peer_url, sizeof(member->peer_url), "http://%s:%u", peer_host, peer_port);
    member->api = (struct sockaddr_in){.sin_family = AF_INET, .sin_port = htons(node->port)};
    check_that(inet_pton(AF_INET, member->api_host, &member->api.sin_addr) == 1, "address %s",
               member->api_host);
    member->prepared = true;
}

static void prepare_all(struct cluster *cluster, size_t initial_members, size_t node_count,
                        const char *const *arguments)
{
    check_that(initial_members <= node_count && node_count <= CLUSTER_NODES_MAX, "%zu nodes",
               node_count);
    cluster->initial_members = initial_members;
    cluster->node_count = node_count;
    cluster->arguments = arguments;
    for (size_t i = 0; i < node_count; i++) {
        prepare(cluster, i);
    }
    write_key(cluster);
}

void cluster_init(struct cluster *cluster, size_t initial_members, size_t node_count,
                  const char *const *arguments)
{
    memset(cluster, 0, sizeof(*cluster));
    (void)cluster_network_create(&cluster->network, node_count, &cluster->cannot_cut_reason);
    prepare_all(cluster, initial_members, node_count, arguments);
}

void cluster_init_on(struct cluster *cluster, size_t initial_members,
                     const struct cluster_network *network, const char *const *arguments)
{
    memset(cluster, 0, sizeof(*cluster));
    cluster->network = *network;
    prepare_all(cluster, initial_members, network->count, arguments);
}

void cluster_fini(struct cluster *cluster, bool passed)
{
    for (size_t i = 0; passed && i < cluster->node_count; i++) {
        if (cluster->nodes[i].prepared) {
            node_check_sandbox(&cluster->nodes[i].node);
        }
    }
    for (size_t i = 0; i < cluster->node_count; i++) {
        struct cluster_node *member = &cluster->nodes[i];

        if (!member->prepared) {
            continue;
        }
        /* Apply the test's overall result to every node, including the nodes that never ran. */
        member->node.passed = passed;
        node_fini(&member->node);
    }
    cluster_network_destroy(&cluster->network);
}

/* ---- starting and stopping ---- */

static void format_initial_members(const struct cluster *cluster, char *dst, size_t dst_bytes)
{
    size_t used = 0;

    for (size_t i = 0; i < cluster->initial_members; i++) {
        used += (size_t)snprintf(dst + used, dst_bytes - used, "%s%s", i > 0 ? "," : "",
                                 cluster->nodes[i].peer_url);
        check_that(used < dst_bytes, "the list of members is too long");
    }
}

/*
 * Extends the --cluster list of a joining node. Appends the peer URLs of all earlier joining nodes,
 * followed by the node's own URL.
 */
static void append_joiner_urls(const struct cluster *cluster, const struct cluster_node *member,
                               char *urls, size_t urls_bytes)
{
    for (size_t i = cluster->initial_members; i < member->id; i++) {
        size_t used = strlen(urls);

        (void)snprintf(urls + used, urls_bytes - used, ",%s", cluster->nodes[i].peer_url);
    }
}

static void add_args(const char **args, size_t *count, const char *const *more)
{
    for (size_t i = 0; more != NULL && more[i] != NULL; i++) {
        check_that(*count + 1 < ARGUMENTS_MAX, "too many arguments");
        args[(*count)++] = more[i];
    }
}

void cluster_spawn(struct cluster *cluster, size_t position)
{
    struct cluster_node *member = &cluster->nodes[position];
    const char *args[ARGUMENTS_MAX] = {NULL};
    const struct node_launch launch = {.arguments = args};
    char urls[URLS_BYTES];
    char id[24];
    size_t count = 0;

    (void)snprintf(id, sizeof(id), "%llu", (unsigned long long)member->id);
    format_initial_members(cluster, urls, sizeof(urls));
    args[count++] = "--id";
    args[count++] = id;
    args[count++] = "--listen";
    args[count++] = member->api_host;
    args[count++] = "--cluster-key-file";
    args[count++] = cluster->key_path;
    args[count++] = "--cluster";
    args[count++] = urls;
    if (!member->is_initial_member) {
        append_joiner_urls(cluster, member, urls, sizeof(urls));
        args[count++] = "--join";
    }
    add_args(args, &count, cluster->arguments);
    add_args(args, &count, cluster->node_arguments[position]);
    if (cluster_can_cut(cluster)) {
        cluster_network_enter(&cluster->network, position);
    }
    node_spawn(&member->node, &launch);
    if (cluster_can_cut(cluster)) {
        cluster_network_leave(&cluster->network);
    }
}

void cluster_wait_ready(struct cluster *cluster, size_t position)
{
    node_wait_ready(&cluster->nodes[position].node);
}

void cluster_start_all(struct cluster *cluster)
{
    for (size_t i = 0; i < cluster->node_count; i++) {
        cluster_spawn(cluster, i);
    }
    for (size_t i = 0; i < cluster->node_count; i++) {
        cluster_wait_ready(cluster, i);
    }
}

void cluster_drain_notifications(const struct cluster *cluster)
{
    for (size_t i = 0; i < cluster->node_count; i++) {
        char text[1024];

        while (recv(cluster->nodes[i].node.ready_fd, text, sizeof(text), MSG_DONTWAIT) >= 0) {
        }
    }
}

/*
 * Stores the pids of a process's children in `out` and returns their number. A listed child might
 * exit at any time.
 */
static size_t children_of(pid_t parent, pid_t *out, size_t max)
{
    char path[64];
    size_t count = 0;
    int pid;
    FILE *file;

    (void)snprintf(path, sizeof(path), "/proc/%d/task/%d/children", parent, parent);
    file = fopen(path, "re");
    while (file != NULL && count < max && fscanf(file, "%d", &pid) == 1) {
        out[count++] = pid;
    }
    if (file != NULL) {
        (void)fclose(file);
    }
    return count;
}

pid_t cluster_worker(const struct cluster *cluster, size_t position, const char *name)
{
    const struct node *node = &cluster->nodes[position].node;
    pid_t pids[CLUSTER_WORKERS_MAX];
    size_t count = node->pid != 0 ? children_of(node->pid, pids, CLUSTER_WORKERS_MAX) : 0;

    for (size_t i = 0; i < count; i++) {
        char path[64];
        char comm[32] = "";
        FILE *file;

        (void)snprintf(path, sizeof(path), "/proc/%d/comm", pids[i]);
        file = fopen(path, "re");
        if (file == NULL) {
            continue;
        }
        if (fscanf(file, "%31s", comm) == 1 && strcmp(comm, name) == 0) {
            (void)fclose(file);
            return pids[i];
        }
        (void)fclose(file);
    }
    return 0;
}

bool cluster_signal_worker(const struct cluster *cluster, size_t position, const char *name,
                           int signal_number)
{
    pid_t pid = cluster_worker(cluster, position, name);

    return pid > 0 && node_signal(pid, signal_number);
}

void cluster_signal_all(const struct cluster *cluster, size_t position, int signal_number)
{
    const struct node *node = &cluster->nodes[position].node;
    pid_t pids[CLUSTER_WORKERS_MAX];
    size_t count;

    /*
     * Signal the supervisor before its workers. Otherwise, with SIGSTOP, the supervisor could
     * notice the suspended workers and react before it is suspended itself.
     */
    (void)kill(node->pid, signal_number);
    count = children_of(node->pid, pids, CLUSTER_WORKERS_MAX);
    for (size_t i = 0; i < count; i++) {
        (void)kill(pids[i], signal_number);
    }
}

void cluster_suspend(const struct cluster *cluster, size_t position)
{
    const pid_t supervisor = cluster->nodes[position].node.pid;
    pid_t pids[CLUSTER_WORKERS_MAX];
    size_t count;

    check_that(node_signal(supervisor, SIGSTOP), "the node is not running");
    count = children_of(supervisor, pids, CLUSTER_WORKERS_MAX);
    for (size_t i = 0; i < count; i++) {
        (void)node_signal(pids[i], SIGSTOP);
    }
}

void cluster_kill(struct cluster *cluster, size_t position, bool power_cut)
{
    struct node *node = &cluster->nodes[position].node;
    pid_t pids[CLUSTER_WORKERS_MAX];
    size_t count;

    /* Stop the supervisor so that it cannot start new workers while its children are listed. */
    (void)node_signal(node->pid, SIGSTOP);
    count = children_of(node->pid, pids, CLUSTER_WORKERS_MAX);
    (void)kill(node->pid, SIGKILL);
    for (size_t i = 0; i < count; i++) {
        (void)kill(pids[i], SIGKILL);
    }
    (void)node_wait_exit(node, NODE_DEADLINE_MS);
    for (size_t i = 0; i < count; i++) {
        check_that(node_wait_gone(pids[i], NODE_DEADLINE_MS), "pid %d outlived its supervisor",
                   pids[i]);
    }
    if (power_cut) {
        node_clear_memory_dir(node);
    }
}

/* ---- network --------------------------------------------------------------------------------- */

void cluster_cut(struct cluster *cluster, size_t position, bool cut)
{
    if (cluster->nodes[position].cut != cut) {
        cluster_network_cut(&cluster->network, position, cut);
        cluster->nodes[position].cut = cut;
    }
}

void cluster_isolate(struct cluster *cluster, size_t position, bool isolated)
{
    if (cluster->nodes[position].isolated != isolated) {
        cluster_network_isolate(&cluster->network, position, isolated);
        cluster->nodes[position].isolated = isolated;
    }
}
