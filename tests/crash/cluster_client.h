/*
 * A client of the cluster test, running in its own thread.
 *
 * The client sends one request at a time. The client switches to another node after a failed
 * request, and occasionally at random. Clients share a small set of keys so that their operations
 * conflict. The set of keys is replaced periodically to keep each key's history short.
 */
#ifndef METASTORE_TESTS_CRASH_CLUSTER_CLIENT_H
#define METASTORE_TESTS_CRASH_CLUSTER_CLIENT_H

#include <pthread.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>

#include "tests/crash/history.h"
#include "tests/support/cluster.h"

enum {
    CLUSTER_CLIENT_KEYS = 12, /* Number of keys in use at a time. */
    /* The client's timeout, which is longer than the server's request timeout. */
    CLUSTER_CLIENT_DEADLINE_MS = 4000
};

/* State shared between all clients and the test driver. */
struct cluster_clients {
    const struct cluster *cluster;
    unsigned pause_max_us;   /* Each client pauses for up to this long between its requests. */
    unsigned clock_gain_ppm; /* The clock of a node may run this much faster than the clients'. */
    _Atomic bool stopping;
    /*
     * Number of the set of keys that the clients currently use. The test increments it to switch to
     * new keys.
     */
    _Atomic uint64_t generation;
    /* True for each node that clients are allowed to send requests to. */
    _Atomic bool is_serving[CLUSTER_NODES_MAX];
    /* Number of writes whose outcome is known, summed over all clients. */
    _Atomic uint64_t completed_writes;
    _Atomic uint64_t failed_requests;
};

struct cluster_client {
    pthread_t thread;
    struct cluster_clients *shared;
    unsigned number;
    uint64_t random;
    struct history history;
};

/*
 * Formats the URL path of the key with the number `key`. When the clients switch to a new set of
 * keys, the new keys get numbers that were never used before.
 */
void cluster_client_path(uint64_t key, char *dst, size_t dst_bytes);

/* Sleeps for min_us, plus a random time of up to shared->pause_max_us. */
void cluster_client_pause(const struct cluster_clients *shared, uint64_t *random, unsigned min_us);

/*
 * Starts the client's thread. The `number` argument identifies the client in the history of
 * operations.
 */
void cluster_client_start(struct cluster_client *client, struct cluster_clients *shared,
                          unsigned number, uint64_t seed);
/*
 * Waits for the client's thread to exit. Set shared->stopping first. The client's history remains
 * valid.
 */
void cluster_client_join(struct cluster_client *client);

#endif
