/*
 * A return to volume snapshots. It loses acknowledged writes, so it uses a cluster of its own.
 */
#ifndef METASTORE_TESTS_SIMULATOR_SCENARIO_VOLUMES_H
#define METASTORE_TESTS_SIMULATOR_SCENARIO_VOLUMES_H

#include "tests/simulator/scenario/step.h"

/*
 * Puts two of three members back to older copies of their volumes, and lets them elect a leader.
 * Checks that the third, which is then ahead of that leader, does not disturb them, and says so.
 */
bool volumes_roll_back_majority(struct step *step);

#endif
