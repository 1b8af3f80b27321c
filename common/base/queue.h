/*
 * Intrusive doubly linked list, usually used as a FIFO queue.
 *
 * The node is embedded in the queued object, so insertion and removal never allocate and cannot
 * fail. A node that is not in a queue is all zero.
 */
#ifndef METASTORE_COMMON_BASE_QUEUE_H
#define METASTORE_COMMON_BASE_QUEUE_H

#include <assert.h>
#include <stddef.h>

#include "common/base/types.h"

struct ms_queue_node {
    struct ms_queue_node *next;
    struct ms_queue_node *prev;
};

/*
 * head.next is the first node. A queue must be initialized with ms_queue_init() and must not be
 * moved in memory afterwards.
 */
struct ms_queue {
    struct ms_queue_node head;
};

/* Returns the struct that embeds the first node as `member`, or NULL if the queue is empty. */
#define MS_QUEUE_FIRST(queue, type, member) \
    ((type *)ms_queue_owner_or_null(ms_queue_first(queue), offsetof(type, member)))

/*
 * Declares the variable `item` and loops over the queue's structs in order. The loop body must not
 * remove `item` from the queue.
 */
#define MS_QUEUE_FOR_EACH(item, queue, type, member)                          \
    for (type *item = MS_QUEUE_FIRST(queue, type, member); item != NULL;      \
         item = ms_queue_owner_or_null(ms_queue_next((queue), &item->member), \
                                       offsetof(type, member)))

/*
 * Returns the address that is offset_bytes before `node`, or NULL if `node` is NULL. This is a
 * helper for MS_QUEUE_FIRST() and MS_QUEUE_FOR_EACH().
 */
static inline void *ms_queue_owner_or_null(struct ms_queue_node *node, size_t offset_bytes)
{
    return node == NULL ? NULL : (char *)node - offset_bytes;
}

/* Initializes an empty queue. */
static inline void ms_queue_init(struct ms_queue *queue)
{
    queue->head.next = &queue->head;
    queue->head.prev = &queue->head;
}

/* Returns true if node is currently in a queue. */
static inline bool ms_queue_is_linked(const struct ms_queue_node *node)
{
    return node->next != NULL;
}

/* Returns true if the queue has no nodes. */
static inline bool ms_queue_is_empty(const struct ms_queue *queue)
{
    return queue->head.next == &queue->head;
}

/* Adds node, which must not be in a queue, at the end of the queue. */
static inline void ms_queue_append(struct ms_queue *queue, struct ms_queue_node *node)
{
    assert(!ms_queue_is_linked(node));
    node->next = &queue->head;
    node->prev = queue->head.prev;
    queue->head.prev->next = node;
    queue->head.prev = node;
}

/* Adds node, which must not be in a queue, at the front of the queue. */
static inline void ms_queue_prepend(struct ms_queue *queue, struct ms_queue_node *node)
{
    assert(!ms_queue_is_linked(node));
    node->next = queue->head.next;
    node->prev = &queue->head;
    queue->head.next->prev = node;
    queue->head.next = node;
}

/* Removes node from the queue that contains it. */
static inline void ms_queue_remove(struct ms_queue_node *node)
{
    assert(ms_queue_is_linked(node));
    node->prev->next = node->next;
    node->next->prev = node->prev;
    node->next = NULL;
    node->prev = NULL;
}

/* Returns the first node, or NULL if the queue is empty. */
static inline struct ms_queue_node *ms_queue_first(const struct ms_queue *queue)
{
    return ms_queue_is_empty(queue) ? NULL : queue->head.next;
}

/* Returns the node after `node`, or NULL at the end of the queue. */
static inline struct ms_queue_node *ms_queue_next(const struct ms_queue *queue,
                                                  const struct ms_queue_node *node)
{
    return node->next == &queue->head ? NULL : node->next;
}

/* Moves all nodes of `from` to the end of queue, preserving their order. */
static inline void ms_queue_append_all(struct ms_queue *queue, struct ms_queue *from)
{
    if (ms_queue_is_empty(from)) {
        return;
    }
    from->head.next->prev = queue->head.prev;
    queue->head.prev->next = from->head.next;
    from->head.prev->next = &queue->head;
    queue->head.prev = from->head.prev;
    ms_queue_init(from);
}

#endif
