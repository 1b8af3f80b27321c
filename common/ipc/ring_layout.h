/*
 * Shared memory layout of a ring. Only ring.c and the tests that corrupt rings use this header.
 *
 *   0                    struct ms_ring_region, zeros up to MS_RING_HEADER_BYTES
 *   MS_RING_HEADER_BYTES the data area, which holds records without gaps, modulo its size:
 *
 *     0  8        length of the record, without this field and the padding
 *     8  length   the record
 *     .. 0 to 7   padding, so that the next one is aligned
 *
 * head and tail count bytes since the ring was created. They never wrap; only their offsets in the
 * data area do. Pending records are in [head, tail), which never exceeds the capacity.
 *
 * The index `origin` is at the start of the data area. The producer moves it to tail while the ring
 * is empty, so a ring with little traffic uses only its first pages, which stay in the CPU's cache.
 *
 * The data area is mapped twice, so it must start and end on a page boundary. Its size is the
 * capacity, rounded up to the largest page size.
 */
#ifndef METASTORE_COMMON_IPC_RING_LAYOUT_H
#define METASTORE_COMMON_IPC_RING_LAYOUT_H

#include <stdatomic.h>
#include <stdint.h>

#define MS_RING_MAGIC        UINT64_C(0x474e4952534d0001)
#define MS_RING_VERSION      1
#define MS_RING_PAGE_BYTES   65536u /* the largest page size of Linux on amd64 and arm64 */
#define MS_RING_HEADER_BYTES MS_RING_PAGE_BYTES
#define MS_RING_RECORD_ALIGN 8u
#define MS_RING_CACHE_LINE   64

struct ms_ring_region {
    /* These fields are written only once, by ms_ring_create(). */
    uint64_t magic;
    uint64_t version;
    uint64_t capacity_bytes;
    uint64_t generation;

    /*
     * Fields that the producer writes and fields that the consumer writes are on separate cache
     * lines.
     */
    /* written by the consumer; all bytes before this position are free for reuse */
    alignas(MS_RING_CACHE_LINE) _Atomic uint64_t head;
    /* written by the producer; all bytes before this position are visible to the consumer */
    alignas(MS_RING_CACHE_LINE) _Atomic uint64_t tail;
    /* written by the producer before a record, and published together with it */
    _Atomic uint64_t origin;
    /* Wakeup flags. Each is set by the waiting side and can be cleared by either side. */
    alignas(MS_RING_CACHE_LINE) _Atomic uint32_t consumer_sleeps;
    alignas(MS_RING_CACHE_LINE) _Atomic uint32_t producer_waits;
};

static_assert(sizeof(struct ms_ring_region) <= MS_RING_HEADER_BYTES,
              "the ring header must fit in one page");
static_assert(ATOMIC_LLONG_LOCK_FREE == 2 && ATOMIC_INT_LOCK_FREE == 2,
              "atomics must be lock-free to work across processes");

#endif
