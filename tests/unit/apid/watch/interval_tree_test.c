/*
 * Compares interval tree lookups with a linear scan of all ranges.
 */
#include "apid/watch/interval_tree.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <string.h>

#include "tests/support/seed.h"

#define RANGES 300
#define KEYS   100

struct item {
    struct interval_tree_node node;
    char key[8];
    char end[8];
    bool is_in;
    unsigned found;
};

static struct item items[RANGES];

static bool on_found(void *ctx, struct interval_tree_node *node)
{
    unsigned *count = ctx;

    ((struct item *)(void *)node)->found++;
    (*count)++;
    return true;
}

static bool stop(void *ctx, struct interval_tree_node *node)
{
    (void)node;
    ++*(unsigned *)ctx;
    return false;
}

static void make(struct item *item, uint64_t *state)
{
    const unsigned from = (unsigned)test_random_below(state, KEYS);
    const unsigned to = from + 1 + (unsigned)test_random_below(state, KEYS - from);
    const bool is_open = test_random_below(state, 10) == 0;

    (void)snprintf(item->key, sizeof(item->key), "%03u", from);
    (void)snprintf(item->end, sizeof(item->end), "%03u", to);
    item->node.range = (struct ms_key_range){.key = (const uint8_t *)item->key,
                                             .key_bytes = 3,
                                             .end = (const uint8_t *)(is_open ? "" : item->end),
                                             .end_bytes = is_open ? 1 : 3};
}

static void check(const struct interval_tree *interval_tree)
{
    for (unsigned at = 0; at < KEYS; at++) {
        unsigned count = 0;
        unsigned first = 0;
        char key[8];

        (void)snprintf(key, sizeof(key), "%03u", at);
        cr_assert(interval_tree_find(interval_tree, (const uint8_t *)key, 3, on_found, &count));
        for (unsigned i = 0; i < RANGES; i++) {
            const unsigned wanted =
                items[i].is_in && ms_key_range_has(&items[i].node.range, (const uint8_t *)key, 3);

            cr_assert_eq(items[i].found, wanted, "%s in %s..%s", key, items[i].key, items[i].end);
            items[i].found = 0;
        }
        cr_assert_eq(interval_tree_find(interval_tree, (const uint8_t *)key, 3, stop, &first),
                     count == 0);
        cr_assert_eq(first, count > 0);
    }
}

Test(interval_tree, lookup_finds_exactly_the_ranges_that_contain_the_key)
{
    uint64_t state = test_seed("ranges");
    struct interval_tree interval_tree;

    interval_tree_init(&interval_tree, state);
    for (int round = 0; round < 30; round++) {
        for (unsigned i = 0; i < RANGES; i++) {
            if (items[i].is_in && test_random_below(&state, 2) == 0) {
                interval_tree_remove(&interval_tree, &items[i].node);
                items[i].is_in = false;
            } else if (!items[i].is_in && test_random_below(&state, 2) == 0) {
                make(&items[i], &state);
                interval_tree_add(&interval_tree, &items[i].node);
                items[i].is_in = true;
            }
        }
        check(&interval_tree);
    }
}
