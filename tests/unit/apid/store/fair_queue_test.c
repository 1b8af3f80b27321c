/*
 * Tests the order in which the fair queue admits items, with generated costs and cancellations.
 */
#include "apid/store/fair_queue.h"

#include <criterion/criterion.h>
#include <stdlib.h>

enum {
    FLOWS = 5,
    ITEMS = 4000,
    COST_MAX = 128
};

static struct fair_queue queue;
static struct fair_item items[FLOWS][ITEMS];

/* Each flow has larger items than the previous one, and adds them all before the next flow. */
static void add_all(unsigned *seed)
{
    for (uint32_t flow = 0; flow < FLOWS; flow++) {
        for (size_t i = 0; i < ITEMS; i++) {
            items[flow][i] = (struct fair_item){.flow = flow,
                                                .cost = 1 + (uint32_t)rand_r(seed) %
                                                                (COST_MAX >> (FLOWS - 1 - flow))};
            cr_assert_not(fair_queue_add(&queue, &items[flow][i]));
            if (rand_r(seed) % 4 == 0) {
                fair_queue_remove(&queue, &items[flow][(size_t)rand_r(seed) % (i + 1)]);
            }
        }
    }
}

Test(fair_queue, busy_flows_get_equal_work_in_their_own_order)
{
    cr_assert_eq(fair_queue_init(&queue), MS_OK);
    for (unsigned round = 0, seed = 1; round < 5; round++) {
        struct fair_item whole_window = {.cost = FAIR_QUEUE_WINDOW};
        const struct fair_item *last[FLOWS] = {0};
        long served[FLOWS] = {0};
        struct fair_item *item;

        cr_assert(fair_queue_add(&queue, &whole_window));
        add_all(&seed);
        cr_assert(fair_queue_add(&queue, &(struct fair_item){.cost = 0}));
        cr_assert_null(fair_queue_admit(&queue));
        fair_queue_remove(&queue, &whole_window);
        while ((item = fair_queue_admit(&queue)) != NULL) {
            served[item->flow] += item->cost;
            cr_assert(item->cost > 0 && (last[item->flow] == NULL || item > last[item->flow]));
            cr_assert_leq(labs(served[item->flow] - served[FLOWS - 1]), COST_MAX);
            last[item->flow] = item;
            fair_queue_remove(&queue, item);
        }
        cr_assert(queue.waiting_count == 0 && queue.admitted_cost == 0);
    }
    fair_queue_fini(&queue);
}
