/*
 * A rolling upgrade and a rollback, which the cluster test runs instead of random faults.
 */
#ifndef METASTORE_TESTS_CRASH_CLUSTER_UPGRADE_H
#define METASTORE_TESTS_CRASH_CLUSTER_UPGRADE_H

#include "tests/crash/cluster_client.h"
#include "tests/support/cluster.h"

/*
 * Upgrades the members one at a time with the cluster version held back, rolls them back, and
 * upgrades them for good. Checks the cluster version after each step. All initial members must be
 * running old_binary, which supports only cluster version 1, and the clients must be running.
 */
void cluster_upgrade_run(struct cluster *cluster, struct cluster_clients *clients,
                         const char *old_binary);

#endif
