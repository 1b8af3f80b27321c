/*
 * handover: shows the race detector that memory passes from one thread to another.
 *
 * For work that goes through a library's queue. The queue orders the two threads, but the detector
 * cannot see that in a library that was built without it. One instruction on either side.
 */
#ifndef METASTORE_COMMON_TSAN_ANNOTATIONS_H
#define METASTORE_COMMON_TSAN_ANNOTATIONS_H

#include <stdatomic.h>
#include <stdint.h>

struct ms_tsan_sync {
    _Atomic uint32_t releases;
};

/* The last thing that the giving thread does with what it gives. */
static inline void ms_tsan_release(struct ms_tsan_sync *sync)
{
    (void)atomic_fetch_add_explicit(&sync->releases, 1, memory_order_release);
}

/* The first thing that the taking thread does, once the queue has told it to. */
static inline void ms_tsan_acquire(struct ms_tsan_sync *sync)
{
    (void)atomic_load_explicit(&sync->releases, memory_order_acquire);
}

#endif
