/*
 * Tests that the hash table finds every node while it grows, for any distribution of hashes.
 */
#include "common/base/hash_table.h"

#include <criterion/criterion.h>
#include <stdlib.h>

#include "common/base/err.h"
#include "common/base/queue.h"
#include "tests/support/seed.h"

#define ITEMS 20000

struct item {
    struct ms_hash_node node;
    uint64_t hash;
};

static uint64_t hash_of(const struct ms_hash_table *table, const struct ms_hash_node *node)
{
    (void)table;
    return MS_CONTAINER_OF(node, const struct item, node)->hash;
}

static bool holds(const struct ms_hash_table *table, const struct item *item)
{
    const struct ms_hash_node *node = ms_hash_table_find(table, item->hash);

    while (node != NULL && node != &item->node) {
        node = node->next;
    }
    return node != NULL;
}

/*
 * Uses many equal hashes and hashes that differ only in their high bits, which produces long
 * chains.
 */
Test(hash_table, everything_is_found_until_it_is_removed)
{
    struct item *items = calloc(ITEMS, sizeof(*items));
    struct ms_hash_table table;

    ms_hash_table_init(&table, hash_of);
    cr_assert_null(ms_hash_table_find(&table, 0));
    for (size_t i = 0; i < ITEMS; i++) {
        items[i].hash = i % 3 == 0 ? i / 100 : (uint64_t)i << (i % 40);
        cr_assert_eq(ms_hash_table_add(&table, &items[i].node), MS_OK);
    }
    for (size_t i = 0; i < ITEMS; i += 2) {
        cr_assert(holds(&table, &items[i]));
        ms_hash_table_remove(&table, &items[i].node);
    }
    for (size_t i = 0; i < ITEMS; i++) {
        cr_assert_eq(holds(&table, &items[i]), i % 2 == 1, "%zu", i);
    }
    for (size_t i = 1; i < ITEMS; i += 2) {
        ms_hash_table_remove(&table, &items[i].node);
    }
    cr_assert_eq(table.count, 0);
    cr_assert_eq(table.capacity, 0, "an empty table must free its buckets");
    ms_hash_table_fini(&table);
    free(items);
}

Test(hash_table, chains_stay_short)
{
    struct item *items = calloc(ITEMS, sizeof(*items));
    struct ms_hash_table table;
    size_t longest = 0;

    ms_hash_table_init(&table, hash_of);
    for (size_t i = 0; i < ITEMS; i++) {
        items[i].hash = i * UINT64_C(0x9e3779b97f4a7c15) >> 20;
        cr_assert_eq(ms_hash_table_add(&table, &items[i].node), MS_OK);
    }
    for (size_t i = 0; i < ITEMS; i++) {
        size_t length = 0;

        for (const struct ms_hash_node *node = ms_hash_table_find(&table, items[i].hash);
             node != NULL; node = node->next) {
            length++;
        }
        longest = length > longest ? length : longest;
    }
    cr_assert_leq(longest, 16);
    ms_hash_table_fini(&table);
    free(items);
}

/* This test would take minutes if removing a node had to search the bucket's chain. */
Test(hash_table, removal_is_fast_when_all_hashes_collide, .timeout = 20)
{
    static struct item items[25 * ITEMS];
    struct ms_hash_table table;

    ms_hash_table_init(&table, hash_of);
    for (size_t i = 0; i < sizeof(items) / sizeof(items[0]); i++) {
        (void)ms_hash_table_add(&table, &items[i].node);
    }
    for (size_t i = 0; i < sizeof(items) / sizeof(items[0]); i++) {
        ms_hash_table_remove(&table, &items[i].node);
    }
    cr_assert_null(ms_hash_table_find(&table, 0));
}

#define IDS 1000

struct thing {
    int number;
    struct ms_id_node node;
    bool in;
};

static void count_in(void *ctx, struct ms_hash_node *node)
{
    const struct thing *thing = MS_CONTAINER_OF(node, struct thing, node.link);

    cr_assert(thing->in);
    ++*(size_t *)ctx;
}

Test(hash_table, finds_exactly_the_inserted_nodes)
{
    uint64_t random = test_seed("finds_exactly_the_inserted_nodes");
    static struct thing things[IDS];
    struct ms_hash_table table;
    size_t in = 0;
    size_t seen = 0;

    ms_hash_table_init(&table, ms_hash_of_id);
    cr_assert_null(ms_hash_table_find_id(&table, 0));
    for (size_t i = 0; i < IDS; i++) {
        /* Mix small ids, multiples of a large power of two, and random ids. */
        things[i].node.id = i % 3 == 0 ? i : i % 3 == 1 ? (uint64_t)i << 40 : test_random(&random);
    }
    for (size_t step = 0; step < 50000; step++) {
        struct thing *thing = &things[test_random_below(&random, IDS)];
        struct ms_id_node *found = ms_hash_table_find_id(&table, thing->node.id);

        cr_assert_eq(found, thing->in ? &thing->node : NULL);
        if (thing->in) {
            ms_hash_table_remove(&table, &thing->node.link);
        } else {
            cr_assert_eq(ms_hash_table_add(&table, &thing->node.link), MS_OK);
        }
        thing->in = !thing->in;
        in += thing->in ? 1 : (size_t)-1;
        cr_assert_eq(table.count, in);
    }
    ms_hash_table_each(&table, count_in, &seen);
    cr_assert_eq(seen, in);
    ms_hash_table_fini(&table);
}

Test(hash_table, each_table_hashes_with_its_own_secret)
{
    struct ms_hash_table one;
    struct ms_hash_table other;
    uint64_t hash;

    ms_hash_table_init(&one, hash_of);
    ms_hash_table_init(&other, hash_of);
    hash = ms_hash_table_hash(&one, "key", 3);
    cr_assert_neq(ms_hash_table_hash(&other, "key", 3), hash);
    cr_assert_neq(ms_hash_table_hash(&one, "kez", 3), hash);
    ms_hash_table_fini(&one);
    cr_assert_eq(ms_hash_table_hash(&one, "key", 3), hash, "an emptied table keeps its secret");
}

Test(hash_table, a_reserved_table_never_reallocates)
{
    static struct item items[1024];
    struct ms_hash_table table;

    ms_hash_table_init(&table, hash_of);
    cr_assert_eq(ms_hash_table_reserve(&table, 1024), MS_OK);
    for (size_t i = 0; i < 1024; i++) {
        items[i].hash = i;
        cr_assert_eq(ms_hash_table_add(&table, &items[i].node), MS_OK);
    }
    for (size_t i = 0; i < 1024; i++) {
        ms_hash_table_remove(&table, &items[i].node);
    }
    cr_assert_eq(table.capacity, 1024);
    ms_hash_table_fini(&table);
}
