/*
 * Arena allocator for the memory of one message, which is freed all at once.
 */
#ifndef METASTORE_COMMON_V3_ARENA_H
#define METASTORE_COMMON_V3_ARENA_H

#include <stddef.h>
#include <stdint.h>

struct v3_arena_block;

struct v3_arena {
    struct v3_arena_block *blocks; /* Owned list of blocks, newest first. */
    uint8_t *free;                 /* Start of the unused part of the newest block. */
    size_t free_bytes;
    size_t limit_bytes; /* Number of bytes that may still be allocated. */
    size_t size_bytes;  /* Total size of the blocks. */
};

/*
 * Initializes an empty arena from which up to limit_bytes can be allocated. Does not allocate any
 * memory.
 */
void v3_arena_init(struct v3_arena *arena, size_t limit_bytes);

/* Frees all memory that was allocated from the arena. */
void v3_arena_fini(struct v3_arena *arena);

/*
 * Returns zeroed memory that is aligned for any type and valid until v3_arena_fini(). Returns NULL
 * if the arena's limit is exceeded or memory is exhausted.
 */
void *v3_arena_alloc(struct v3_arena *arena, size_t size_bytes);

/* Memory layout of every repeated field in a message. */
struct v3_list {
    void *items;
    size_t count;
};

/*
 * Appends a zeroed item to `list` and returns it. Pointers to earlier items become invalid. If
 * allocation fails, returns NULL and leaves the list unchanged.
 */
void *v3_list_add(struct v3_arena *arena, struct v3_list *list, size_t item_bytes);

#endif
