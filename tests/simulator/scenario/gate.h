/*
 * Clients without permission. They try every member and clone at all times, and most often just
 * after it has started. No read or write of theirs may succeed.
 */
#ifndef METASTORE_TESTS_SIMULATOR_SCENARIO_INTRUDER_H
#define METASTORE_TESTS_SIMULATOR_SCENARIO_INTRUDER_H

/* Starts the intruders. Every member must have enabled authentication. */
void intruder_start(void);

/* Checks that every voter has denied a request, and stops the intruders. */
void intruder_stop(void);

#endif
