/*
 * Runs all clients. Those for single keys, watches and leases come from the cluster test, and use
 * REST and etcd's JSON API.
 */
#ifndef METASTORE_TESTS_SIMULATOR_SCENARIO_WORKLOAD_H
#define METASTORE_TESTS_SIMULATOR_SCENARIO_WORKLOAD_H

#include <stdint.h>

/* Waits for the new cluster, enables authentication if it is configured, and starts the clients. */
void workload_start(uint64_t random);

/* Checks that each host in the set serves every kind of request within CONFIG_RECOVERY_MS. */
void workload_check_liveness(unsigned hosts);

/* Stops the clients, and checks what they have seen. All members must be serving. */
void workload_finish(void);

#endif
