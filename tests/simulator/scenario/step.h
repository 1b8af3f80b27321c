/*
 * A step is one fault or one procedure of an operator. Each runs in a thread of its own.
 */
#ifndef METASTORE_TESTS_SIMULATOR_SCENARIO_STEP_H
#define METASTORE_TESTS_SIMULATOR_SCENARIO_STEP_H

#include <stdint.h>

enum {
    STEP_FOR_GOOD_MS = 1000000
};

struct step;

enum step_trait {
    /* It can last for good. The other members must serve meanwhile, if they are a majority. */
    STEP_LASTS = 1,
    STEP_SPREADS = 2,   /* It sometimes hits several members at once, or all of them. */
    STEP_PROCEDURE = 4, /* It runs until it is done, which can take several rounds. */
    STEP_EXCLUSIVE = 8, /* It waits for other such steps, because it relies on the membership. */
    STEP_AIMS = 16,     /* It sometimes waits until a member is busy. */
    STEP_ROAMS = 64,    /* It acts on any member, and so explains its symptoms on all. */
};

struct step_kind {
    const char *name;
    /* Returns false if the step does not apply to the cluster as it is, and did nothing. */
    bool (*run)(struct step *step);
    unsigned weight; /* From 1 to 4: in proportion to the share of the runs that enable it. */
    unsigned traits;
    unsigned symptoms; /* What it explains on its hosts. */
};

struct step {
    const struct step_kind *kind;
    unsigned number;
    unsigned round;
    uint64_t at_ms; /* From the start of the round. */
    uint64_t duration_ms;
    uint64_t random; /* The source of all its choices, so that it is independent of other steps. */

    int host;       /* The member that it hits, which is chosen when it begins. */
    unsigned hosts; /* The set of that host and any others that it spreads to. It may shrink. */
    unsigned peers; /* The members at the other end of a link that it cuts. */
    bool is_active;
    bool must_end;
};

/* Waits until the step's duration has passed, or until it must end. */
void step_wait(const struct step *step);

/* While `is_frozen` is true, step_await_thaw() blocks. */
void step_freeze(bool is_frozen);

/* A procedure calls this before it takes a voter away, because a check may rely on that voter. */
void step_await_thaw(void);

/* Tells the steps in step_await_change() that a change of the membership is about to be sent. */
void step_announce_change(void);

/* Waits for up to limit_ms until the next step_announce_change(). Returns false on a timeout. */
bool step_await_change(uint64_t limit_ms);

#endif
