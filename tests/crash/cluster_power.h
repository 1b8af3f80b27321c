/*
 * Turns the files of a killed node into what a power failure leaves behind.
 */
#ifndef METASTORE_TESTS_CRASH_CLUSTER_POWER_H
#define METASTORE_TESTS_CRASH_CLUSTER_POWER_H

#include <stdbool.h>
#include <stdint.h>

#include "tests/support/node.h"

/*
 * Makes the log mark belong to an earlier boot. Depending on `seed`, also drops the unsynced
 * updates of the mark and of the commit hint, and ends the Raft log with a torn write. Keeps
 * everything that was synced. Returns true if it left a torn write.
 */
bool power_fail_disk(const struct node *node, uint64_t seed);

#endif
