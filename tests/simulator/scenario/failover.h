/*
 * Fails the leader of a healthy cluster in each way, and checks what that costs its clients. Unlike
 * the random steps, one fault at a time allows tight limits.
 */
#ifndef METASTORE_TESTS_SIMULATOR_SCENARIO_FAILOVER_H
#define METASTORE_TESTS_SIMULATOR_SCENARIO_FAILOVER_H

/* Starts three nodes, and causes each failure `rounds` times. */
void failover_run(unsigned rounds, bool uses_leader_lease);

#endif
