/*
 * Workloads for the RocksDB engine.
 */
#ifndef METASTORE_TESTS_FAULTS_ENGINE_WORK_H
#define METASTORE_TESTS_FAULTS_ENGINE_WORK_H

#include "tests/faults/workload.h"

#if MS_ROCKSDB
extern const struct workload rocks_engine_work;
extern const struct workload rocks_checkpoint_work;
#endif

#endif
