/*
 * Two clients of etcd's API with short deadlines. One resends a write whenever etcd's Go client
 * would, and checks that it was applied only once. The other renews a lease on time, whether or not
 * it gets responses, and must keep that lease unless a fault explains its loss.
 */
#ifndef METASTORE_TESTS_SIMULATOR_SCENARIO_DEADLINES_H
#define METASTORE_TESTS_SIMULATOR_SCENARIO_DEADLINES_H

#include <stdint.h>

/* Starts the clients. */
void deadlines_start(uint64_t random);

/* Waits for them to stop. The lease is left to expire. */
void deadlines_finish(void);

#endif
