/*
 * Workload for the memory engine's state directory.
 */
#ifndef METASTORE_TESTS_FAULTS_MEMORY_WORK_H
#define METASTORE_TESTS_FAULTS_MEMORY_WORK_H

#include "tests/faults/workload.h"

extern const struct workload memory_work;

#endif
