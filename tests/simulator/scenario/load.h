/*
 * Bursts of requests that the steady clients would make too slow to simulate. Their keys have no
 * leading slash, which keeps them from the watches.
 */
#ifndef METASTORE_TESTS_SIMULATOR_SCENARIO_LOAD_H
#define METASTORE_TESTS_SIMULATOR_SCENARIO_LOAD_H

#include "tests/simulator/scenario/step.h"

/* Writes enough to fill a segment of the log, and checks what it reads back. */
bool load_large_values(struct step *step);

/* Writes hundreds of keys, deletes them as a range or with their lease, and checks the counts. */
bool load_many_keys(struct step *step);

#endif
