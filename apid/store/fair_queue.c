#include "apid/store/fair_queue.h"

int fair_queue_init(struct fair_queue *queue)
{
    ms_queue_init(&queue->by_age);
    return ms_heap_reserve(&queue->turns, FAIR_QUEUE_FLOWS);
}

void fair_queue_fini(struct fair_queue *queue)
{
    ms_heap_fini(&queue->turns);
}

static struct fair_item *first_item(const struct fair_flow *flow)
{
    return MS_QUEUE_FIRST(&flow->items, struct fair_item, node);
}

static bool has_space(const struct fair_queue *queue)
{
    return queue->admitted_cost < FAIR_QUEUE_WINDOW || queue->admitted_cost < queue->urgent_cost;
}

bool fair_queue_add(struct fair_queue *queue, struct fair_item *item)
{
    struct fair_flow *flow = &queue->flows[item->flow];

    if (item->is_urgent) {
        queue->urgent_cost += item->cost;
        return true;
    }
    if (queue->waiting_count == 0 && has_space(queue)) {
        queue->admitted_cost += item->cost;
        return true;
    }
    if (flow->turn.key == 0) {
        ms_queue_init(&flow->items);
        flow->turn.key = queue->virtual_time + item->cost;
        (void)ms_heap_add(&queue->turns, &flow->turn); /* The space is reserved. */
    }
    ms_queue_append(&flow->items, &item->node);
    ms_queue_append(&queue->by_age, &item->age_node);
    queue->waiting_count++;
    return false;
}

/* If the item is the first of its flow, the next one starts at the virtual time next_start. */
static void end_wait(struct fair_queue *queue, struct fair_item *item, uint64_t next_start)
{
    struct fair_flow *flow = &queue->flows[item->flow];
    const bool was_first = item == first_item(flow);
    const struct fair_item *next;

    ms_queue_remove(&item->node);
    ms_queue_remove(&item->age_node);
    queue->waiting_count--;
    next = first_item(flow);
    if (next == NULL) {
        ms_heap_remove(&queue->turns, &flow->turn);
        flow->turn.key = 0;
    } else if (was_first) {
        ms_heap_set_key(&queue->turns, &flow->turn, next_start + next->cost);
    }
}

struct fair_item *fair_queue_admit(struct fair_queue *queue)
{
    struct ms_heap_node *turn = ms_heap_first(&queue->turns);
    struct fair_item *item;

    if (turn == NULL || !has_space(queue)) {
        return NULL;
    }
    if (queue->age_credit > 0) {
        item = MS_QUEUE_FIRST(&queue->by_age, struct fair_item, age_node);
        queue->age_credit -= item->cost;
    } else {
        item = first_item(MS_CONTAINER_OF(turn, struct fair_flow, turn));
        queue->age_credit += item->cost;
        queue->virtual_time = turn->key;
    }
    queue->admitted_cost += item->cost;
    end_wait(queue, item, queue->flows[item->flow].turn.key);
    return item;
}

void fair_queue_remove(struct fair_queue *queue, struct fair_item *item)
{
    if (ms_queue_is_linked(&item->node)) {
        end_wait(queue, item, queue->virtual_time);
    } else if (item->is_urgent) {
        queue->urgent_cost -= item->cost;
    } else {
        queue->admitted_cost -= item->cost;
    }
    item->cost = 0;
}
