/*
 * Lease holders for the cluster test. Each renews one lease at a time through random members, and
 * sometimes abandons it. The test fails if a lease is gone although its TTL has not passed since
 * its last acknowledged renewal was sent.
 */
#ifndef METASTORE_TESTS_CRASH_CLUSTER_LEASES_H
#define METASTORE_TESTS_CRASH_CLUSTER_LEASES_H

#include "common/base/clock.h"
#include "tests/crash/cluster_client.h"

enum {
    LEASE_HOLDERS = 4
};

struct lease_holder {
    pthread_t thread;
    struct cluster_clients *shared;
    uint64_t random;
    uint64_t lease;             /* 0 while the holder has none */
    struct ms_instant promised; /* the lease must exist until this time */
    uint64_t renewals;
    uint64_t expirations;
};

/* Starts the threads of the holders. They run until shared->stopping is set. */
void lease_holders_start(struct lease_holder holders[static LEASE_HOLDERS],
                         struct cluster_clients *shared, uint64_t seed);

/* Waits for the threads to exit, and prints what they did. */
void lease_holders_join(struct lease_holder holders[static LEASE_HOLDERS]);

#endif
