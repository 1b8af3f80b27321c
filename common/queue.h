/*
 * queue: an intrusive doubly linked list, for things that wait in the order they came.
 *
 * A node is part of the thing that waits, so adding and removing allocate nothing and cannot fail.
 * A node that is in no queue is all zero.
 */
#ifndef METASTORE_COMMON_QUEUE_H
#define METASTORE_COMMON_QUEUE_H

#include <assert.h>
#include <stdbool.h>
#include <stddef.h>

struct ms_queue_node {
    struct ms_queue_node *next;
    struct ms_queue_node *prev;
};

/* head.next is the oldest. Must be initialised, and must not move while nodes are in it. */
struct ms_queue {
    struct ms_queue_node head;
};

/* The struct that contains the node as its given member. */
#define MS_QUEUE_OWNER(node, type, member) ((type *)(void *)((char *)(node)-offsetof(type, member)))

static inline void ms_queue_init(struct ms_queue *queue)
{
    queue->head.next = &queue->head;
    queue->head.prev = &queue->head;
}

static inline bool ms_queue_is_linked(const struct ms_queue_node *node)
{
    return node->next != NULL;
}

static inline bool ms_queue_is_empty(const struct ms_queue *queue)
{
    return queue->head.next == &queue->head;
}

static inline void ms_queue_append(struct ms_queue *queue, struct ms_queue_node *node)
{
    assert(!ms_queue_is_linked(node));
    node->next = &queue->head;
    node->prev = queue->head.prev;
    queue->head.prev->next = node;
    queue->head.prev = node;
}

static inline void ms_queue_remove(struct ms_queue_node *node)
{
    assert(ms_queue_is_linked(node));
    node->prev->next = node->next;
    node->next->prev = node->prev;
    node->next = NULL;
    node->prev = NULL;
}

/* The oldest, or NULL. */
static inline struct ms_queue_node *ms_queue_first(const struct ms_queue *queue)
{
    return ms_queue_is_empty(queue) ? NULL : queue->head.next;
}

/* The one behind node, or NULL. */
static inline struct ms_queue_node *ms_queue_next(const struct ms_queue *queue,
                                                  const struct ms_queue_node *node)
{
    return node->next == &queue->head ? NULL : node->next;
}

/* Appends all of from to queue, in order; from is empty afterwards. */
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
