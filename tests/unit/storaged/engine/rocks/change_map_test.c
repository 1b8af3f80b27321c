/*
 * Tests that the change map finds the newest change of each key as the map grows.
 */
#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "storaged/engine/rocks/change_map.h"

#define KEYS 3000

static struct engine_change change_of(char key[16], unsigned n, const uint8_t *value, size_t bytes)
{
    return (struct engine_change){.kv = {.key = (const uint8_t *)key,
                                         .key_bytes = (size_t)snprintf(key, 16, "key-%u", n),
                                         .value = value,
                                         .value_bytes = bytes,
                                         .mod_revision = n + bytes},
                                  .tombstone = value == NULL};
}

Test(rocks_change_map, newest_change_of_each_key_is_found)
{
    static const uint8_t value[2000] = {1, 2, 3};
    struct rocks_change_map map;

    cr_assert_eq(rocks_change_map_init(&map), MS_OK);
    for (int round = 0; round < 3; round++) {
        cr_assert_null(rocks_change_map_find(&map, (const uint8_t *)"key-1", 5));
        for (unsigned i = 0; i < 2 * KEYS; i++) {
            char key[16];
            /* In the second pass over the keys, every third change is a tombstone. */
            struct engine_change change = i >= KEYS && i % 3 == 0
                                              ? change_of(key, i % KEYS, NULL, 0)
                                              : change_of(key, i % KEYS, value, i % 1000);

            rocks_change_map_add(&map, rocks_change_item_create(&change));
        }
        for (unsigned i = 0; i < KEYS; i++) {
            char key[16];
            struct engine_change wanted = change_of(key, i, value, (i + KEYS) % 1000);
            const struct rocks_change_item *found =
                rocks_change_map_find(&map, wanted.kv.key, wanted.kv.key_bytes);

            cr_assert_not_null(found);
            cr_assert_eq(found->change.tombstone, (i + KEYS) % 3 == 0);
            cr_assert_eq(memcmp(found->change.kv.key, key, found->change.kv.key_bytes), 0);
            if (!found->change.tombstone) {
                cr_assert_eq(found->change.kv.value_bytes, wanted.kv.value_bytes);
                cr_assert_eq(found->change.kv.mod_revision, wanted.kv.mod_revision);
                cr_assert_eq(memcmp(found->change.kv.value, value, found->change.kv.value_bytes),
                             0);
            }
        }
        cr_assert_null(rocks_change_map_find(&map, (const uint8_t *)"key-9999", 8));
        for (unsigned i = 0; i < KEYS; i++) {
            free(rocks_change_map_take_oldest(&map));
        }
        cr_assert_null(rocks_change_map_take_oldest(&map));
        cr_assert_eq(map.bytes, 0);
    }
    rocks_change_map_fini(&map);
}
