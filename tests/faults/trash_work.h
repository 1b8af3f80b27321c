/*
 * A fault injection workload that deletes a large file in steps.
 */
#ifndef METASTORE_TESTS_FAULTS_TRASH_WORK_H
#define METASTORE_TESTS_FAULTS_TRASH_WORK_H

#include "tests/faults/workload.h"

extern const struct workload trash_work;

#endif
