/*
 * Checks the rule for early history compaction, on a separate node with a small quota.
 */
#ifndef METASTORE_TESTS_SIMULATOR_SCENARIO_RETENTION_H
#define METASTORE_TESTS_SIMULATOR_SCENARIO_RETENTION_H

#include "tests/simulator/scenario/step.h"

/* Deletes a large part of the node's data, crashes it, and then overwrites more than its quota. */
bool retention_exceed_quota(struct step *step);

#endif
