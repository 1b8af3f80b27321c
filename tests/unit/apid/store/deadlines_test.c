/*
 * Tests that the deadline heap returns the earliest deadline after arbitrary insertions and
 * removals.
 */
#include "apid/store/deadlines.h"

#include <criterion/criterion.h>
#include <stdlib.h>

#define COUNT 500

Test(deadlines, stay_ordered_after_arbitrary_removals)
{
    struct deadlines deadlines;
    uint64_t at[COUNT];
    size_t heap_indexes[COUNT];
    size_t left = COUNT;
    uint64_t last = 0;

    srand(1);
    cr_assert_eq(deadlines_init(&deadlines, COUNT), MS_OK);
    cr_assert_null(deadlines_first(&deadlines));
    for (size_t i = 0; i < COUNT; i++) {
        at[i] = (uint64_t)rand() % 100; /* produces many duplicates */
        cr_assert_eq(deadlines_add(&deadlines, (struct ms_instant){at[i]}, &heap_indexes[i]),
                     MS_OK);
    }
    cr_assert_eq(deadlines_add(&deadlines, (struct ms_instant){0}, &heap_indexes[0]), MS_EFULL);
    for (size_t i = 0; i < COUNT; i += 3) {
        cr_assert_eq(deadlines.items[heap_indexes[i]].heap_index, &heap_indexes[i]);
        deadlines_remove(&deadlines, heap_indexes[i]);
        left--;
    }
    for (const struct deadline *first; (first = deadlines_first(&deadlines)) != NULL; left--) {
        size_t i = (size_t)(first->heap_index - heap_indexes);

        cr_assert_neq(i % 3, 0, "a removed item was returned");
        cr_assert_eq(first->at.ns, at[i]);
        cr_assert_geq(first->at.ns, last);
        last = first->at.ns;
        deadlines_remove(&deadlines, *first->heap_index);
    }
    cr_assert_eq(left, 0);
    deadlines_fini(&deadlines);
}
