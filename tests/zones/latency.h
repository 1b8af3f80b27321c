/*
 * Measures the latency of small REST requests.
 */
#ifndef METASTORE_TESTS_ZONES_LATENCY_H
#define METASTORE_TESTS_ZONES_LATENCY_H

#include <stdatomic.h>

#include "tests/support/cluster.h"

/* The key that is written and read. */
#define LATENCY_PATH "/probe"

enum {
    LATENCY_SAMPLES_MAX = 65536
};

enum latency_request {
    LATENCY_WRITE,
    LATENCY_LINEARIZABLE_READ, /* The reads need the key of an earlier LATENCY_WRITE. */
    LATENCY_LOCAL_READ,
    LATENCY_REQUESTS
};

/* A zeroed struct has no samples. Samples beyond LATENCY_SAMPLES_MAX are discarded. */
struct latency {
    _Atomic size_t count;
    uint64_t samples_ns[LATENCY_SAMPLES_MAX];
};

/*
 * Lets four clients send requests to one node for duration_ms, and adds the samples to `latency`.
 * Fails the test if a request fails.
 */
void latency_measure(struct latency *latency, const struct cluster_node *node,
                     enum latency_request request, uint64_t duration_ms);

/* Returns a percentile of the samples, in milliseconds. There must be at least one sample. */
double latency_percentile_ms(struct latency *latency, unsigned percent);

/*
 * Prints the median and the 99th percentile of writes at a leader. Returns true if the median is at
 * most 1.2 times the round trip to the leader's nearest quorum.
 */
bool latency_check_writes(struct latency *latency, const char *label, unsigned quorum_rtt_ms);

#endif
