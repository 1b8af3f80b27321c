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

Test(fair_queue, busy_flows_get_at_least_half_an_equal_share_in_their_own_order)
{
    cr_assert_eq(fair_queue_init(&queue), MS_OK);
    for (unsigned round = 0, seed = 1; round < 5; round++) {
        struct fair_item whole_window = {.cost = FAIR_QUEUE_WINDOW};
        const struct fair_item *last[FLOWS] = {0};
        long served[FLOWS] = {0};
        long total = 0;
        struct fair_item *item;

        cr_assert(fair_queue_add(&queue, &whole_window));
        add_all(&seed);
        cr_assert_null(fair_queue_admit(&queue));
        fair_queue_remove(&queue, &whole_window);
        while ((item = fair_queue_admit(&queue)) != NULL) {
            served[item->flow] += item->cost;
            cr_assert(item->cost > 0 && (last[item->flow] == NULL || item > last[item->flow]));
            total += item->cost;
            for (size_t flow = 0; flow < FLOWS; flow++) {
                cr_assert(ms_queue_is_empty(&queue.flows[flow].items) ||
                          served[flow] >= total / (2L * FLOWS) - 2L * COST_MAX);
            }
            last[item->flow] = item;
            fair_queue_remove(&queue, item);
        }
        cr_assert(queue.waiting_count == 0 && queue.admitted_cost == 0);
    }
    fair_queue_fini(&queue);
}

enum {
    CLIENTS = 900,
    LARGE_COST = 6000
};

/* Sends its next item as soon as the previous one is admitted or canceled. */
static struct client {
    struct fair_item item;
    uint64_t admit_by; /* a value of admitted_work */
} clients[CLIENTS];

static uint64_t waiting_work;
static uint64_t admitted_work;

static void send_next(struct client *client, uint32_t flows, unsigned *seed)
{
    const uint32_t cost_max = client < &clients[3] ? LARGE_COST : 20;

    waiting_work -= client->item.cost;
    fair_queue_remove(&queue, &client->item);
    client->item = (struct fair_item){.flow = (uint32_t)rand_r(seed) % flows,
                                      .cost = 1 + (uint32_t)rand_r(seed) % cost_max};
    client->admit_by = admitted_work + 2 * (waiting_work + LARGE_COST);
    waiting_work += client->item.cost;
    cr_assert_not(fair_queue_add(&queue, &client->item));
}

Test(fair_queue, an_item_waits_for_at_most_twice_the_work_ahead_of_it_plus_two_items)
{
    struct fair_item whole_window = {.cost = FAIR_QUEUE_WINDOW};
    unsigned seed = 1;

    cr_assert_eq(fair_queue_init(&queue), MS_OK);
    cr_assert(fair_queue_add(&queue, &whole_window));
    for (size_t i = 0; i < CLIENTS; i++) {
        send_next(&clients[i], 1, &seed);
    }
    fair_queue_remove(&queue, &whole_window);
    for (uint32_t flows = 1; flows <= FAIR_QUEUE_FLOWS; flows *= 2) {
        for (size_t step = 0; step < 20000; step++) {
            struct client *client = MS_CONTAINER_OF(fair_queue_admit(&queue), struct client, item);
            struct client *other = &clients[rand_r(&seed) % CLIENTS];

            cr_assert(admitted_work <= client->admit_by && admitted_work <= other->admit_by);
            admitted_work += client->item.cost;
            send_next(client, flows, &seed);
            if (step % 50 == 0) {
                send_next(other, flows, &seed);
            }
        }
    }
    fair_queue_fini(&queue);
}

Test(fair_queue, urgent_items_never_wait_and_leave_half_of_the_capacity)
{
    struct fair_item flood = {.cost = 3 * FAIR_QUEUE_WINDOW, .is_urgent = true};

    cr_assert_eq(fair_queue_init(&queue), MS_OK);
    for (size_t i = 0; i < 4; i++) {
        items[0][i].cost = FAIR_QUEUE_WINDOW;
        cr_assert_eq(fair_queue_add(&queue, &items[0][i]), i == 0);
    }
    cr_assert(fair_queue_add(&queue, &flood));
    cr_assert_eq(fair_queue_admit(&queue), &items[0][1]);
    cr_assert_eq(fair_queue_admit(&queue), &items[0][2]);
    cr_assert_null(fair_queue_admit(&queue));
    fair_queue_remove(&queue, &flood);
    fair_queue_remove(&queue, &items[0][0]);
    cr_assert_null(fair_queue_admit(&queue));
    fair_queue_fini(&queue);
}
