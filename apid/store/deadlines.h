/*
 * Min-heap of call deadlines, earliest first.
 *
 * The heap keeps each call's heap index up to date, so a completed call can be removed without a
 * search.
 */
#ifndef METASTORE_APID_STORE_DEADLINES_H
#define METASTORE_APID_STORE_DEADLINES_H

#include <stddef.h>

#include "common/clock.h"
#include "common/err.h"

/* One heap item. heap_index points to the field in which the owner tracks the item's position. */
struct deadline {
    struct ms_instant at;
    size_t *heap_index;
};

/* A binary min-heap with a fixed capacity. */
struct deadlines {
    struct deadline *items; /* owned */
    size_t count;
    size_t limit;
};

/* Allocates an empty heap for up to limit items. Returns MS_ENOMEM on failure. */
int deadlines_init(struct deadlines *deadlines, size_t limit);

/* Frees the heap's array. */
void deadlines_fini(struct deadlines *deadlines);

/*
 * Adds a deadline. *heap_index tracks its position and must stay valid until the item is removed.
 * Returns MS_EFULL if the heap is full.
 */
int deadlines_add(struct deadlines *deadlines, struct ms_instant at, size_t *heap_index);

/* Removes the item at heap_index. */
void deadlines_remove(struct deadlines *deadlines, size_t heap_index);

/* Returns the earliest deadline, or NULL if the heap is empty. */
const struct deadline *deadlines_first(const struct deadlines *deadlines);

#endif
