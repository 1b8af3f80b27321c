/*
 * Tests the order of the intrusive list and the macros that iterate over it.
 */
#include "common/base/queue.h"

#include <criterion/criterion.h>

struct item {
    int number;
    struct ms_queue_node node;
};

Test(queue, iterates_from_the_front)
{
    struct item items[] = {{.number = 1}, {.number = 2}, {.number = 3}, {.number = 4}};
    struct ms_queue queue;
    int digits = 0;

    ms_queue_init(&queue);
    cr_assert_null(MS_QUEUE_FIRST(&queue, struct item, node));
    ms_queue_prepend(&queue, &items[0].node);
    ms_queue_append(&queue, &items[1].node);
    ms_queue_prepend(&queue, &items[2].node);
    ms_queue_append(&queue, &items[3].node);
    ms_queue_remove(&items[1].node);
    cr_assert_eq(MS_QUEUE_FIRST(&queue, struct item, node), &items[2]);
    MS_QUEUE_FOR_EACH(item, &queue, const struct item, node) {
        digits = 10 * digits + item->number;
    }
    cr_assert_eq(digits, 314);
}
