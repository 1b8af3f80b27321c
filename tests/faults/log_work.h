/*
 * Workloads for the Raft log stores.
 */
#ifndef METASTORE_TESTS_FAULTS_LOG_WORK_H
#define METASTORE_TESTS_FAULTS_LOG_WORK_H

#include "tests/faults/workload.h"

extern const struct workload wal_direct_work;
extern const struct workload wal_synced_work; /* The WAL on a file system without O_DIRECT. */
#if MS_ROCKSDB
extern const struct workload rocks_log_work;
#endif

#endif
