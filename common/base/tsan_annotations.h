/*
 * ThreadSanitizer annotations for memory that passes between threads through a library's work
 * queue.
 *
 * The queue synchronizes the two threads, but ThreadSanitizer cannot observe this synchronization
 * when the library is not instrumented. These functions add a release/acquire pair, at the cost of
 * one instruction on each side.
 */
#ifndef METASTORE_COMMON_BASE_TSAN_ANNOTATIONS_H
#define METASTORE_COMMON_BASE_TSAN_ANNOTATIONS_H

#include <stdatomic.h>
#include <stdint.h>

struct ms_tsan_sync {
    _Atomic uint32_t releases;
};

/*
 * Publishes the calling thread's writes. The sending thread calls this after its last access to the
 * shared memory.
 */
static inline void ms_tsan_release(struct ms_tsan_sync *sync)
{
    (void)atomic_fetch_add_explicit(&sync->releases, 1, memory_order_release);
}

/*
 * Acquires the sending thread's writes. The receiving thread calls this after dequeuing the work
 * and before accessing the shared memory.
 */
static inline void ms_tsan_acquire(struct ms_tsan_sync *sync)
{
    (void)atomic_load_explicit(&sync->releases, memory_order_acquire);
}

#endif
