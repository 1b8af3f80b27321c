/*
 * A rolling upgrade and a rollback, which the cluster test runs instead of random faults.
 */
#ifndef METASTORE_TESTS_CRASH_CLUSTER_UPGRADE_H
#define METASTORE_TESTS_CRASH_CLUSTER_UPGRADE_H

#include "tests/crash/cluster_client.h"
#include "tests/support/cluster.h"

/*
 * Runs three rolling restarts. The first upgrades the members to the current build with
 * --max-cluster-version 1. The second rolls them back to old_binary. The third upgrades them
 * without the version limit. The cluster version is checked after each step.
 *
 * The clients must be running. All initial members must be running old_binary, which supports only
 * cluster version 1.
 */
void cluster_upgrade_run(struct cluster *cluster, struct cluster_clients *clients,
                         const char *old_binary);

#endif
