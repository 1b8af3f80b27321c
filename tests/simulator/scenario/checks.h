/*
 * Checks that the members clean up and converge.
 */
#ifndef METASTORE_TESTS_SIMULATOR_SCENARIO_CHECKS_H
#define METASTORE_TESTS_SIMULATOR_SCENARIO_CHECKS_H

/* Abandons a new lease, and checks that the hosts in the set let it expire. */
void checks_lease_expires(unsigned hosts);

/*
 * Checks that the clients' leases expire, that the voters reach the same state, and that they free
 * their old history and files. All faults and clients must have stopped.
 */
void checks_at_rest(void);

#endif
