/*
 * Adds members to a running cluster and removes them, through the REST API.
 */
#ifndef METASTORE_TESTS_CRASH_CLUSTER_MEMBERS_H
#define METASTORE_TESTS_CRASH_CLUSTER_MEMBERS_H

#include <stddef.h>

#include "tests/crash/cluster_client.h"
#include "tests/crash/connection.h"
#include "tests/support/cluster.h"

/*
 * Adds the node with array index `position` as a member. Tries each serving node in turn until a
 * node reports that the member was added or already exists. Fails the test on timeout.
 */
void cluster_members_add(const struct cluster_clients *clients, size_t position);

/*
 * Removes the node with array index `position` from the cluster. Retries in the same way as
 * cluster_members_add().
 */
void cluster_members_remove(const struct cluster_clients *clients, size_t position);

/*
 * Sends node `at` one request to add or remove a member, and returns true on success. A false
 * result means that the request was rejected or has an unknown outcome. The caller must then repeat
 * the change with cluster_members_add() or cluster_members_remove().
 */
bool cluster_members_try(const struct cluster_clients *clients, size_t at, size_t position,
                         bool add);

/*
 * Like cluster_members_try(), but does not wait for the response, so the outcome is unknown. The
 * caller must call connection_fini() on *connection.
 */
void cluster_members_begin(const struct cluster_clients *clients, size_t at, size_t position,
                           bool add, struct connection *connection);

#endif
