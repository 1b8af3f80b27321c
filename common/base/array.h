/*
 * Growth of heap-allocated arrays and byte buffers.
 *
 * The caller keeps a pointer and a capacity, both zero at first, and releases the array with
 * free(). The capacity doubles, so appending takes amortized constant time.
 */
#ifndef METASTORE_COMMON_BASE_ARRAY_H
#define METASTORE_COMMON_BASE_ARRAY_H

#include <stddef.h>

#include "common/base/err.h"

/*
 * Ensures that the array *items can hold `wanted` elements. `items` is the address of the array
 * pointer, and `capacity` is the address of its size in elements. The array may move. If allocation
 * fails, returns MS_ENOMEM and leaves *items and *capacity unchanged. The macro evaluates its
 * arguments more than once.
 */
#define MS_ARRAY_RESERVE(items, capacity, wanted) \
    ((wanted) <= *(capacity)                      \
         ? MS_OK                                  \
         : ms_array_grow((items), (capacity), (wanted), sizeof(typeof(**(items)))))

/* Reallocates the array for MS_ARRAY_RESERVE(). Use that macro instead of calling this directly. */
int ms_array_grow(void *items, size_t *capacity, size_t wanted, size_t item_bytes);

/* Compares two uint64_t values in ascending order, for qsort() and bsearch(). */
int ms_array_compare_u64(const void *left, const void *right);

#endif
