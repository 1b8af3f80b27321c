/*
 * Runs a cluster whose nodes are in zones that link_emulator.c connects.
 *
 * The test reaches every node without delay, as a client in that node's zone would. All functions
 * fail the test on error.
 */
#ifndef METASTORE_TESTS_ZONES_DEPLOYMENT_H
#define METASTORE_TESTS_ZONES_DEPLOYMENT_H

#include <stdio.h>

#include "tests/support/cluster.h"

/* Zones are named "a", "b" and so on. Leadership is preferred in that order. */
enum {
    ZONES_MAX = 4
};

struct zone_link {
    unsigned rtt_ms;
    unsigned kbit; /* Bandwidth in each direction. */
};

struct layout {
    const char *title;
    const char *voters;   /* The zone of each voter, one letter per node. */
    const char *replicas; /* The same for the learners. */
    bool has_priorities;
    /* The links between zones. Only links[i][j] with i < j is used. */
    struct zone_link links[ZONES_MAX][ZONES_MAX];
    const char *const *arguments; /* For every node; NULL-terminated, or NULL. */
};

struct deployment {
    const struct layout *layout;
    struct cluster cluster;
    char zones[CLUSTER_NODES_MAX][2]; /* The zone name of each node. */
    const char *arguments[CLUSTER_NODES_MAX][5];
    bool is_cut[ZONES_MAX][ZONES_MAX];
    pid_t emulator;
    FILE *commands;
    FILE *responses;
};

/*
 * Creates the network, starts all nodes, and waits for a leader, which is in zone "a" if the layout
 * has priorities. Prints SKIP and exits with status 77 if the machine does not allow the network.
 * The process must have no other threads.
 */
void deployment_start(struct deployment *deployment, const struct layout *layout);

/* Kills the nodes and removes the network. Prints the nodes' logs unless `passed` is true. */
void deployment_stop(struct deployment *deployment, bool passed);

/* Changes the link between two zones. */
void deployment_set_link(struct deployment *deployment, char a, char b, struct zone_link link);

/* Cuts or restores the links between `zone` and each zone in `others`. */
void deployment_cut(struct deployment *deployment, char zone, const char *others, bool cut);

/* Returns the round-trip time from a voter to the nearest quorum that it can reach. */
unsigned deployment_quorum_rtt_ms(const struct deployment *deployment, size_t position);

/* Returns the highest term of any node. */
uint64_t deployment_term(const struct deployment *deployment);

/* Returns the position of a node in `zone` that is the leader, or CLUSTER_NODES_MAX. */
size_t deployment_leader_in(const struct deployment *deployment, char zone);

/* Sends a GET request to a node, and returns the HTTP status, or 0 if there is no response. */
int deployment_get(const struct deployment *deployment, size_t position, const char *path);

/* Discards the nodes' notifications and sleeps briefly. Call it between two polls. */
void deployment_pause(const struct deployment *deployment);

#endif
