#include "common/v3/arena.h"

#include <stdlib.h>
#include <string.h>

/*
 * Size of the arena's first block. It is large enough for most messages, and small enough for
 * malloc's per-thread cache.
 */
#define FIRST_BLOCK_BYTES 992
#define BLOCK_BYTES       4096

#define LIST_CAPACITY_MIN 4

struct v3_arena_block {
    struct v3_arena_block *next;
    alignas(max_align_t) uint8_t data[];
};

void v3_arena_init(struct v3_arena *arena, size_t limit_bytes)
{
    *arena = (struct v3_arena){.limit_bytes = limit_bytes};
}

void v3_arena_fini(struct v3_arena *arena)
{
    while (arena->blocks != NULL) {
        struct v3_arena_block *next = arena->blocks->next;

        free(arena->blocks);
        arena->blocks = next;
    }
    *arena = (struct v3_arena){0};
}

static int add_block(struct v3_arena *arena, size_t size_bytes)
{
    const size_t min_bytes = arena->blocks == NULL ? FIRST_BLOCK_BYTES : BLOCK_BYTES;
    const size_t data_bytes = size_bytes > min_bytes ? size_bytes : min_bytes;
    struct v3_arena_block *block = malloc(sizeof(*block) + data_bytes);

    if (block == NULL) {
        return -1;
    }
    block->next = arena->blocks;
    arena->blocks = block;
    arena->free = block->data;
    arena->free_bytes = data_bytes;
    arena->size_bytes += data_bytes;
    return 0;
}

void *v3_arena_alloc(struct v3_arena *arena, size_t size_bytes)
{
    void *memory;

    if (size_bytes > arena->limit_bytes) {
        return NULL;
    }
    size_bytes =
        (size_bytes + alignof(max_align_t) - 1) / alignof(max_align_t) * alignof(max_align_t);
    if ((size_bytes > arena->free_bytes || arena->blocks == NULL) &&
        add_block(arena, size_bytes) != 0) {
        return NULL;
    }
    memory = memset(arena->free, 0, size_bytes);
    arena->free += size_bytes;
    arena->free_bytes -= size_bytes;
    arena->limit_bytes -= size_bytes < arena->limit_bytes ? size_bytes : arena->limit_bytes;
    return memory;
}

void *v3_list_add(struct v3_arena *arena, struct v3_list *list, size_t item_bytes)
{
    size_t count = list->count;

    /*
     * Grow the list if it is full. The capacity is not stored, but it is always a power of two,
     * because it starts at LIST_CAPACITY_MIN and doubles. The count therefore shows whether the
     * list is full.
     */
    if (count == 0 || (count >= LIST_CAPACITY_MIN && (count & (count - 1)) == 0)) {
        size_t capacity = count == 0 ? LIST_CAPACITY_MIN : count * 2;
        void *items = v3_arena_alloc(arena, capacity * item_bytes);

        if (items == NULL) {
            return NULL;
        }
        if (count > 0) {
            memcpy(items, list->items, count * item_bytes);
        }
        list->items = items;
    }
    list->count++;
    return (uint8_t *)list->items + count * item_bytes;
}
