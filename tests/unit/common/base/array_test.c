/*
 * Tests that a growing array keeps its contents, and that a failure to grow changes nothing.
 */
#include "common/base/array.h"

#include <criterion/criterion.h>
#include <stdint.h>
#include <stdlib.h>

Test(array, keeps_its_contents_and_grows_geometrically)
{
    size_t *items = NULL;
    size_t capacity = 0;
    size_t growths = 0;

    for (size_t i = 0; i < 100000; i++) {
        growths += i == capacity;
        cr_assert_eq(MS_ARRAY_RESERVE(&items, &capacity, i + 1), MS_OK);
        items[i] = i;
    }
    cr_assert_leq(growths, 10);
    for (size_t i = 0; i < 100000; i++) {
        cr_assert_eq(items[i], i);
    }
    free(items);
}

Test(array, an_impossible_size_leaves_the_array_unchanged)
{
    uint64_t *items = NULL;
    size_t capacity = 0;
    size_t before;

    cr_assert_eq(MS_ARRAY_RESERVE(&items, &capacity, 1), MS_OK);
    items[0] = 7;
    before = capacity;
    cr_assert_eq(MS_ARRAY_RESERVE(&items, &capacity, SIZE_MAX - 1), MS_ENOMEM);
    cr_assert_eq(capacity, before);
    cr_assert_eq(items[0], 7);
    free(items);
}
