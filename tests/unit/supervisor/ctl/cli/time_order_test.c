/*
 * Tests which times have a place in the log, with clocks that are wrong for a while.
 */
#include "supervisor/ctl/cli/time_order.h"

#include <criterion/criterion.h>

#include "tests/support/seed.h"

#define READINGS 30
#define START_S  100000

/* Returns the number of readings that precede a time, or -1 if the time is ambiguous. */
static int place_of(struct time_order *order, uint64_t time_s)
{
    struct ms_err err;
    int place = 0;

    if (time_order_check(order, time_s, "the test", &err) != MS_OK) {
        return -1;
    }
    for (size_t i = 0; i < order->count; i++) {
        place += order->readings[i].time_s < time_s;
    }
    return place;
}

Test(time_order, a_time_has_its_real_place_or_none)
{
    uint64_t random = test_seed("time_order");

    for (size_t round = 0; round < 500; round++) {
        /* The clock is wrong in the readings from `first` to `last`, by more than they span. */
        const size_t first = 1 + test_random_below(&random, READINGS - 2);
        const size_t last = first + test_random_below(&random, READINGS - 1 - first);
        const int64_t error_s = (int64_t)(round % 3 * 1000) - 1000;
        struct time_order order = {};
        uint64_t real_s[READINGS];
        struct ms_err err;

        for (size_t i = 0; i < READINGS; i++) {
            real_s[i] = (i > 0 ? real_s[i - 1] : START_S) + test_random_below(&random, 10);
            cr_assert_eq(time_order_add(
                             &order, real_s[i] + (i >= first && i <= last ? (uint64_t)error_s : 0),
                             i, i, &err),
                         MS_OK);
        }
        for (uint64_t time_s = START_S; time_s < real_s[READINGS - 1] + 10; time_s++) {
            const int place = place_of(&order, time_s);
            int real = 0;

            while (real < READINGS && real_s[real] < time_s) {
                real++;
            }
            cr_assert(place == real || place == -1);
            /* A wrong clock affects only one side of it, and a right one affects nothing. */
            if (error_s == 0 || (error_s > 0 ? real < (int)first : real > (int)last + 1)) {
                cr_assert_eq(place, real);
            }
        }
        free(order.readings);
    }
}

Test(time_order, the_skew_between_two_leaders_affects_only_the_second_that_is_repeated)
{
    struct time_order order = {};
    struct ms_err err;

    for (const uint64_t *at = (const uint64_t[]){100, 101, 100, 500, 0}; *at != 0; at++) {
        cr_assert_eq(time_order_add(&order, *at, 1, 1, &err), MS_OK);
    }
    cr_assert_eq(place_of(&order, 100), 0);
    cr_assert_eq(place_of(&order, 101), -1);
    cr_assert_eq(place_of(&order, 102), 3);
    free(order.readings);
}
