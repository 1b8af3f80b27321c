/*
 * A thread that writes large values, and later reads each acknowledged value back and deletes it.
 */
#ifndef METASTORE_TESTS_ZONES_LARGE_VALUES_H
#define METASTORE_TESTS_ZONES_LARGE_VALUES_H

#include <pthread.h>
#include <stdatomic.h>

#include "tests/support/cluster.h"
#include "tests/support/http.h"

enum {
    LARGE_VALUES_KEPT = 8
};

struct large_values {
    /* The caller sets these fields, and zeroes the others. */
    const struct cluster *cluster;
    uint64_t seed;
    size_t max_bytes;
    /* After each write, the thread pauses for this many times as long as the write took. */
    unsigned pause_factor;

    pthread_t thread;
    _Atomic bool stopping;
    struct http_client *clients[CLUSTER_NODES_MAX]; /* One for each voter. */
    uint8_t *buffer;
    uint64_t random;
    uint64_t kept[LARGE_VALUES_KEPT]; /* Numbers of the values that are not verified yet, or 0. */
    uint64_t acknowledged;
    uint64_t acknowledged_bytes;
    uint64_t failed;
};

/* Starts writing through random voters. */
void large_values_start(struct large_values *values);

/*
 * Stops the thread, verifies the remaining values and prints a summary. Fails the test if a value
 * is lost or none was acknowledged.
 */
void large_values_finish(struct large_values *values);

#endif
