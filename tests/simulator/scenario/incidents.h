/*
 * Incidents in which an operator's command meets a cluster that is not as it seems. Their checks
 * need a known state, so each first ends all faults, and holds back new ones.
 */
#ifndef METASTORE_TESTS_SIMULATOR_SCENARIO_INCIDENTS_H
#define METASTORE_TESTS_SIMULATOR_SCENARIO_INCIDENTS_H

#include "tests/simulator/scenario/step.h"

/*
 * Restores one member's data as a new cluster at its peer URL while all are down. The others come
 * back, and must accept no write, even after a power cut, until the operator undoes the restore.
 */
bool incident_replace_cluster(struct step *step);

/* Does the same while the others serve. The restored node must give up, and harm nobody. */
bool incident_repair_by_restore(struct step *step);

/* Asks for a removal that relies on a voter that has just come back, or has just frozen. */
bool incident_remove_hastily(struct step *step);

/* Removes a member while it is cut off for a moment. It must stop soon afterward. */
bool incident_remove_unnoticed(struct step *step);

/*
 * Moves a member, and leaves the others' lists as they are. The data at the old address must not
 * pass for the member, and a later update to a wrong URL must not cut the member off.
 */
bool incident_move(struct step *step);

#endif
