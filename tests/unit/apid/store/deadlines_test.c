/*
 * deadlines: the nearest comes first, whatever came and left in between.
 */
#include "apid/store/deadlines.h"

#include <criterion/criterion.h>
#include <stdlib.h>

#define COUNT 500

Test(deadlines, come_in_order_and_leave_from_anywhere)
{
    struct deadlines deadlines;
    uint64_t at[COUNT];
    size_t places[COUNT];
    size_t left = COUNT;
    uint64_t last = 0;

    srand(1);
    cr_assert_eq(deadlines_init(&deadlines, COUNT), MS_OK);
    cr_assert_null(deadlines_first(&deadlines));
    for (size_t i = 0; i < COUNT; i++) {
        at[i] = (uint64_t)rand() % 100; /* many are the same */
        cr_assert_eq(deadlines_add(&deadlines, (struct ms_instant){at[i]}, &places[i]), MS_OK);
    }
    cr_assert_eq(deadlines_add(&deadlines, (struct ms_instant){0}, &places[0]), MS_EFULL);
    for (size_t i = 0; i < COUNT; i += 3) {
        cr_assert_eq(deadlines.items[places[i]].heap_index, &places[i]);
        deadlines_remove(&deadlines, places[i]);
        left--;
    }
    for (const struct deadline *first; (first = deadlines_first(&deadlines)) != NULL; left--) {
        size_t i = (size_t)(first->heap_index - places);

        cr_assert_neq(i % 3, 0, "it had left");
        cr_assert_eq(first->at.ns, at[i]);
        cr_assert_geq(first->at.ns, last);
        last = first->at.ns;
        deadlines_remove(&deadlines, *first->heap_index);
    }
    cr_assert_eq(left, 0);
    deadlines_fini(&deadlines);
}
