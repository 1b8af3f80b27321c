/*
 * The liveness oracle of the cluster test: once the faults stop, each member of a connected
 * majority must serve writes, linearizable reads, watches and lease renewals.
 */
#ifndef METASTORE_TESTS_CRASH_CLUSTER_LIVENESS_H
#define METASTORE_TESTS_CRASH_CLUSTER_LIVENESS_H

#include <stdint.h>

#include "tests/support/cluster.h"

enum {
    LIVENESS_FAILURE_BYTES = 320,
    LIVENESS_SITUATION_BYTES = 512
};

/* The results of all checks. Zero-initialize this struct. */
struct liveness {
    uint64_t checks;
    uint64_t worst_ms;
    char worst_situation[LIVENESS_SITUATION_BYTES];
};

/* Sends every kind of request to a node once. If one fails, describes it and returns false. */
bool liveness_probe(const struct cluster_node *node, char failure[static LIVENESS_FAILURE_BYTES]);

/*
 * Waits until each node whose position is set in must_serve has served every kind of request. Fails
 * the test after ten election timeouts if node_is_timed(), and otherwise after TEST_TIMEOUT_MS.
 * `situation` describes the faults, for the report.
 */
void liveness_check(struct liveness *liveness, struct cluster *cluster,
                    const bool must_serve[static CLUSTER_NODES_MAX], const char *situation);

/* Prints the number of checks and the worst time. */
void liveness_print(const struct liveness *liveness);

#endif
