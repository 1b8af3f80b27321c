/*
 * Tests that slab allocations of any size never overlap, and that empty blocks are released.
 */
#include "apid/watch/slab.h"

#include <criterion/criterion.h>
#include <stdint.h>
#include <string.h>

#include "tests/support/seed.h"

#define SLOTS 30000

struct allocated {
    uint8_t *memory;
    size_t bytes;
};

static struct allocated allocated[SLOTS];

static size_t count_blocks(const struct slab *slab)
{
    size_t count = 0;

    for (size_t i = 0; i < SLAB_SIZES; i++) {
        struct ms_queue_node *node = ms_queue_first(&slab->blocks[i]);

        for (; node != NULL; node = ms_queue_next(&slab->blocks[i], node)) {
            count++;
        }
    }
    return count;
}

Test(slab, slots_do_not_overlap_and_empty_blocks_are_released)
{
    uint64_t state = test_seed("pool");
    struct slab slab;

    slab_init(&slab);
    for (int round = 0; round < 5; round++) {
        for (size_t i = 0; i < SLOTS; i++) {
            if (allocated[i].memory == NULL) {
                allocated[i].bytes =
                    16 + (size_t)test_random_below(&state, i % 100 == 0 ? 9000 : 200);
                allocated[i].memory = slab_alloc(&slab, allocated[i].bytes);
                cr_assert_not_null(allocated[i].memory);
                cr_assert_eq((uintptr_t)allocated[i].memory % 8, 0);
                memset(allocated[i].memory, (int)(i % 251), allocated[i].bytes);
            }
        }
        for (size_t i = 0; i < SLOTS; i++) {
            for (size_t at = 0; at < allocated[i].bytes; at++) {
                cr_assert_eq(allocated[i].memory[at], i % 251, "%zu of %zu", at, i);
            }
            if (round == 4 || test_random_below(&state, 2) == 0) {
                slab_free(&slab, allocated[i].memory, allocated[i].bytes);
                allocated[i] = (struct allocated){.bytes = 0};
            }
        }
    }
    cr_assert_eq(count_blocks(&slab), 0);
}
