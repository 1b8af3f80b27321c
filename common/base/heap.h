/*
 * Intrusive binary min-heap, for use as a priority queue.
 *
 * The node is embedded in the caller's object and tracks its own position, so any node can be
 * removed or given a new key in logarithmic time. The heap never frees a node.
 */
#ifndef METASTORE_COMMON_BASE_HEAP_H
#define METASTORE_COMMON_BASE_HEAP_H

#include <stddef.h>
#include <stdint.h>

#include "common/base/err.h"

struct ms_heap_node {
    uint64_t key; /* set by the caller; the node with the lowest key comes first */
    size_t index; /* index of this node in the ms_heap.nodes array */
};

/* A zeroed struct is an empty heap. */
struct ms_heap {
    /* owned array of node pointers; callers are allowed to iterate over it */
    struct ms_heap_node **nodes;
    size_t count;
    size_t capacity;
    /*
     * Orders two nodes that have equal keys. Returns true if node `a` comes first. If this callback
     * is NULL, the order of such nodes is unspecified.
     */
    bool (*break_tie)(const void *ctx, const struct ms_heap_node *a, const struct ms_heap_node *b);
    const void *ctx;
};

/* Frees the array, but not the nodes. The heap is empty afterwards and can be used again. */
void ms_heap_fini(struct ms_heap *heap);

/*
 * Allocates space for `count` nodes, so that ms_heap_add() cannot fail while the heap holds fewer
 * nodes. Returns MS_ENOMEM on failure.
 */
int ms_heap_reserve(struct ms_heap *heap, size_t count);

/* Adds a node whose key is set. Returns MS_ENOMEM if the heap cannot grow. */
int ms_heap_add(struct ms_heap *heap, struct ms_heap_node *node);

/* Removes a node, which must be in the heap. */
void ms_heap_remove(struct ms_heap *heap, struct ms_heap_node *node);

/* Changes the key of a node, which must be in the heap. */
void ms_heap_set_key(struct ms_heap *heap, struct ms_heap_node *node, uint64_t key);

/* Restores the heap order in linear time, after the caller has changed node keys directly. */
void ms_heap_rebuild(struct ms_heap *heap);

/* Returns the first node without removing it, or NULL if the heap is empty. */
static inline struct ms_heap_node *ms_heap_first(const struct ms_heap *heap)
{
    return heap->count > 0 ? heap->nodes[0] : NULL;
}

#endif
