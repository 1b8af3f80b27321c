/*
 * Decides when the cluster test injects faults, changes members and checks liveness.
 */
#ifndef METASTORE_TESTS_CRASH_CLUSTER_SCHEDULE_H
#define METASTORE_TESTS_CRASH_CLUSTER_SCHEDULE_H

#include <stdint.h>

#include "tests/crash/cluster_faults.h"

/*
 * Injects faults and checks liveness for duration_ms. Also adds and removes members and transfers
 * leadership, even while faults are active. Cuts the power to all nodes at least once.
 */
void schedule_run(struct faults *faults, uint64_t duration_ms);

#endif
