/*
 * A client that balances as etcd's does. It sends its writes in turn to every member that has
 * completed the HTTP/2 handshake, and resends one only if gRPC or etcd's client would.
 */
#ifndef METASTORE_TESTS_SIMULATOR_SCENARIO_BALANCER_H
#define METASTORE_TESTS_SIMULATOR_SCENARIO_BALANCER_H

#include <stdint.h>

/* Starts the client. It fails the run if a member that cannot serve attracts and fails a write. */
void balancer_start(uint64_t random);

/* Waits until the client has stopped. */
void balancer_finish(void);

#endif
