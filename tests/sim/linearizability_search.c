/*
 * Depth-first search for a linearization, with memoization.
 *
 * A search node is a set of ordered operations and the key's state after them. An operation can
 * come next if no remaining operation returned before it was invoked. The search succeeds when all
 * completed operations are ordered. A pending operation may take effect at any time after its
 * invocation, or never.
 *
 * The following rules prune the search without changing its result:
 *
 *   - A read-only operation whose response matches the state is ordered immediately.
 *   - Values that no GET returned are treated as equal.
 *   - Of several equivalent pending operations, only the first is tried.
 *   - A pending write is useful only if another operation depends on it before the next write.
 *   - An operation that mentions a revision must be ordered before any higher revision.
 *   - A node that was already visited is a dead end. Nodes are identified by a 128-bit hash,
 *     so the chance of a collision is negligible.
 *
 * A write with an unknown revision still has a revision, higher than the previous one. The search
 * tries each relevant candidate from lin_items_next_revision().
 */
#include "tests/sim/linearizability_search.h"

#include <assert.h>
#include <stdbool.h>
#include <stdlib.h>

#include "common/err.h"
#include "tests/sim/linearizability_items.h"

enum {
    VISITED_FIRST = 256 /* Initial number of slots. Must be a power of two. */
};

/* A search node and its position among the candidate operations. */
struct node {
    struct lin_state state;   /* State of the key at this node. */
    uint64_t earliest_return; /* Earliest return time of the completed items already tried. */
    size_t trail;             /* Length of the trail before the operation that led to this node. */
    size_t named;  /* Number of leading elements of items.named that are already ordered. */
    uint32_t item; /* The last item tried, or LIN_NOTHING. */
    size_t choice; /* Revision candidate for `item`; see lin_items_next_revision(). */
    bool pending;  /* True while iterating over the pending list instead of the completed list. */
    bool idle;     /* True if a pending write led here and no operation has depended on it yet. */
};

struct search {
    struct lin_items items;
    size_t completed_left;
    struct node *nodes; /* The search stack. */
    size_t depth;
    uint32_t *trail; /* The items ordered so far, in order. */
    size_t trail_length;
    struct lin_hash ordered_hash; /* Hash of the set of items on the trail. */
    struct lin_hash *visited;     /* Hash table with open addressing. An all-zero slot is free. */
    size_t visited_slots;
    size_t visited_count;
    const struct lin_limits *limits;
    uint64_t steps;
};

/* ---- hashing --------------------------------------------------------------------------------- */

/* Adds a member to a set hash or removes it. XOR makes the hash independent of order. */
static void toggle(struct lin_hash *set, struct lin_hash member)
{
    set->low ^= member.low;
    set->high ^= member.high;
}

static struct lin_hash node_hash(const struct search *search, const struct lin_state *state)
{
    uint64_t packed = ((uint64_t)state->value << 1) | state->present;
    struct lin_hash hash = {
        .low = lin_mix(search->ordered_hash.low + lin_mix(packed + UINT64_C(0x9e3779b97f4a7c15)) +
                       3 * lin_mix(state->revision + UINT64_C(0xd1b54a32d192ed03))),
        .high = lin_mix(search->ordered_hash.high + lin_mix(packed + UINT64_C(0x8cb92ba72f3d8dd7)) +
                        5 * lin_mix(state->revision + UINT64_C(0xaef17502108ef2d9))),
    };

    hash.low |= 1; /* Never return zero, which marks a free slot. */
    return hash;
}

static bool same_hash(struct lin_hash a, struct lin_hash b)
{
    return a.low == b.low && a.high == b.high;
}

static struct lin_hash *visited_slot(struct lin_hash *slots, size_t slot_count,
                                     struct lin_hash hash)
{
    size_t at = hash.high & (slot_count - 1);

    while (slots[at].low != 0 && !same_hash(slots[at], hash)) {
        at = (at + 1) & (slot_count - 1);
    }
    return &slots[at];
}

static int visited_grow(struct search *search)
{
    size_t slots = search->visited_slots == 0 ? VISITED_FIRST : 2 * search->visited_slots;
    struct lin_hash *fresh = calloc(slots, sizeof(*fresh));

    if (fresh == NULL) {
        return MS_ENOMEM;
    }
    for (size_t i = 0; i < search->visited_slots; i++) {
        if (search->visited[i].low != 0) {
            *visited_slot(fresh, slots, search->visited[i]) = search->visited[i];
        }
    }
    free(search->visited);
    search->visited = fresh;
    search->visited_slots = slots;
    return MS_OK;
}

/*
 * Records the current node as visited. Returns MS_EEXIST if it was visited before, and MS_EFULL at
 * the state limit.
 */
static int visited_add(struct search *search, const struct lin_state *state)
{
    struct lin_hash hash = node_hash(search, state);
    struct lin_hash *slot;

    if (search->visited_count * 2 >= search->visited_slots) {
        int rc = visited_grow(search);

        if (rc != MS_OK) {
            return rc;
        }
    }
    slot = visited_slot(search->visited, search->visited_slots, hash);
    if (slot->low != 0) {
        return MS_EEXIST;
    }
    if (search->visited_count >= search->limits->states_max) {
        return MS_EFULL;
    }
    *slot = hash;
    search->visited_count++;
    return MS_OK;
}

/* ---- operation semantics ---- */

enum fit {
    FIT_NEVER, /* The operation cannot run in this state, or is pending and would have no effect. */
    FIT_NOTHING, /* The operation matches the state and does not change it. */
    FIT_CHANGE,  /* The operation matches the state and changes it. */
};

static bool condition_holds(const struct lin_operation *operation, const struct lin_state *state)
{
    switch (operation->condition) {
    case LIN_ALWAYS:
        return true;
    case LIN_IF_REVISION:
        return state->present && operation->expected != 0 && operation->expected == state->revision;
    case LIN_IF_ABSENT:
        return !state->present;
    case LIN_IF_PRESENT:
        return state->present;
    }
    return false;
}

static enum fit fit_get(const struct lin_item *item, const struct lin_state *state)
{
    const struct lin_operation *get = &item->operation;
    bool fits;

    if (get->outcome == LIN_DONE) {
        fits = state->present && item->value == state->value &&
               (get->revision == 0 || get->revision == state->revision);
    } else {
        fits = !state->present;
    }
    return fits ? FIT_NOTHING : FIT_NEVER;
}

static enum fit fit_of(const struct lin_item *item, const struct lin_state *state)
{
    const struct lin_operation *operation = &item->operation;
    bool holds = condition_holds(operation, state);

    if (operation->outcome == LIN_REJECTED) {
        return holds ? FIT_NEVER : FIT_NOTHING;
    }
    if (!holds) {
        return FIT_NEVER;
    }
    switch (operation->kind) {
    case LIN_GET:
        return fit_get(item, state);
    case LIN_PUT:
        return FIT_CHANGE;
    case LIN_DELETE:
        if (operation->outcome == LIN_ABSENT) {
            return state->present ? FIT_NEVER : FIT_NOTHING;
        }
        return state->present ? FIT_CHANGE : FIT_NEVER;
    }
    return FIT_NEVER;
}

/* ---- the search ------------------------------------------------------------------------------ */

static bool is_completed(const struct lin_item *item)
{
    return item->operation.outcome != LIN_UNKNOWN;
}

static uint32_t *head_of(struct search *search, const struct lin_item *item)
{
    return is_completed(item) ? &search->items.completed_head : &search->items.pending_head;
}

static void put_in_order(struct search *search, uint32_t number)
{
    struct lin_item *item = &search->items.items[number];

    assert(!item->ordered);
    item->ordered = true;
    if (item->prev == LIN_NOTHING) {
        *head_of(search, item) = item->next;
    } else {
        search->items.items[item->prev].next = item->next;
    }
    if (item->next != LIN_NOTHING) {
        search->items.items[item->next].prev = item->prev;
    }
    search->completed_left -= is_completed(item);
    toggle(&search->ordered_hash, item->hash);
    search->trail[search->trail_length++] = number;
}

/* Undoes put_in_order() for the last item. The item's prev and next links are still valid. */
static void take_back(struct search *search)
{
    uint32_t number = search->trail[--search->trail_length];
    struct lin_item *item = &search->items.items[number];

    item->ordered = false;
    if (item->prev == LIN_NOTHING) {
        *head_of(search, item) = number;
    } else {
        search->items.items[item->prev].next = number;
    }
    if (item->next != LIN_NOTHING) {
        search->items.items[item->next].prev = number;
    }
    search->completed_left += is_completed(item);
    toggle(&search->ordered_hash, item->hash);
}

static uint64_t min_u64(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

/* Orders every operation that can come next, matches the state, and does not change it. */
static void absorb(struct search *search, const struct lin_state *state)
{
    bool again = true;

    while (again) {
        uint64_t earliest = UINT64_MAX;
        uint32_t next;

        again = false;
        for (uint32_t i = search->items.completed_head; i != LIN_NOTHING; i = next) {
            const struct lin_item *item = &search->items.items[i];

            next = item->next;
            if (item->operation.invoked > earliest) {
                break;
            }
            search->steps++;
            if (fit_of(item, state) == FIT_NOTHING) {
                put_in_order(search, i);
                again = true;
            } else {
                earliest = min_u64(earliest, item->operation.returned);
            }
        }
    }
}

/* Returns the node's next candidate item, or LIN_NOTHING if there is none. */
static uint32_t next_item(struct search *search, struct node *node)
{
    const struct lin_item *item;
    uint32_t number;

    if (!node->pending) {
        if (node->item == LIN_NOTHING) {
            number = search->items.completed_head;
        } else {
            item = &search->items.items[node->item];
            node->earliest_return = min_u64(node->earliest_return, item->operation.returned);
            number = item->next;
        }
        if (number != LIN_NOTHING &&
            search->items.items[number].operation.invoked <= node->earliest_return) {
            return number;
        }
        node->pending = true;
        number = search->items.pending_head;
    } else {
        number = search->items.items[node->item].next;
    }
    for (; number != LIN_NOTHING; number = item->next) {
        item = &search->items.items[number];
        if (item->operation.invoked > node->earliest_return) {
            return LIN_NOTHING;
        }
        if (item->alike == LIN_NOTHING || search->items.items[item->alike].ordered) {
            return number;
        }
    }
    return LIN_NOTHING;
}

/*
 * Pushes a search node. Orders item `number` (LIN_NOTHING at the root) and then all matching
 * read-only operations.
 */
static void push_node(struct search *search, const struct lin_state *state, uint32_t number)
{
    struct node *node = &search->nodes[search->depth++];
    size_t named = search->depth > 1 ? node[-1].named : 0;
    size_t absorbed;

    *node = (struct node){
        .state = *state,
        .earliest_return = UINT64_MAX,
        .trail = search->trail_length,
        .item = LIN_NOTHING,
    };
    if (number != LIN_NOTHING) {
        put_in_order(search, number);
    }
    absorbed = search->trail_length;
    absorb(search, state);
    absorbed = search->trail_length - absorbed;
    node->idle =
        number != LIN_NOTHING && !is_completed(&search->items.items[number]) && absorbed == 0;
    while (named < search->items.named_count &&
           search->items.items[search->items.named[named].item].ordered) {
        named++;
    }
    node->named = named;
}

/*
 * Returns true if `item` would overwrite the preceding pending write before anything depends on it.
 * The search also reaches the same state without that write.
 */
static bool skips_over(const struct search *search, const struct node *node,
                       const struct lin_item *item)
{
    /* An idle node always has a parent. */
    return node->idle && fit_of(item, &search->nodes[search->depth - 2].state) == FIT_CHANGE;
}

/* Returns true if an unordered item requires a revision lower than `revision`. */
static bool comes_too_late(const struct search *search, const struct node *node,
                           const struct lin_item *item, uint64_t revision)
{
    for (size_t i = node->named; i < search->items.named_count; i++) {
        const struct lin_named *named = &search->items.named[i];

        if (named->revision >= revision) {
            return false;
        }
        if (!search->items.items[named->item].ordered &&
            &search->items.items[named->item] != item) {
            return true;
        }
    }
    return false;
}

/* Moves to the next untried child of the top node. Returns false if there is none. */
static bool descend(struct search *search)
{
    struct node *node = &search->nodes[search->depth - 1];

    for (;;) {
        uint64_t revision;

        if (node->item != LIN_NOTHING) {
            const struct lin_item *item = &search->items.items[node->item];

            search->steps++;
            if (fit_of(item, &node->state) == FIT_CHANGE && !skips_over(search, node, item) &&
                lin_items_next_revision(&search->items, item, &node->state, &node->choice,
                                        &revision)) {
                const bool put = item->operation.kind == LIN_PUT;
                const struct lin_state after = {
                    .present = put,
                    .value = put ? item->value : 0,
                    .revision = revision,
                };

                if (comes_too_late(search, node, item, revision)) {
                    continue; /* Try the next revision candidate. */
                }
                push_node(search, &after, node->item);
                return true;
            }
        }
        node->choice = 0;
        node->item = next_item(search, node);
        if (node->item == LIN_NOTHING) {
            return false;
        }
    }
}

/* Pops the top node and undoes the ordering of its operations. */
static void ascend(struct search *search)
{
    size_t trail = search->nodes[--search->depth].trail;

    while (search->trail_length > trail) {
        take_back(search);
    }
}

static int run(struct search *search, enum lin_result *result)
{
    const struct lin_state nothing = {0};

    push_node(search, &nothing, LIN_NOTHING);
    for (;;) {
        int rc;

        if (search->completed_left == 0) {
            *result = LIN_OK;
            return MS_OK;
        }
        rc = visited_add(search, &search->nodes[search->depth - 1].state);
        if (rc == MS_EFULL || search->steps > search->limits->steps_max) {
            *result = LIN_UNDECIDED;
            return MS_OK;
        }
        if (rc == MS_EEXIST) {
            ascend(search);
        } else if (rc != MS_OK) {
            return rc;
        }
        while (search->depth > 0 && !descend(search)) {
            ascend(search);
        }
        if (search->depth == 0) {
            *result = LIN_VIOLATED;
            return MS_OK;
        }
    }
}

int lin_search(const struct lin_operation *operations, size_t count,
               const struct lin_limits *limits, enum lin_result *result, uint64_t *steps)
{
    struct search search = {.limits = limits};
    int rc;

    assert(count < LIN_NOTHING / 2);
    rc = lin_items_init(&search.items, operations, count);
    if (rc != MS_OK) {
        goto out;
    }
    search.completed_left = search.items.completed_count;
    search.nodes = calloc(search.items.count + 1, sizeof(*search.nodes));
    search.trail = calloc(search.items.count + 1, sizeof(*search.trail));
    if (search.nodes == NULL || search.trail == NULL) {
        rc = MS_ENOMEM;
        goto out;
    }
    rc = run(&search, result);

out:
    *steps += search.steps;
    free(search.visited);
    free(search.trail);
    free(search.nodes);
    lin_items_fini(&search.items);
    return rc;
}
