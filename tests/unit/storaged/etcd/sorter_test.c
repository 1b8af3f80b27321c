/*
 * Tests the sorter with items that fit in memory, and with items that need many runs.
 */
#include "storaged/etcd/sorter.h"

#include <criterion/criterion.h>

#include "common/be.h"

/* STRIDE and the numbers of items have no common factor, so each item is added exactly once. */
#define STRIDE 7919

/* Items with this many consecutive numbers have the same key, and are ordered by their value. */
#define SAME_KEY 3

static size_t value_bytes_of(uint32_t number)
{
    return number % 100 == 0 ? SORTER_ITEM_BYTES_MAX - sizeof(number)
                             : sizeof(number) + number % 50;
}

static int add(struct sorter *sorter, uint32_t number, struct ms_err *err)
{
    static uint8_t value[SORTER_ITEM_BYTES_MAX];
    uint8_t key[sizeof(number)];

    ms_be_put_u32(key, number / SAME_KEY);
    ms_be_put_u32(value, number);
    return sorter_add(sorter, (struct v3_span){key, sizeof(key)},
                      (struct v3_span){value, value_bytes_of(number)}, err);
}

static int expect_next(void *ctx, struct v3_span key, struct v3_span value, struct ms_err *err)
{
    uint32_t *next = ctx;
    const uint32_t number = (*next)++;

    return ms_be_get_u32(key.data) == number / SAME_KEY && ms_be_get_u32(value.data) == number &&
                   value.len_bytes == value_bytes_of(number)
               ? MS_OK
               : ms_err_set(err, MS_ECORRUPT, 0, "item %u is wrong", number);
}

static void sort(uint32_t count, size_t memory_bytes)
{
    struct sorter *sorter;
    struct ms_err err = {0};
    int rc = sorter_create("/tmp", memory_bytes, &sorter, &err);

    for (uint32_t i = 0; rc == MS_OK && i < count; i++) {
        rc = add(sorter, i * STRIDE % count, &err);
    }
    cr_assert_eq(rc, MS_OK, "%s", err.text);
    for (int scan = 0; scan < 2; scan++) {
        uint32_t next = 0;

        cr_assert_eq(sorter_scan(sorter, expect_next, &next, &err), MS_OK, "%s", err.text);
        cr_assert_eq(next, count);
    }
    sorter_destroy(sorter);
}

Test(sorter, sorts_in_memory)
{
    sort(0, SORTER_MEMORY_BYTES_MIN);
    sort(1000, 1 << 20);
}

Test(sorter, merges_runs)
{
    sort(20000, SORTER_MEMORY_BYTES_MIN);
    sort(20000, 200000);
}

Test(sorter, reports_an_unusable_scratch_directory)
{
    struct sorter *sorter;
    struct ms_err err;

    cr_assert_eq(sorter_create("/dev/null", SORTER_MEMORY_BYTES_MIN, &sorter, &err), MS_OK);
    cr_assert_eq(add(sorter, 0, &err), MS_OK);
    cr_assert_eq(add(sorter, 100, &err), MS_EIO);
    cr_assert_not_null(strstr(err.text, "temporary file in /dev/null"), "%s", err.text);
    sorter_destroy(sorter);
}
