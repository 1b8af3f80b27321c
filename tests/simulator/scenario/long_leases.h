/*
 * Leases that last about as long as the run, and so live through elections, restarts and
 * checkpoints. An early expiry would come too late to be seen, so the check is on the remaining
 * time: no member may report less than is left of the last acknowledged grant or renewal.
 *
 * The functions run in the loop of async.h.
 */
#ifndef METASTORE_TESTS_SIMULATOR_SCENARIO_LONG_LEASES_H
#define METASTORE_TESTS_SIMULATOR_SCENARIO_LONG_LEASES_H

#include <stdint.h>

enum {
    LONG_LEASES = 24
};

/* Grants the leases that are missing. */
void long_leases_grant(void);

/* Returns the ID of one of a few leases, or 0 if that one is missing. */
int64_t long_leases_any(uint64_t *random);

/* Renews the lease with a number below LONG_LEASES. */
void long_leases_renew(unsigned number);

/* Renews or revokes a lease, and then asks another member about it. */
void long_leases_act(uint64_t *random);

/* Checks the remaining time and the keys of all leases. */
void long_leases_check(void);

/* Prints what was checked. The leases are left to expire. */
void long_leases_finish(void);

#endif
