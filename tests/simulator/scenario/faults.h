/*
 * The table of all kinds of faults and procedures.
 */
#ifndef METASTORE_TESTS_SIMULATOR_SCENARIO_FAULTS_H
#define METASTORE_TESTS_SIMULATOR_SCENARIO_FAULTS_H

#include "tests/simulator/scenario/step.h"

/* The last entry has no name. */
extern const struct step_kind fault_kinds[];

#endif
