/*
 * Shares the capacity for writes between flows, which are tenants and other client connections.
 *
 * The Raft log is first in, first out, so a write waits for all that were proposed before it. This
 * queue therefore admits only a window of work at a time. The other items wait, and are admitted so
 * that every flow gets the same amount of work (Golestani, "A self-clocked fair queueing scheme for
 * broadband applications", 1994). The items of one flow keep their order. The queue does no I/O.
 *
 * Among many flows, an equal share can be too small for a large item to meet its deadline. Half of
 * the work is therefore admitted in order of arrival, and charged to its flow. An item thus waits
 * for at most twice the work that was waiting when it arrived, plus two items.
 */
#ifndef METASTORE_APID_STORE_FAIR_QUEUE_H
#define METASTORE_APID_STORE_FAIR_QUEUE_H

#include "common/base/heap.h"
#include "common/base/queue.h"

#define FAIR_QUEUE_FLOWS 5120

/*
 * Items are admitted while those in progress cost less than this. A small write costs 4. The window
 * is about 10 ms of work for a small machine, and allows 50,000 writes per second if a commit
 * takes 20 ms. It grows to the cost of the urgent items in progress, so that these cannot take
 * more than half of the capacity from the others.
 */
#define FAIR_QUEUE_WINDOW 4096

struct fair_item {
    uint32_t flow;             /* Less than FAIR_QUEUE_FLOWS. */
    uint32_t cost;             /* At least 1. */
    bool is_urgent;            /* An urgent item never waits. */
    struct ms_queue_node node; /* Linked while the item waits. */
    struct ms_queue_node age_node;
};

struct fair_flow {
    struct ms_queue items;
    struct ms_heap_node
        turn; /* Its key is the first item's virtual finish time, or 0 without items. */
};

/* Starts zeroed. */
struct fair_queue {
    uint64_t admitted_cost; /* Does not include urgent_cost. */
    uint64_t urgent_cost;
    int64_t age_credit; /* The work admitted by turn, minus the work admitted by age. */
    struct ms_queue by_age;
    uint64_t virtual_time;
    size_t waiting_count;
    struct ms_heap turns;
    struct fair_flow flows[FAIR_QUEUE_FLOWS];
};

/* Allocates all the memory that the queue needs. Returns MS_ENOMEM. */
int fair_queue_init(struct fair_queue *queue);

/* Frees that memory. The items belong to the caller. */
void fair_queue_fini(struct fair_queue *queue);

/* Returns true if the item is admitted at once. Otherwise fair_queue_admit() returns it later. */
bool fair_queue_add(struct fair_queue *queue, struct fair_item *item);

/* Admits the next waiting item. Returns NULL if there is none, or if the window is full. */
struct fair_item *fair_queue_admit(struct fair_queue *queue);

/* Removes a waiting or an admitted item. A second call does nothing. */
void fair_queue_remove(struct fair_queue *queue, struct fair_item *item);

#endif
