/*
 * Tests the arena's size limit and the growth of lists.
 */
#include "common/v3/arena.h"

#include <criterion/criterion.h>
#include <stdint.h>
#include <string.h>

Test(v3_arena, allocation_stops_at_the_limit)
{
    struct v3_arena arena;

    v3_arena_init(&arena, 10000);
    cr_assert_null(v3_arena_alloc(&arena, 10001));
    cr_assert_null(v3_arena_alloc(&arena, SIZE_MAX));
    cr_assert_not_null(v3_arena_alloc(&arena, 0));
    for (int i = 0; i < 9; i++) {
        uint8_t *memory = v3_arena_alloc(&arena, 1001);

        cr_assert(memory != NULL && memory[0] == 0 && memory[1000] == 0);
        cr_assert_eq((uintptr_t)memory % alignof(max_align_t), 0);
        memset(memory, 1, 1001);
    }
    cr_assert_null(v3_arena_alloc(&arena, 1001));
    v3_arena_fini(&arena);
}

Test(v3_arena, lists_keep_their_items_when_they_grow)
{
    struct v3_arena arena;
    struct v3_list list = {0};
    uint32_t *items;

    v3_arena_init(&arena, 1 << 16);
    for (uint32_t i = 0; i < 1000; i++) {
        uint32_t *item = v3_list_add(&arena, &list, sizeof(*item));

        cr_assert(item != NULL && *item == 0);
        *item = i;
    }
    items = list.items;
    for (uint32_t i = 0; i < 1000; i++) {
        cr_assert_eq(items[i], i);
    }
    v3_arena_fini(&arena);
}
