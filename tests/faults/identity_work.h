/*
 * Workload for the supervisor's identity file.
 */
#ifndef METASTORE_TESTS_FAULTS_IDENTITY_WORK_H
#define METASTORE_TESTS_FAULTS_IDENTITY_WORK_H

#include "tests/faults/workload.h"

extern const struct workload identity_work;

#endif
