/*
 * Searches for a linearization of one key's operations. linearizability.h defines the model.
 */
#ifndef METASTORE_TESTS_SIM_LINEARIZABILITY_SEARCH_H
#define METASTORE_TESTS_SIM_LINEARIZABILITY_SEARCH_H

#include <stddef.h>
#include <stdint.h>

#include "tests/sim/linearizability.h"

/*
 * Searches for a valid order of `count` operations on one key, and stores the outcome in *result.
 * The operations themselves must be valid, and both limits in *limits must be nonzero. Adds the
 * number of operations tried to *steps. Returns MS_OK or MS_ENOMEM.
 */
int lin_search(const struct lin_operation *operations, size_t count,
               const struct lin_limits *limits, enum lin_result *result, uint64_t *steps);

#endif
