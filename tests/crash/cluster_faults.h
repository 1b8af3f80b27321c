/*
 * Random fault injection for the cluster test.
 *
 * Faults occur at random times, and some disable a node for a while. A majority of the members
 * always stays available, so requests can still succeed. A node with a killed worker counts as
 * available, because its supervisor restarts the worker.
 */
#ifndef METASTORE_TESTS_CRASH_CLUSTER_FAULTS_H
#define METASTORE_TESTS_CRASH_CLUSTER_FAULTS_H

#include <stddef.h>
#include <stdint.h>

#include "common/base/clock.h"
#include "tests/crash/cluster_client.h"
#include "tests/crash/cluster_liveness.h"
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

/* A membership change whose outcome is unknown. Its node counts as a member meanwhile. */
enum pending_change {
    PENDING_NONE,
    PENDING_ADDITION,
    PENDING_REMOVAL,
};

struct node_state {
    bool member;
    enum pending_change pending;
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
    uint64_t changes_interrupted;
    uint64_t transfers; /* Number of leadership transfers requested. */
    /* Admin socket connection that carried the last leadership transfer request, or -1. */
    int transfer_fd;
    struct liveness liveness;
};

/* Initializes fault injection. All initial members must be running. */
void faults_init(struct faults *faults, struct cluster *cluster, struct cluster_clients *clients,
                 uint64_t seed);

/* Returns a random time from `low` to `high` milliseconds from now. */
struct ms_instant faults_in_some_ms(struct faults *faults, uint64_t low, uint64_t high);

/* Returns the number of members, with or without a fault. */
size_t faults_count_members(const struct faults *faults);

/* Returns a random member without a fault, or node_count if there is none. */
size_t faults_pick_healthy(struct faults *faults);

/* Injects a random fault, unless it would cost the quorum. */
void faults_inject(struct faults *faults);

/* Ends the fault of a node, if it has one. */
void faults_end(struct faults *faults, size_t position);

/*
 * Disables a random largest minority, ends all other faults, and fails the test unless the other
 * members then serve. In a blackout, all members lose power, and the minority stays dead. The
 * minority's faults are still active on return.
 */
void faults_check_liveness(struct faults *faults, bool is_blackout);

/*
 * Ends all active faults. On return all members are running, but they may not be serving requests
 * yet.
 */
void faults_heal(struct faults *faults);

/* Prints how many faults of each kind were injected, and the results of the liveness checks. */
void faults_print(const struct faults *faults);

#endif
