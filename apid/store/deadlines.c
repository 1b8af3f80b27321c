#include "apid/store/deadlines.h"

#include <assert.h>
#include <stdlib.h>

int deadlines_init(struct deadlines *deadlines, size_t limit)
{
    *deadlines = (struct deadlines){.limit = limit};
    deadlines->items = malloc(limit * sizeof(*deadlines->items));
    return deadlines->items != NULL ? MS_OK : MS_ENOMEM;
}

void deadlines_fini(struct deadlines *deadlines)
{
    free(deadlines->items);
    *deadlines = (struct deadlines){.limit = 0};
}

static void put(struct deadlines *deadlines, size_t heap_index, struct deadline item)
{
    deadlines->items[heap_index] = item;
    *item.heap_index = heap_index;
}

/* Stores item at the vacant heap_index, or closer to the root if the heap order requires it. */
static void sift_up(struct deadlines *deadlines, size_t heap_index, struct deadline item)
{
    while (heap_index > 0 && item.at.ns < deadlines->items[(heap_index - 1) / 2].at.ns) {
        put(deadlines, heap_index, deadlines->items[(heap_index - 1) / 2]);
        heap_index = (heap_index - 1) / 2;
    }
    put(deadlines, heap_index, item);
}

/* Stores item at the vacant heap_index, or closer to the leaves if the heap order requires it. */
static void sift_down(struct deadlines *deadlines, size_t heap_index, struct deadline item)
{
    const struct deadline *items = deadlines->items;

    for (size_t child = 2 * heap_index + 1; child < deadlines->count; child = 2 * heap_index + 1) {
        if (child + 1 < deadlines->count && items[child + 1].at.ns < items[child].at.ns) {
            child++;
        }
        if (item.at.ns <= items[child].at.ns) {
            break;
        }
        put(deadlines, heap_index, items[child]);
        heap_index = child;
    }
    put(deadlines, heap_index, item);
}

int deadlines_add(struct deadlines *deadlines, struct ms_instant at, size_t *heap_index)
{
    if (deadlines->count == deadlines->limit) {
        return MS_EFULL;
    }
    sift_up(deadlines, deadlines->count++, (struct deadline){.at = at, .heap_index = heap_index});
    return MS_OK;
}

void deadlines_remove(struct deadlines *deadlines, size_t heap_index)
{
    struct deadline last;

    assert(heap_index < deadlines->count);
    last = deadlines->items[--deadlines->count];
    if (heap_index == deadlines->count) {
        return;
    }
    if (heap_index > 0 && last.at.ns < deadlines->items[(heap_index - 1) / 2].at.ns) {
        sift_up(deadlines, heap_index, last);
    } else {
        sift_down(deadlines, heap_index, last);
    }
}

const struct deadline *deadlines_first(const struct deadlines *deadlines)
{
    return deadlines->count > 0 ? &deadlines->items[0] : NULL;
}
