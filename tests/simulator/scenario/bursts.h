/*
 * Bursts of requests, during which the members' threads and links are held back for milliseconds.
 *
 * The steady clients pause for up to seconds, so their requests rarely overlap. A burst has writes
 * and reads (keys.h), watches (streams.h) and leases (long_leases.h) in progress on all members at
 * once. Bursts begin at random, with some faults, and when a new leader checkpoints its leases.
 */
#ifndef METASTORE_TESTS_SIMULATOR_SCENARIO_BURSTS_H
#define METASTORE_TESTS_SIMULATOR_SCENARIO_BURSTS_H

#include <stdint.h>

/* Waits for a first burst, which must be served in full, and starts the client. */
void bursts_start(uint64_t random);

/* Begins a burst that is aimed at the host, and waits until some of its requests are on the way. */
void bursts_await_middle(int host, uint64_t *random);

/* Waits for a last burst, whose watches must all catch up, and stops the client. */
void bursts_finish(void);

#endif
