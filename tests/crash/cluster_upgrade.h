/*
 * A rolling upgrade and a rollback, which the cluster test runs instead of random faults.
 */
#ifndef METASTORE_TESTS_CRASH_CLUSTER_UPGRADE_H
#define METASTORE_TESTS_CRASH_CLUSTER_UPGRADE_H

#include "tests/crash/cluster_client.h"
#include "tests/support/cluster.h"

/*
 * Runs three rolling restarts. The first upgrades the members to the current build, but holds the
 * cluster version back. The second rolls them back to old_binary. The third upgrades them without
 * the version limit. The cluster version and a set of large values are checked after each step.
 *
 * Afterwards, the zones and leader priorities must be in effect, the state hashes must be equal,
 * and old_binary must reject every data directory.
 *
 * The clients must be running. All initial members must be running old_binary, whose highest
 * cluster version must be lower than that of the current build.
 */
void cluster_upgrade_run(struct cluster *cluster, struct cluster_clients *clients,
                         const char *old_binary);

#endif
