/*
 * Test helpers that query the leader and the stored keys of a cluster's nodes.
 */
#ifndef METASTORE_TESTS_SUPPORT_CLUSTER_STATE_H
#define METASTORE_TESTS_SUPPORT_CLUSTER_STATE_H

#include <stddef.h>

#include "tests/support/cluster.h"

/*
 * Asks the running node `at` for its leader. Returns the leader's index in the array of nodes, or
 * CLUSTER_NODES_MAX if the node has no leader.
 */
size_t cluster_state_leader(const struct cluster *cluster, size_t at);

/*
 * Waits until all running nodes report the same leader, and returns the leader's index in the array
 * of nodes.
 */
size_t cluster_state_wait_leader(const struct cluster *cluster);

/* Waits until a node no longer reports itself as the leader. Fails the test on timeout. */
void cluster_state_wait_follower(const struct cluster *cluster, size_t at, unsigned timeout_ms);

/*
 * Waits until a node reports a leader other than old_leader, and returns the new leader's index in
 * the array of nodes. Fails the test on timeout.
 */
size_t cluster_state_wait_other_leader(const struct cluster *cluster, size_t at, size_t old_leader,
                                       unsigned timeout_ms);

/*
 * Returns the keys under `prefix` in a node's local store, with their values and revisions, as one
 * string. The caller frees the string.
 */
char *cluster_state_read(const struct cluster *cluster, size_t at, const char *prefix);

/*
 * Waits until all running nodes have the same keys under prefix, and returns them like
 * cluster_state_read(). The caller frees the result.
 */
char *cluster_state_wait_equal(const struct cluster *cluster, const char *prefix);

#endif
