/*
 * arena: memory for one message, given back as a whole.
 */
#ifndef METASTORE_APID_V3_ARENA_H
#define METASTORE_APID_V3_ARENA_H

#include <stddef.h>
#include <stdint.h>

struct v3_arena_block;

struct v3_arena {
    struct v3_arena_block *blocks; /* owned; the newest first */
    uint8_t *free;                 /* what is left of the newest */
    size_t free_bytes;
    size_t limit_bytes; /* what may still be taken */
};

/* An empty arena, out of which limit_bytes can be taken. It allocates nothing yet. */
void v3_arena_init(struct v3_arena *arena, size_t limit_bytes);

/* Frees all that was taken. */
void v3_arena_fini(struct v3_arena *arena);

/* Zeroed memory for any type; valid until v3_arena_fini. NULL: the limit, or no memory. */
void *v3_arena_alloc(struct v3_arena *arena, size_t size_bytes);

/* How every list of a message lies in memory. */
struct v3_list {
    void *items;
    size_t count;
};

/* Adds a zeroed item; pointers to those before are stale. NULL as above: the list is as it was. */
void *v3_list_add(struct v3_arena *arena, struct v3_list *list, size_t item_bytes);

#endif
