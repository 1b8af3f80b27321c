/*
 * A step is one fault or one procedure of an operator. Each runs in a thread of its own.
 */
#ifndef METASTORE_TESTS_SIMULATOR_SCENARIO_STEP_H
#define METASTORE_TESTS_SIMULATOR_SCENARIO_STEP_H

#include <stdint.h>

enum {
    STEP_FOR_GOOD_MS = 1000000,
    STEP_NOTICE_MS = 3000 /* The time in which the members must notice a steady fault. */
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
    STEP_STEADY = 128,  /* The fault has the same effect from its beginning to its end. */
    STEP_CHANGES_MEMBERS = 256,
    STEP_ONLY_MANUAL = 512,     /* It applies only without --auto-membership, */
    STEP_ONLY_AUTOMATIC = 1024, /* only with it, */
    STEP_ONLY_LIST_FILE = 2048, /* or only with a list file. */
    STEP_ONLY_SPARE = 4096,     /* It occurs only in a trial, on the machine of a new node. */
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

    int host;          /* The member that it hits, which is chosen when it begins. */
    unsigned hosts;    /* The set of that host and any others that it spreads to. It may shrink. */
    unsigned peers;    /* The members at the other end of a link that it cuts. */
    bool cuts_clients; /* True if the clients are at that end instead. */
    int spare;         /* The host on which it may start an empty node, or 0. */
    const char *awaited; /* The failure if its present wait does not end, or NULL. */
    bool is_in_trial;    /* It begins only in the trial of its round. */
    bool is_active;
    bool has_begun;
    bool must_end;
};

/* The times (task_now_ms()) at which a fault last began, and last began or ended. */
extern struct step_faults {
    uint64_t began_ms;
    uint64_t changed_ms;
} step_faults;

/* Lets a procedure wait for a condition. If that takes too long, the plan fails with `failure`. */
#define STEP_AWAIT(step, condition, failure) \
    do {                                     \
        (step)->awaited = (failure);         \
        while (!(condition)) {               \
            task_sleep_ms(TASK_POLL_MS);     \
        }                                    \
        (step)->awaited = NULL;              \
    } while (0)

/* Updates step_faults, because a fault or the operator breaks or restores something. */
void step_note_fault(bool begins);

/*
 * Stops or resumes the plan's clock. While it stands, no fault begins or ends on schedule. Calls
 * nest.
 */
void step_stop_clock(bool is_stopped);

/* Waits until the plan's clock has advanced by duration_ms, and runs. */
void step_sleep_ms(uint64_t duration_ms);

/* Waits until the step's duration has passed on the plan's clock, or until it must end. */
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
