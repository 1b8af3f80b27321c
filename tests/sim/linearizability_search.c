/*
 * Depth-first search for a linearization, with memoization.
 *
 * A search node consists of the operations that have been put in order so far, and the key's state
 * after them. An operation is "completed" if it has a response, and "pending" otherwise. An
 * operation can come next if no remaining operation returned before it was invoked. The search
 * succeeds when all completed operations are ordered. A pending operation may take effect at any
 * time after its invocation, or never.
 *
 * The following rules prune the search without changing its result:
 *
 *   - A read-only operation whose response matches the state is ordered immediately.
 *   - Values that no GET returned are treated as equal.
 *   - Of several equivalent pending operations, only the first is tried.
 *   - A pending write is useful only if another operation depends on it before the next write.
 *   - An operation that mentions a revision must be ordered before any higher revision.
 *   - A node is a dead end if a visited node had the same state and the same completed operations,
 *     and had used a subset of its pending writes. An unused pending write only adds choices.
 *     States and completed operations are compared by a 128-bit hash, so the chance of a collision
 *     is negligible.
 *
 * If a write's revision is unknown, it can be any revision above the previous write's. The search
 * tries each relevant candidate from lin_items_next_revision().
 *
 * The search sometimes places a pending write much too early. Correcting that means backtracking
 * through all later choices, which can exceed the search limits. lin_search() then retries with
 * that write postponed.
 */
#include "tests/sim/linearizability_search.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/err.h"
#include "tests/sim/linearizability_items.h"

enum {
    /* Initial capacity of the table of visited search nodes. Must be a power of two. */
    VISITS_INITIAL = 256,
    RETRIES_MAX = 3
};

/* The record of a visited node. Records are identified by their index in search.visits. */
struct visit {
    /*
     * Hash of the key's state and of the set of completed operations that the search has ordered so
     * far.
     */
    struct lin_hash hash;
    uint32_t next; /* The next visit record in the same hash bucket, or LIN_NOTHING. */
    /* The operation that led to this search node, or LIN_NOTHING at the root. */
    uint32_t item;
    /*
     * The visit record of the most recent step on the search path that added a pending operation
     * (one without a response). If the current step added one, this field refers to its own record.
     */
    uint32_t last_pending;
    /*
     * Identifies the most recent step before this one that added a pending operation. This equals
     * last_pending in the record of the parent search node.
     */
    uint32_t previous_pending;
    bool on_stack; /* True while the visited search node is on the search stack. */
};

/*
 * A node of the depth-first search, with its progress through the operations that could come next.
 */
struct node {
    struct lin_state state; /* State of the key at this node. */
    /*
     * Earliest return time of the completed operations that were already tried at this search node.
     */
    uint64_t earliest_return;
    /*
     * Length of the linearization (search.trail) just before the search added the operation that
     * led to this node.
     */
    size_t trail;
    /*
     * items.named lists the operations that depend on a specific revision. This field counts how
     * many of them, from the start of that array, are already in the linearization.
     */
    size_t named;
    /*
     * Index of this search node's record in search.visits, or LIN_NOTHING if the node has no
     * record.
     */
    uint32_t visit;
    uint32_t item; /* The last operation that was tried at this search node, or LIN_NOTHING. */
    /*
     * Position in the iteration over the possible revisions of `item`; see
     * lin_items_next_revision().
     */
    size_t choice;
    /*
     * True while this search node tries the operations that got no response. False while it tries
     * the completed operations.
     */
    bool pending;
    /*
     * True if the search reached this node by applying a write whose client got no response, and if
     * no later operation has observed that write's effect yet.
     */
    bool idle;
};

/*
 * A write that must come later in the linearization when the search is retried. The write got no
 * response, so it could have taken effect at any time. The failed search placed the write so early
 * that it could not explain the result of a later operation.
 */
struct postponement {
    /*
     * The write that the next search attempt should move to a later point in the order. This is an
     * index into the input array, or SIZE_MAX if there is no such write.
     */
    size_t place;
    uint64_t until; /* Invocation time of the later operation whose result depends on that write. */
};

struct search {
    struct lin_items items;
    size_t completed_left;
    struct node *nodes; /* The search stack. */
    size_t depth;
    /*
     * The linearization that the search has built so far, as a list of operations from first to
     * last.
     */
    uint32_t *trail;
    size_t trail_length;
    /*
     * Hash that identifies which completed operations are already in `trail`, the linearization
     * built so far.
     */
    struct lin_hash ordered_hash;
    struct visit *visits;
    /*
     * Hash table of the visited search nodes. Each element is the index in `visits` of the first
     * record in that bucket's chain.
     */
    uint32_t *buckets;
    size_t visit_capacity; /* Number of elements in both `visits` and `buckets`. */
    size_t visit_count;
    const struct lin_limits *limits;
    uint64_t steps;
    /*
     * Measures how far the search has gotten: the smallest number of completed operations that were
     * still unordered at any dead end so far.
     */
    size_t fewest_left;
    struct postponement postponement;
};

/* ---- hashing --------------------------------------------------------------------------------- */

/*
 * Updates the hash of a set when a member is added or removed. XOR makes the hash independent of
 * the order of the members.
 */
static void toggle(struct lin_hash *set, struct lin_hash member)
{
    set->low ^= member.low;
    set->high ^= member.high;
}

static struct lin_hash node_hash(const struct search *search, const struct lin_state *state)
{
    uint64_t packed = ((uint64_t)state->value << 1) | state->present;

    return (struct lin_hash){
        .low = lin_mix(search->ordered_hash.low + lin_mix(packed + UINT64_C(0x9e3779b97f4a7c15)) +
                       3 * lin_mix(state->revision + UINT64_C(0xd1b54a32d192ed03))),
        .high = lin_mix(search->ordered_hash.high + lin_mix(packed + UINT64_C(0x8cb92ba72f3d8dd7)) +
                        5 * lin_mix(state->revision + UINT64_C(0xaef17502108ef2d9))),
    };
}

static bool same_hash(struct lin_hash a, struct lin_hash b)
{
    return a.low == b.low && a.high == b.high;
}

/* ---- visited nodes ---- */

static uint32_t *bucket_of(const struct search *search, struct lin_hash hash)
{
    return &search->buckets[hash.high & (search->visit_capacity - 1)];
}

static void link_visit(struct search *search, uint32_t number)
{
    uint32_t *bucket = bucket_of(search, search->visits[number].hash);

    search->visits[number].next = *bucket;
    *bucket = number;
}

static int grow_visits(struct search *search)
{
    size_t capacity = search->visit_capacity == 0 ? VISITS_INITIAL : 2 * search->visit_capacity;
    struct visit *visits = realloc(search->visits, capacity * sizeof(*visits));

    if (visits == NULL) {
        return MS_ENOMEM;
    }
    search->visits = visits;
    free(search->buckets);
    search->buckets = malloc(capacity * sizeof(*search->buckets));
    if (search->buckets == NULL) {
        return MS_ENOMEM;
    }
    search->visit_capacity = capacity;
    for (size_t i = 0; i < capacity; i++) {
        search->buckets[i] = LIN_NOTHING;
    }
    for (uint32_t i = 0; i < search->visit_count; i++) {
        link_visit(search, i);
    }
    return MS_OK;
}

/*
 * Returns true if the current search node has used every pending write that the earlier node
 * `visit` had used. A pending write is a write without a response.
 */
static bool used_pending_writes_of(struct search *search, const struct visit *visit)
{
    /*
     * Follow the chain of search nodes that added the pending writes, and stop at the first node
     * that is still on the search stack. That node is an ancestor of the current node, so the
     * current node has used all of the ancestor's pending writes.
     */
    for (uint32_t i = visit->last_pending; i != LIN_NOTHING && !search->visits[i].on_stack;
         i = search->visits[i].previous_pending) {
        search->steps++;
        if (!search->items.items[search->visits[i].item].ordered) {
            return false;
        }
    }
    return true;
}

/*
 * Records the node at the top of the search stack as visited. Returns MS_EEXIST if an earlier visit
 * shows that the node is a dead end. Returns MS_EFULL if the limit on visited states has been
 * reached.
 */
static int add_visit(struct search *search)
{
    struct node *node = &search->nodes[search->depth - 1];
    struct visit visit = {
        .hash = node_hash(search, &node->state),
        .item = LIN_NOTHING,
        .last_pending = LIN_NOTHING,
        .previous_pending = LIN_NOTHING,
        .on_stack = true,
    };

    if (search->visit_count == search->visit_capacity && grow_visits(search) != MS_OK) {
        return MS_ENOMEM;
    }
    for (uint32_t i = *bucket_of(search, visit.hash); i != LIN_NOTHING;
         i = search->visits[i].next) {
        if (same_hash(search->visits[i].hash, visit.hash) &&
            used_pending_writes_of(search, &search->visits[i])) {
            return MS_EEXIST;
        }
    }
    if (search->visit_count >= search->limits->states_max) {
        return MS_EFULL;
    }
    node->visit = (uint32_t)search->visit_count++;
    if (search->depth > 1) {
        visit.item = node[-1].item;
        visit.previous_pending = search->visits[node[-1].visit].last_pending;
        visit.last_pending = node[-1].pending ? node->visit : visit.previous_pending;
    }
    search->visits[node->visit] = visit;
    link_visit(search, node->visit);
    return MS_OK;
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
    if (is_completed(item)) {
        search->completed_left--;
        toggle(&search->ordered_hash, item->hash);
    }
    search->trail[search->trail_length++] = number;
}

/*
 * Removes the last operation from the linearization, undoing put_in_order(). This relies on the
 * operation's prev and next links still being valid.
 */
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
    if (is_completed(item)) {
        search->completed_left++;
        toggle(&search->ordered_hash, item->hash);
    }
}

static uint64_t min_u64(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

/*
 * Appends to the linearization every operation that meets three conditions: it can come next, it is
 * consistent with the key's current state, and it does not change that state.
 */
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
            if (lin_item_fit(item, state) == LIN_FIT_NOTHING) {
                put_in_order(search, i);
                again = true;
            } else {
                earliest = min_u64(earliest, item->operation.returned);
            }
        }
    }
}

/* Returns the next operation to try at the search node, or LIN_NOTHING if there is none. */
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
 * Pushes a node onto the search stack. Appends the operation with index `number` to the
 * linearization. Then appends all read-only operations whose results agree with the key's state.
 * For the root node, pass LIN_NOTHING as `number`.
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
        .visit = LIN_NOTHING,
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
 * Returns true if the search does not need to try `item` as the next operation. This is the case if
 * `item` would overwrite a write that got no response and that no operation has observed. Omitting
 * that write leads to the same state, and the search tries that too.
 */
static bool skips_over(const struct search *search, const struct node *node,
                       const struct lin_item *item)
{
    /*
     * The parent node is at array index depth - 2. It exists, because `idle` is never set for the
     * root node.
     */
    return node->idle &&
           lin_item_fit(item, &search->nodes[search->depth - 2].state) == LIN_FIT_CHANGE;
}

/*
 * Returns true if adding `item` to the linearization at `revision` would make it too late to add
 * another operation. That is the case if an operation that has not been added yet depends on a
 * lower revision.
 */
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

/*
 * Moves to the next untried child of the node at the top of the search stack. Returns false if
 * there is none.
 */
static bool descend(struct search *search)
{
    struct node *node = &search->nodes[search->depth - 1];

    for (;;) {
        uint64_t revision;

        if (node->item != LIN_NOTHING) {
            const struct lin_item *item = &search->items.items[node->item];

            search->steps++;
            if (lin_item_fit(item, &node->state) == LIN_FIT_CHANGE &&
                !skips_over(search, node, item) &&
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

/*
 * Pops the top node from the search stack and removes that node's operations from the
 * linearization.
 */
static void ascend(struct search *search)
{
    const struct node *node = &search->nodes[--search->depth];

    if (node->visit != LIN_NOTHING) {
        search->visits[node->visit].on_stack = false;
    }
    while (search->trail_length > node->trail) {
        take_back(search);
    }
}

/*
 * Called when the search reaches a dead end. If this dead end is the deepest so far, chooses a
 * write to postpone. A retry of the search puts that write later in the order.
 *
 * A write is a candidate if it got no response and is already in the order. Moving it to the
 * current position must also allow the search to continue. The function chooses the latest
 * candidate.
 */
static void note_dead_end(struct search *search)
{
    const struct lin_item *items = search->items.items;
    const struct lin_item *blocked = &items[search->items.completed_head];
    const struct visit *visits = search->visits;

    if (search->completed_left >= search->fewest_left) {
        return;
    }
    search->fewest_left = search->completed_left;
    search->postponement.place = SIZE_MAX;
    /*
     * Among the operations that are not ordered yet, find the one with the earliest return time. It
     * must be ordered before any operation that was invoked after that time.
     */
    for (uint32_t i = blocked->next;
         i != LIN_NOTHING && items[i].operation.invoked <= blocked->operation.returned;
         i = items[i].next) {
        if (items[i].operation.returned < blocked->operation.returned) {
            blocked = &items[i];
        }
    }
    for (uint32_t i = visits[search->nodes[search->depth - 1].visit].last_pending; i != LIN_NOTHING;
         i = visits[i].previous_pending) {
        const struct lin_item *write = &items[visits[i].item];
        const struct lin_state after = {
            .present = write->operation.kind == LIN_PUT,
            .value = write->value,
            .revision = blocked->operation.revision,
        };

        if (lin_item_fit(blocked, &after) != LIN_FIT_NEVER) {
            search->postponement = (struct postponement){write->place, blocked->operation.invoked};
            return;
        }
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
        rc = add_visit(search);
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
            note_dead_end(search);
            ascend(search);
        }
        if (search->depth == 0) {
            *result = LIN_VIOLATED;
            return MS_OK;
        }
    }
}

static int search_once(const struct lin_operation *operations, size_t count,
                       const struct lin_limits *limits, enum lin_result *result, uint64_t *steps,
                       struct postponement *postponement)
{
    struct search search = {
        .limits = limits, .fewest_left = SIZE_MAX, .postponement.place = SIZE_MAX};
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
    *postponement = search.postponement;
    free(search.buckets);
    free(search.visits);
    free(search.trail);
    free(search.nodes);
    lin_items_fini(&search.items);
    return rc;
}

int lin_search(const struct lin_operation *operations, size_t count,
               const struct lin_limits *limits, enum lin_result *result, uint64_t *steps)
{
    struct postponement postponement;
    struct lin_operation *stricter;
    enum lin_result retried = LIN_UNDECIDED;
    int rc = search_once(operations, count, limits, result, steps, &postponement);

    if (rc != MS_OK || *result != LIN_UNDECIDED || postponement.place == SIZE_MAX) {
        return rc;
    }
    stricter = malloc(count * sizeof(*stricter));
    if (stricter == NULL) {
        return MS_ENOMEM;
    }
    memcpy(stricter, operations, count * sizeof(*stricter));
    for (int i = 0; i < RETRIES_MAX && rc == MS_OK && retried == LIN_UNDECIDED &&
                    postponement.place != SIZE_MAX;
         i++) {
        struct lin_operation *write = &stricter[postponement.place];

        if (write->invoked >= postponement.until) {
            break;
        }
        write->invoked = postponement.until;
        rc = search_once(stricter, count, limits, &retried, steps, &postponement);
    }
    /*
     * Use the retry's result only if it found a linearization. The retry added a constraint: it
     * moved the invocation of a write to a later time. A linearization is also valid without that
     * constraint, but a violation might be caused by the constraint alone.
     */
    if (rc == MS_OK && retried == LIN_OK) {
        *result = LIN_OK;
    }
    free(stricter);
    return rc;
}
