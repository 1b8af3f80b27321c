/*
 * Tests that the hash table finds every node while it grows, for any distribution of hashes.
 */
#include "apid/watch/hash_table.h"

#include <criterion/criterion.h>
#include <stdbool.h>
#include <stdlib.h>

#include "common/err.h"
#include "common/queue.h"

#define ITEMS 20000

struct item {
    struct hash_table_node node;
    uint64_t hash;
};

static uint64_t hash_of(const struct hash_table_node *node)
{
    return MS_QUEUE_OWNER(node, const struct item, node)->hash;
}

static bool holds(const struct hash_table *table, const struct item *item)
{
    const struct hash_table_node *node = hash_table_find(table, item->hash);

    while (node != NULL && node != &item->node) {
        node = node->next;
    }
    return node != NULL;
}

/*
 * Uses many equal hashes and hashes that differ only in their high bits, which produces long
 * chains.
 */
Test(table, everything_is_found_until_it_is_removed)
{
    struct item *items = calloc(ITEMS, sizeof(*items));
    struct hash_table table;

    hash_table_init(&table, hash_of);
    cr_assert_null(hash_table_find(&table, 0));
    for (size_t i = 0; i < ITEMS; i++) {
        items[i].hash = i % 3 == 0 ? i / 100 : (uint64_t)i << (i % 40);
        cr_assert_eq(hash_table_add(&table, &items[i].node), MS_OK);
    }
    for (size_t i = 0; i < ITEMS; i += 2) {
        cr_assert(holds(&table, &items[i]));
        hash_table_remove(&table, &items[i].node);
    }
    for (size_t i = 0; i < ITEMS; i++) {
        cr_assert_eq(holds(&table, &items[i]), i % 2 == 1, "%zu", i);
    }
    for (size_t i = 1; i < ITEMS; i += 2) {
        hash_table_remove(&table, &items[i].node);
    }
    cr_assert_eq(table.count, 0);
    cr_assert_eq(table.capacity, 0, "an empty table must free its buckets");
    hash_table_fini(&table);
    free(items);
}

Test(table, chains_stay_short)
{
    struct item *items = calloc(ITEMS, sizeof(*items));
    struct hash_table table;
    size_t longest = 0;

    hash_table_init(&table, hash_of);
    for (size_t i = 0; i < ITEMS; i++) {
        items[i].hash = i * UINT64_C(0x9e3779b97f4a7c15) >> 20;
        cr_assert_eq(hash_table_add(&table, &items[i].node), MS_OK);
    }
    for (size_t i = 0; i < ITEMS; i++) {
        size_t length = 0;

        for (const struct hash_table_node *node = hash_table_find(&table, items[i].hash);
             node != NULL; node = node->next) {
            length++;
        }
        longest = length > longest ? length : longest;
    }
    cr_assert_leq(longest, 16);
    hash_table_fini(&table);
    free(items);
}

/* This test would take minutes if removal had to search the chain. */
Test(table, removal_is_fast_when_all_hashes_collide, .timeout = 20)
{
    static struct item items[25 * ITEMS];
    struct hash_table table;

    hash_table_init(&table, hash_of);
    for (size_t i = 0; i < sizeof(items) / sizeof(items[0]); i++) {
        (void)hash_table_add(&table, &items[i].node);
    }
    for (size_t i = 0; i < sizeof(items) / sizeof(items[0]); i++) {
        hash_table_remove(&table, &items[i].node);
    }
    cr_assert_null(hash_table_find(&table, 0));
}
