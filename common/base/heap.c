/*
 * The heap is an array of node pointers. The children of position i are at 2i + 1 and 2i + 2, and
 * no child comes before its parent.
 */
#include "common/base/heap.h"

#include <assert.h>
#include <stdlib.h>

#include "common/base/array.h"

void ms_heap_fini(struct ms_heap *heap)
{
    free(heap->nodes);
    *heap = (struct ms_heap){.break_tie = heap->break_tie, .ctx = heap->ctx};
}

int ms_heap_reserve(struct ms_heap *heap, size_t count)
{
    return MS_ARRAY_RESERVE(&heap->nodes, &heap->capacity, count);
}

static inline bool is_before(const struct ms_heap *heap, const struct ms_heap_node *a,
                             const struct ms_heap_node *b)
{
    if (a->key != b->key) {
        return a->key < b->key;
    }
    return heap->break_tie != NULL && heap->break_tie(heap->ctx, a, b);
}

static void put(struct ms_heap *heap, size_t at, struct ms_heap_node *node)
{
    heap->nodes[at] = node;
    node->index = at;
}

/*
 * Finds the place for `node` by moving the empty array slot `at` toward the root, as far as the
 * heap order requires. Returns the slot's final index.
 */
static inline size_t sift_up(struct ms_heap *heap, size_t at, const struct ms_heap_node *node)
{
    while (at > 0 && is_before(heap, node, heap->nodes[(at - 1) / 2])) {
        put(heap, at, heap->nodes[(at - 1) / 2]);
        at = (at - 1) / 2;
    }
    return at;
}

/*
 * Finds the place for `node` by moving the empty array slot `at` toward the leaves, as far as the
 * heap order requires. Returns the slot's final index.
 */
static size_t sift_down(struct ms_heap *heap, size_t at, const struct ms_heap_node *node)
{
    for (size_t child = 2 * at + 1; child < heap->count; child = 2 * at + 1) {
        if (child + 1 < heap->count &&
            is_before(heap, heap->nodes[child + 1], heap->nodes[child])) {
            child++;
        }
        if (!is_before(heap, heap->nodes[child], node)) {
            break;
        }
        put(heap, at, heap->nodes[child]);
        at = child;
    }
    return at;
}

/*
 * Stores `node` in the empty array slot `at`, and moves the node up or down as the heap order
 * requires.
 */
static void place(struct ms_heap *heap, size_t at, struct ms_heap_node *node)
{
    put(heap, sift_down(heap, sift_up(heap, at, node), node), node);
}

int ms_heap_add(struct ms_heap *heap, struct ms_heap_node *node)
{
    if (ms_heap_reserve(heap, heap->count + 1) != MS_OK) {
        return MS_ENOMEM;
    }
    put(heap, sift_up(heap, heap->count++, node), node);
    return MS_OK;
}

void ms_heap_remove(struct ms_heap *heap, struct ms_heap_node *node)
{
    struct ms_heap_node *last;

    assert(node->index < heap->count && heap->nodes[node->index] == node);
    last = heap->nodes[--heap->count];
    if (last != node) {
        place(heap, node->index, last);
    }
}

void ms_heap_set_key(struct ms_heap *heap, struct ms_heap_node *node, uint64_t key)
{
    node->key = key;
    place(heap, node->index, node);
}

void ms_heap_rebuild(struct ms_heap *heap)
{
    for (size_t at = heap->count / 2; at-- > 0;) {
        struct ms_heap_node *node = heap->nodes[at];

        put(heap, sift_down(heap, at, node), node);
    }
}
