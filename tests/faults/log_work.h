/*
 * Workloads for the Raft log stores.
 */
#ifndef METASTORE_TESTS_FAULTS_LOG_WORK_H
#define METASTORE_TESTS_FAULTS_LOG_WORK_H

#include "tests/faults/workload.h"

extern const struct workload wal_direct_work;
/* Workload for the WAL on a file system without O_DIRECT. */
extern const struct workload wal_synced_work;
#if MS_ROCKSDB
extern const struct workload rocks_log_work;
#endif

#endif
