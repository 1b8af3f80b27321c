/*
 * Tries what a node must not serve, on every member and clone, and most often just after a start. A
 * client without permission gets nothing, and a new watch begins after all that preceded the start.
 */
#ifndef METASTORE_TESTS_SIMULATOR_SCENARIO_GATE_H
#define METASTORE_TESTS_SIMULATOR_SCENARIO_GATE_H

/* Starts the clients. If authentication is configured, every member must have enabled it. */
void gate_start(void);

/* Checks that every voter has denied a request. The clients are stopping. */
void gate_finish(void);

#endif
