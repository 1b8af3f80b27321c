/*
 * The numbered steps of a run, and their execution in rounds.
 *
 * In each round, overlapping steps begin at random times. Then the faults end on a majority, which
 * must serve while the others stay broken. Finally, the remaining faults end.
 */
#ifndef METASTORE_TESTS_SIMULATOR_SCENARIO_PLAN_H
#define METASTORE_TESTS_SIMULATOR_SCENARIO_PLAN_H

#include "tests/simulator/scenario/config.h"
#include "tests/simulator/scenario/step.h"

enum {
    PLAN_ROUNDS_MAX = 50
};

struct plan_options {
    unsigned rounds;
    const char *kinds;   /* Comma-separated kinds to draw from, or NULL for a random subset. */
    const char *dropped; /* Comma-separated numbers and kinds of the steps to leave out. */
};

/* What the steps are doing now. A drain is no fault, because the cluster decides when it ends. */
struct plan_state {
    bool changes_members;
    bool is_steady;      /* All faults have STEP_STEADY. */
    unsigned broken;     /* The hosts with a fault, other than one cut link. */
    unsigned hidden;     /* The hosts that the clients cannot reach. */
    unsigned cut[HOSTS]; /* The peers to which each host's link is cut. */
};

/* Draws all steps, and prints those that are not dropped. */
void plan_draw(const struct plan_options *options, uint64_t random);

/* Returns true if the plan has a step of this kind. */
bool plan_has(const char *kind);

/* Returns what the steps are doing now. */
struct plan_state plan_state(void);

/*
 * A procedure calls this just before the cluster has to decide about a member. If the round has a
 * trial left, a few steady faults replace all others. This returns once the members must have
 * noticed them, and they last for a while longer. Returns false if there is no trial.
 */
bool plan_begin_trial(const struct step *procedure);

/* Runs all rounds, and waits for the last procedure to finish. */
void plan_run(void);

/* Ends all faults, and lets none begin until plan_end_calm(). Procedures continue. */
void plan_begin_calm(void);

/* Undoes plan_begin_calm(). */
void plan_end_calm(void);

#endif
