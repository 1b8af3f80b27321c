/*
 * Gives each node of a test cluster its own network namespace, so that tests can create partitions.
 *
 * Each node has two links: one to a bridge shared with its peers, and one to the test for client
 * traffic. A node can therefore lose its peers while clients still reach it, which is the situation
 * that could produce stale reads. Requires root and the ip command.
 */
#ifndef METASTORE_TESTS_SUPPORT_CLUSTER_NETWORK_H
#define METASTORE_TESTS_SUPPORT_CLUSTER_NETWORK_H

#include <stddef.h>

enum {
    CLUSTER_NETWORK_MAX = 12,
    CLUSTER_ADDRESS_BYTES = 16
};

struct cluster_network {
    size_t count;
    int test_ns_fd; /* The test's network namespace, or -1 if namespaces are not in use. */
    int node_fd[CLUSTER_NETWORK_MAX]; /* Network namespace of each node, indexed by position. */
    /* True if clients use the peer addresses, as in the emulated network of tests/zones/. */
    bool has_one_address;
};

/*
 * Moves the calling thread into a new network namespace, and creates one namespace per node. The
 * process must have no other threads. If the machine does not permit this, sets *reason and returns
 * false. A failure does not return the thread to its original namespace.
 */
bool cluster_network_create(struct cluster_network *network, size_t count, const char **reason);

/* Releases all namespaces and their links. */
void cluster_network_destroy(struct cluster_network *network);

/* Writes the IP address at which peers reach the node at position. */
void cluster_network_peer_address(size_t position, char dst[CLUSTER_ADDRESS_BYTES]);

/* Writes the IP address at which clients reach the node at position. */
void cluster_network_client_address(size_t position, char dst[CLUSTER_ADDRESS_BYTES]);

/* Moves the calling thread into a node's namespace, so that processes it starts run there. */
void cluster_network_enter(const struct cluster_network *network, size_t position);

/* Moves the calling thread back into the test's namespace. */
void cluster_network_leave(const struct cluster_network *network);

/*
 * Detaches a node from the bridge that connects it to its peers, or reattaches the node. While the
 * node is detached, its peer packets are dropped silently.
 */
void cluster_network_cut(const struct cluster_network *network, size_t position, bool cut);

/*
 * Drops, or stops dropping, the packets that node `from` sends to node `to`. The opposite direction
 * is unaffected.
 */
void cluster_network_cut_one_way(const struct cluster_network *network, size_t from, size_t to,
                                 bool cut);

/*
 * Marks a node as isolated, or clears that mark. Two isolated nodes cannot reach each other, but
 * both can reach all other nodes.
 */
void cluster_network_isolate(const struct cluster_network *network, size_t position, bool isolated);

#endif
