/*
 * Runs a cluster of real nodes for a test, with network partitions if the machine permits them.
 *
 * Nodes are identified by their position, which is their index in the cluster's array of nodes. A
 * node's ID is its position plus one and is never reused. All functions fail the test on error.
 */
#ifndef METASTORE_TESTS_SUPPORT_CLUSTER_H
#define METASTORE_TESTS_SUPPORT_CLUSTER_H

#include <netinet/in.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#include "tests/support/cluster_network.h"
#include "tests/support/node.h"

enum {
    CLUSTER_NODES_MAX = CLUSTER_NETWORK_MAX,
    CLUSTER_WORKERS_MAX = 8,
    CLUSTER_URL_BYTES = 64
};

struct cluster_node {
    struct node node; /* node.pid is 0 while the node is not running. */
    uint64_t id;
    struct sockaddr_in api;
    char api_host[CLUSTER_ADDRESS_BYTES];
    char peer_url[CLUSTER_URL_BYTES];
    bool prepared; /* True if node_init() has been called for this node. */
    /*
     * True if the node is one of those that bootstrap the cluster. Other nodes start with --join.
     */
    bool is_initial_member;
    bool cut; /* True if the node is disconnected from all peers. */
    /*
     * Nodes that have this flag cannot reach each other. They can still reach the nodes that do not
     * have it.
     */
    bool isolated;
};

struct cluster {
    /* Number of nodes that are available to the test, whether they are running or not. */
    size_t node_count;
    size_t initial_members;
    struct cluster_node nodes[CLUSTER_NODES_MAX];
    /*
     * The nodes' network namespaces. If network.test_ns_fd is -1, all nodes use 127.0.0.1 and
     * cannot be partitioned.
     */
    struct cluster_network network;
    /*
     * The reason why partitions are unavailable, if cluster_can_cut() returns false. Use it as the
     * message when skipping a test.
     */
    const char *cannot_cut_reason;
    char key_path[192];
    /*
     * NULL-terminated command-line arguments that are passed to every node. The cluster does not
     * own the array.
     */
    const char *const *arguments;
    const char *const *node_arguments[CLUSTER_NODES_MAX]; /* Extra arguments per node, or NULL. */
};

/*
 * Prepares node_count nodes without starting them. The first initial_members nodes bootstrap the
 * cluster. If network partitions are unavailable, prints the reason to standard output.
 */
void cluster_init(struct cluster *cluster, size_t initial_members, size_t node_count,
                  const char *const *arguments);

/* Like cluster_init(), for one node in each namespace of `network`. Takes over its descriptors. */
void cluster_init_on(struct cluster *cluster, size_t initial_members,
                     const struct cluster_network *network, const char *const *arguments);

/* Kills all nodes and removes their files. Prints every node's log unless passed is true. */
void cluster_fini(struct cluster *cluster, bool passed);

/* Returns true if the nodes have their own network namespaces and can be partitioned. */
bool cluster_can_cut(const struct cluster *cluster);

/* Starts a stopped node without waiting for it to become ready. */
void cluster_spawn(struct cluster *cluster, size_t position);

/* Waits until a started node reports that it is ready. */
void cluster_wait_ready(struct cluster *cluster, size_t position);
/* Starts all nodes concurrently and waits until they are ready. */
void cluster_start_all(struct cluster *cluster);

/*
 * Discards pending sd_notify messages from all nodes. Call this function periodically during long
 * waits, because a node blocks briefly on each notification once the notification socket is full.
 */
void cluster_drain_notifications(const struct cluster *cluster);

/*
 * Kills all processes of a running node with SIGKILL. If power_cut is true, also deletes the files
 * in the node's --memory-dir.
 */
void cluster_kill(struct cluster *cluster, size_t position, bool power_cut);

/* Returns the pid of a node's worker, such as "raftd", or 0 if that worker is not running. */
pid_t cluster_worker(const struct cluster *cluster, size_t position, const char *name);

/* Sends a signal to a worker with node_signal(). Returns false if the worker is not running. */
bool cluster_signal_worker(const struct cluster *cluster, size_t position, const char *name,
                           int signal_number);
/* Sends a signal to all processes of a node, without waiting for its effect. */
void cluster_signal_all(const struct cluster *cluster, size_t position, int signal_number);
/* Sends SIGSTOP to all processes of a node, and waits until they have stopped. */
void cluster_suspend(const struct cluster *cluster, size_t position);

/* Disconnects a node from all its peers, or reconnects it. Clients can still reach the node. */
void cluster_cut(struct cluster *cluster, size_t position, bool cut);

/*
 * Marks a node as isolated, or clears that mark. Two isolated nodes cannot reach each other, but
 * both can reach all other nodes.
 */
void cluster_isolate(struct cluster *cluster, size_t position, bool isolated);

#endif
