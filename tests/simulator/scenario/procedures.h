/*
 * The procedures of the operator's guides, run with metastorectl. The operator repeats a command
 * that a fault may have interrupted. The plan limits the time that this takes once all faults end.
 */
#ifndef METASTORE_TESTS_SIMULATOR_SCENARIO_PROCEDURES_H
#define METASTORE_TESTS_SIMULATOR_SCENARIO_PROCEDURES_H

#include "tests/simulator/scenario/step.h"

/* Enables authentication. The user "tester" may access the keys below "~", and "guest" none. */
void procedure_enable_auth(void);

/* Waits until the host's member is a voter. */
void procedure_await_promotion(int host);

/* Tries once to transfer the leadership. */
bool procedure_transfer(struct step *step);

/* Transfers the leadership every second, and checks that an abandoned lease still expires. */
bool procedure_keep_transferring(struct step *step);

/* Changes a member's leader priority in its configuration file, and reloads that. */
bool procedure_set_priority(struct step *step);

/* Runs commands that must disturb nothing, such as `status` and `snapshot`. */
bool procedure_inspect(struct step *step);

/* Takes a permission from a user who is logged in, and checks that reads and watches end. */
bool procedure_revoke(struct step *step);

/* Restarts the members that run the old release with the new one, one at a time. */
bool procedure_upgrade(struct step *step);

#endif
