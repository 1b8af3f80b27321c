/*
 * Random fault injection for the cluster test.
 *
 * Faults occur at random times, and some disable a node for a while. A majority of the members
 * always stays available, so requests can still succeed. A node with a killed worker counts as
 * available, because its supervisor restarts the worker.
 */
#ifndef METASTORE_TESTS_CRASH_CLUSTER_FAULTS_H
#define METASTORE_TESTS_CRASH_CLUSTER_FAULTS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/clock.h"
#include "tests/crash/cluster_client.h"
#include "tests/support/cluster.h"

enum fault_kind {
    FAULT_NONE,
    /*
     * The first three faults each kill a single worker. The supervisor restarts that worker, so the
     * test does not need to undo these faults.
     */
    FAULT_KILL_RAFTD,
    FAULT_KILL_STORAGED,
    FAULT_KILL_APID,
    /* Each fault from here to the end of the enum lasts until the test undoes it. */
    FAULT_KILL_NODE,
    FAULT_CUT_POWER,
    FAULT_STOP_NODE,
    FAULT_STOP_RAFTD,
    FAULT_STOP_STORAGED,
    FAULT_STOP_APID,
    FAULT_CUT_LINK,
    FAULT_PARTITION_PAIR,
    FAULT_DROP_INBOUND,
    FAULT_DROP_OUTBOUND,
    FAULT_KINDS,
};

struct node_state {
    bool member;
    bool leaving;           /* True if the node has been removed from the cluster. */
    enum fault_kind fault;  /* The node's current fault, or FAULT_NONE. */
    struct ms_instant ends; /* Time at which the current fault ends. */
};

struct faults {
    struct cluster *cluster;
    struct cluster_clients *clients;
    uint64_t random;
    struct node_state nodes[CLUSTER_NODES_MAX];
    uint64_t counts[FAULT_KINDS];
    uint64_t blackouts; /* Number of times that the power was cut to all nodes at once. */
    uint64_t added;
    uint64_t removed;
    /* Number of membership changes that succeeded while faults were still active. */
    uint64_t changed_during_faults;
    uint64_t transfers; /* Number of leadership transfers requested. */
    /* Admin socket connection that carried the last leadership transfer request, or -1. */
    int transfer_fd;
};

/* Initializes fault injection. All initial members must be running. */
void faults_init(struct faults *faults, struct cluster *cluster, struct cluster_clients *clients,
                 uint64_t seed);

/*
 * Injects faults for duration_ms. Also adds and removes members and transfers leadership, even
 * while faults are active. Cuts the power to all nodes once.
 */
void faults_run(struct faults *faults, uint64_t duration_ms);

/*
 * Ends all active faults. On return all members are running, but they may not be serving requests
 * yet.
 */
void faults_heal(struct faults *faults);

/* Prints how many faults of each kind were injected. */
void faults_print(const struct faults *faults);

/* Closes the connection of the last leadership transfer request. */
void faults_fini(struct faults *faults);

#endif
