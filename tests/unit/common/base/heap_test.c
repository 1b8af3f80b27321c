/*
 * Tests that the heap returns its nodes in order after insertions, removals and key changes.
 */
#include "common/base/heap.h"

#include <criterion/criterion.h>

#include "tests/support/seed.h"

#define COUNT 2000

/* Use few distinct keys, so that there are many duplicates. */
#define KEYS 100

static struct ms_heap_node nodes[COUNT];

static void fill(struct ms_heap *heap, uint64_t *random)
{
    cr_assert_null(ms_heap_first(heap));
    for (size_t i = 0; i < COUNT; i++) {
        nodes[i].key = test_random_below(random, KEYS);
        cr_assert_eq(ms_heap_add(heap, &nodes[i]), MS_OK);
    }
}

/* Empties and frees the heap, checking the order. Returns the number of nodes that it held. */
static size_t drain(struct ms_heap *heap)
{
    const struct ms_heap_node *last = NULL;
    size_t count = 0;

    for (struct ms_heap_node *first; (first = ms_heap_first(heap)) != NULL; last = first) {
        cr_assert_lt(first->key, KEYS, "a removed node was returned");
        cr_assert(last == NULL || last->key <= first->key);
        if (last != NULL && last->key == first->key && heap->break_tie != NULL) {
            cr_assert(heap->break_tie(heap->ctx, last, first));
        }
        ms_heap_remove(heap, first);
        count++;
    }
    ms_heap_fini(heap);
    return count;
}

Test(heap, stays_ordered_after_arbitrary_removals)
{
    uint64_t random = test_seed("stays_ordered_after_arbitrary_removals");
    struct ms_heap heap = {0};
    size_t left = COUNT;

    fill(&heap, &random);
    for (size_t i = 0; i < COUNT; i += 3, left--) {
        cr_assert_eq(heap.nodes[nodes[i].index], &nodes[i]);
        ms_heap_remove(&heap, &nodes[i]);
        nodes[i].key = KEYS;
    }
    cr_assert_eq(drain(&heap), left);
}

Test(heap, stays_ordered_after_key_changes)
{
    uint64_t random = test_seed("stays_ordered_after_key_changes");
    struct ms_heap heap = {0};

    fill(&heap, &random);
    for (size_t i = 0; i < COUNT; i++) {
        ms_heap_set_key(&heap, &nodes[i], test_random_below(&random, KEYS));
    }
    cr_assert_eq(drain(&heap), COUNT);

    fill(&heap, &random);
    for (size_t i = 0; i < COUNT; i++) {
        nodes[i].key = test_random_below(&random, KEYS);
    }
    ms_heap_rebuild(&heap);
    cr_assert_eq(drain(&heap), COUNT);
}

static bool has_higher_address(const void *ctx, const struct ms_heap_node *a,
                               const struct ms_heap_node *b)
{
    cr_assert_eq(ctx, nodes);
    return a > b;
}

Test(heap, the_callback_orders_equal_keys)
{
    uint64_t random = test_seed("the_callback_orders_equal_keys");
    struct ms_heap heap = {.break_tie = has_higher_address, .ctx = nodes};

    fill(&heap, &random);
    cr_assert_eq(drain(&heap), COUNT);
}

Test(heap, does_not_grow_within_a_reservation)
{
    uint64_t random = test_seed("does_not_grow_within_a_reservation");
    struct ms_heap heap = {0};
    size_t capacity;

    cr_assert_eq(ms_heap_reserve(&heap, COUNT), MS_OK);
    capacity = heap.capacity;
    fill(&heap, &random);
    cr_assert_eq(heap.capacity, capacity);
    ms_heap_fini(&heap);
}
