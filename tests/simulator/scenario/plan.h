/*
 * The numbered steps of a run, and their execution in rounds.
 *
 * In each round, overlapping steps begin at random times. Then the faults end on a majority, which
 * must serve while the others stay broken. Finally, the remaining faults end.
 */
#ifndef METASTORE_TESTS_SIMULATOR_SCENARIO_PLAN_H
#define METASTORE_TESTS_SIMULATOR_SCENARIO_PLAN_H

#include <stdint.h>

enum {
    PLAN_ROUNDS_MAX = 50
};

struct plan_options {
    unsigned rounds;
    const char *kinds;   /* Comma-separated kinds to draw from, or NULL for a random subset. */
    const char *dropped; /* Comma-separated numbers and kinds of the steps to leave out. */
};

/* Draws all steps, and prints those that are not dropped. */
void plan_draw(const struct plan_options *options, uint64_t random);

/* Runs all rounds, and waits for the last procedure to finish. */
void plan_run(void);

#endif
