/*
 * A fault injection workload that exercises storaged as a whole.
 */
#ifndef METASTORE_TESTS_FAULTS_NODE_WORK_H
#define METASTORE_TESTS_FAULTS_NODE_WORK_H

#include "tests/faults/workload.h"

extern const struct workload node_work;
extern const struct workload rocks_in_place_work;

#endif
