/*
 * Preprocesses one key's operations for the search in linearizability_search.c.
 *
 * Values are mapped to small numbers. For each revision that the history mentions, the
 * preprocessing determines which writes could have produced it. An operation is "completed" if it
 * has a response, and "pending" otherwise.
 */
#ifndef METASTORE_TESTS_SIM_LINEARIZABILITY_ITEMS_H
#define METASTORE_TESTS_SIM_LINEARIZABILITY_ITEMS_H

#include <stddef.h>
#include <stdint.h>

#include "tests/sim/linearizability.h"

#define LIN_NOTHING UINT32_MAX

/* The state of a key after a sequence of operations. */
struct lin_state {
    bool present;
    /*
     * The key's value, represented by a small number that was assigned before the search. See
     * struct lin_item.
     */
    uint32_t value;
    uint64_t revision; /* Revision of the last change, including a delete. */
};

/* A 128-bit hash, wide enough that collisions can be ignored. */
struct lin_hash {
    uint64_t low;
    uint64_t high;
};

struct lin_item {
    struct lin_operation operation;
    size_t place; /* Position of the operation in the input array. */
    struct lin_hash hash;
    /*
     * The number that preprocessing assigned to the operation's value, or 0 if no GET returned that
     * value.
     */
    uint32_t value;
    /*
     * Links in the list of operations that the search has not yet added to the linearization.
     * Operations with and without a response are in separate lists.
     */
    uint32_t next, prev;
    /*
     * Index of the closest earlier operation that got no response and is identical to this one,
     * except for its invocation time. LIN_NOTHING if there is no such operation.
     */
    uint32_t alike;
    bool ordered;
};

/* What the recorded client operations reveal about one revision. */
struct lin_mention {
    uint64_t revision;
    uint64_t shown_with; /* If a GET reported this revision, the value that the GET returned. */
    bool owned;          /* True if the write that produced this revision is known. */
    bool shown;
    /*
     * True if some operation's precondition required this revision and was satisfied. That proves
     * that a PUT produced the revision.
     */
    bool of_put;
};

/*
 * A completed operation that depends on `revision`. In a linearization, the operation must come
 * before any write with a higher revision.
 */
struct lin_named {
    uint64_t revision;
    uint32_t item;
};

struct lin_items {
    /*
     * The key's operations, sorted by invocation time. The separate lists of completed and of
     * pending operations are also sorted by that time.
     */
    struct lin_item *items;
    size_t count;
    /* All revisions that appear in this key's operations, in ascending order. */
    struct lin_mention *mentions;
    size_t mention_count;
    /*
     * The revisions that some operation mentions, but for which the write that produced them is
     * unknown.
     */
    struct lin_mention *open;
    size_t open_count;
    /* The completed operations that depend on a specific revision, sorted by that revision. */
    struct lin_named *named;
    size_t named_count;
    uint32_t completed_head;
    uint32_t pending_head;
    size_t completed_count;
};

/*
 * Whether an operation can run when its key is in a given state, and whether it changes that state.
 */
enum lin_fit {
    /*
     * The operation cannot run in this state. An operation that never got a response is also
     * classified this way if it would leave the state unchanged.
     */
    LIN_FIT_NEVER,
    /* The operation is consistent with the key's current state, and leaves that state unchanged. */
    LIN_FIT_NOTHING,
    LIN_FIT_CHANGE, /* The operation can run in this state of the key, and changes the state. */
};

/* Returns a 64-bit hash of a number. */
uint64_t lin_mix(uint64_t number);

/* Preprocesses the operations. Returns MS_OK or MS_ENOMEM. Call lin_items_fini() in either case. */
int lin_items_init(struct lin_items *items, const struct lin_operation *operations, size_t count);

/* Frees the preprocessed data. */
void lin_items_fini(struct lin_items *items);

/*
 * Returns whether the operation `item` can run in `state`, and whether it then changes the state.
 */
enum lin_fit lin_item_fit(const struct lin_item *item, const struct lin_state *state);

/*
 * Iterates over the revisions that a write could get if it ran in `state`. Set *choice to 0 before
 * the first call. Returns false when no candidates are left.
 *
 * A write with an unknown revision has several candidates. One candidate is the lowest revision
 * above state->revision that does not appear in the history of operations. It is returned first.
 * The other candidates are those revisions in the history that this write could have produced.
 */
bool lin_items_next_revision(const struct lin_items *items, const struct lin_item *item,
                             const struct lin_state *state, size_t *choice, uint64_t *revision);

#endif
