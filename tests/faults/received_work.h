/*
 * Workload for snapshots received from another node.
 */
#ifndef METASTORE_TESTS_FAULTS_RECEIVED_WORK_H
#define METASTORE_TESTS_FAULTS_RECEIVED_WORK_H

#include "tests/faults/workload.h"

extern const struct workload received_work;
extern const struct workload large_snapshot_work;

#endif
