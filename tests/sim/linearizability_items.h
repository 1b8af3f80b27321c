/*
 * Preprocesses one key's operations for the search in linearizability_search.c.
 *
 * Values are mapped to small numbers. For each revision that the history mentions, the
 * preprocessing determines which writes could have produced it. An operation is "completed" if it
 * has a response, and "pending" otherwise.
 */
#ifndef METASTORE_TESTS_SIM_LINEARIZABILITY_ITEMS_H
#define METASTORE_TESTS_SIM_LINEARIZABILITY_ITEMS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "tests/sim/linearizability.h"

#define LIN_NOTHING UINT32_MAX

/* The state of a key after a sequence of operations. */
struct lin_state {
    bool present;
    uint32_t value;    /* Value number; see struct lin_item. */
    uint64_t revision; /* Revision of the last change, including a delete. */
};

/* A 128-bit hash, wide enough that collisions can be ignored. */
struct lin_hash {
    uint64_t low;
    uint64_t high;
};

struct lin_item {
    struct lin_operation operation;
    size_t place; /* Position in the input. */
    struct lin_hash hash;
    uint32_t value; /* Value number, or 0 if no GET returned this value. */
    /* Links in the list of completed or pending items that are not yet ordered. */
    uint32_t next, prev;
    uint32_t alike; /* The previous equivalent pending item, or LIN_NOTHING. */
    bool ordered;
};

/* A revision that appears in the history. */
struct lin_mention {
    uint64_t revision;
    uint64_t shown_with; /* The value that a GET returned with this revision. */
    bool owned;          /* True if the write that produced this revision is known. */
    bool shown;
    /*
     * True if a precondition on this revision held, which proves that a PUT produced the revision.
     */
    bool of_put;
};

/* A completed item that must be ordered before the key's revision exceeds `revision`. */
struct lin_named {
    uint64_t revision;
    uint32_t item;
};

struct lin_items {
    /* Sorted by invocation time. The lists of completed and pending items use the same order. */
    struct lin_item *items;
    size_t count;
    struct lin_mention *mentions; /* Sorted by revision. */
    size_t mention_count;
    /* The mentioned revisions for which it is unknown which write produced them. */
    struct lin_mention *open;
    size_t open_count;
    struct lin_named *named; /* Sorted by revision. */
    size_t named_count;
    uint32_t completed_head;
    uint32_t pending_head;
    size_t completed_count;
};

/* How an operation relates to a state of its key. */
enum lin_fit {
    LIN_FIT_NEVER,   /* The operation cannot run in this state, or is pending and would have no
                        effect. */
    LIN_FIT_NOTHING, /* The operation matches the state and does not change it. */
    LIN_FIT_CHANGE,  /* The operation matches the state and changes it. */
};

/* Returns a 64-bit hash of a number. */
uint64_t lin_mix(uint64_t number);

/* Preprocesses the operations. Returns MS_OK or MS_ENOMEM. Call lin_items_fini() in either case. */
int lin_items_init(struct lin_items *items, const struct lin_operation *operations, size_t count);

/* Frees the preprocessed data. */
void lin_items_fini(struct lin_items *items);

/* Returns whether the item can run in `state`, and whether it then changes the state. */
enum lin_fit lin_item_fit(const struct lin_item *item, const struct lin_state *state);

/*
 * Iterates over the revisions that a write could have after `state`. Set *choice to 0 before the
 * first call. Returns false when no candidates are left. For a write whose revision is unknown, the
 * candidates are the smallest higher revision that the history does not mention, and each mentioned
 * revision that the write could have produced.
 */
bool lin_items_next_revision(const struct lin_items *items, const struct lin_item *item,
                             const struct lin_state *state, size_t *choice, uint64_t *revision);

#endif
