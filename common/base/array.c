/*
 * Grows an array by doubling its capacity.
 */
#include "common/base/array.h"

#include <stdint.h>
#include <stdlib.h>
#include <string.h>

/* Approximate size of an array's first allocation. */
#define INITIAL_BYTES 4096

int ms_array_grow(void *items, size_t *capacity, size_t wanted, size_t item_bytes)
{
    size_t count = *capacity > 0 ? *capacity : (INITIAL_BYTES + item_bytes - 1) / item_bytes;
    void *array;
    void *grown;

    if (wanted > SIZE_MAX / 2) {
        return MS_ENOMEM;
    }
    while (count < wanted) {
        count *= 2;
    }
    /*
     * `items` can be the address of a pointer of any type. Reading that pointer through a void **
     * would break C's aliasing rules, so use memcpy().
     */
    memcpy(&array, items, sizeof(array));
    grown = reallocarray(array, count, item_bytes);
    if (grown == NULL) {
        return MS_ENOMEM;
    }
    memcpy(items, &grown, sizeof(grown));
    *capacity = count;
    return MS_OK;
}

int ms_array_compare_u64(const void *left, const void *right)
{
    const uint64_t a = *(const uint64_t *)left;
    const uint64_t b = *(const uint64_t *)right;

    return (a > b) - (a < b);
}
