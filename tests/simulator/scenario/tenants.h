/*
 * Two tenants, if the run has authentication. "greedy" keeps hitting its quotas and tries the keys
 * and leases of the others. "modest" stays below its quotas, and must never be rejected.
 */
#ifndef METASTORE_TESTS_SIMULATOR_SCENARIO_TENANTS_H
#define METASTORE_TESTS_SIMULATOR_SCENARIO_TENANTS_H

#include "tests/simulator/scenario/step.h"

/* Starts the clients. Each creates its tenant as soon as the cluster version allows it. */
void tenants_start(uint64_t random);

/* Waits for the clients to stop, and recounts the tenants on every voter. */
void tenants_finish(void);

/* Checks that a host's counters equal a recount, and are within the quotas. */
void tenants_recount(int host);

/* Returns how often the leaders have written the compaction revision for the tenants. */
uint64_t tenants_count_announcements(void);

/* Ends the greedy tenant and leaves its keys. Its client then creates it again. */
bool tenants_remove(struct step *step);

/* Copies the greedy tenant to a separate node with `tenant export` and `tenant import`. */
bool tenants_move(struct step *step);

/* On a separate node, one tenant overwrites more than the history can hold. */
bool tenants_churn(struct step *step);

#endif
