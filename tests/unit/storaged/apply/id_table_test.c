/*
 * Tests the id hash table with random inserts and removals.
 */
#include "storaged/apply/id_table.h"

#include <criterion/criterion.h>
#include <stdbool.h>

#include "tests/seed.h"

#define IDS 1000

struct thing {
    int number;
    struct id_node node;
    bool in;
};

static void count_in(void *ctx, struct id_node *node)
{
    const struct thing *thing = ID_TABLE_OWNER(node, struct thing, node);

    cr_assert(thing->in);
    ++*(size_t *)ctx;
}

Test(id_table, finds_exactly_the_inserted_nodes)
{
    uint64_t random = test_seed("finds_exactly_the_inserted_nodes");
    static struct thing things[IDS];
    struct id_table table = {0};
    size_t in = 0;
    size_t seen = 0;

    cr_assert_null(id_table_find(&table, 0));
    for (size_t i = 0; i < IDS; i++) {
        /* Mix small ids, multiples of a large power of two, and random ids. */
        things[i].node.id = i % 3 == 0 ? i : i % 3 == 1 ? (uint64_t)i << 40 : test_random(&random);
    }
    for (size_t step = 0; step < 50000; step++) {
        struct thing *thing = &things[test_random_below(&random, IDS)];
        struct id_node *found = id_table_find(&table, thing->node.id);

        cr_assert_eq(found, thing->in ? &thing->node : NULL);
        if (thing->in) {
            id_table_remove(&table, &thing->node);
        } else {
            cr_assert_eq(id_table_add(&table, &thing->node), MS_OK);
        }
        thing->in = !thing->in;
        in += thing->in ? 1 : (size_t)-1;
        cr_assert_eq(table.count, in);
    }
    id_table_each(&table, count_in, &seen);
    cr_assert_eq(seen, in);
    id_table_fini(&table);
}
