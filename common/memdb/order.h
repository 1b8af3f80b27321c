/*
 * Memory barriers between LMDB's writer and its readers.
 *
 * A reader takes no lock. It stores the ID of the newest commit in its slot of the reader table,
 * and copies the root from one of two alternating meta pages. LMDB orders only the publication of a
 * commit, with a barrier in the writer and address dependencies in the reader. These rules add the
 * rest, and tests/ordering/ verifies them:
 *
 *   - The writer has a full fence between a commit and its next transaction. A reader has one after
 *     it has begun, and then checks that its commit is still the newest. If so, the writer has not
 *     begun to overwrite that meta page, and will see the slot before it reuses a page.
 *   - A reader releases before it clears its slot, so its last read precedes the reuse of a page.
 *     The writer's side is ordered because its writes depend on what it read from the slot.
 */
#ifndef METASTORE_COMMON_MEMDB_ORDER_H
#define METASTORE_COMMON_MEMDB_ORDER_H

#include <stdatomic.h>

/* ThreadSanitizer does not support fences, and cannot see LMDB's own accesses. */
#ifdef __SANITIZE_THREAD__
#include <sanitizer/tsan_interface.h>
#define MS_MEMDB_FENCE(order, annotation, env) annotation(env)
#else
#define MS_MEMDB_FENCE(order, annotation, env) ((void)(env), atomic_thread_fence(order))
#endif

/* Orders earlier reads of the LMDB environment `env` before later accesses. */
static inline void ms_memdb_acquire(void *env)
{
    MS_MEMDB_FENCE(memory_order_acquire, __tsan_acquire, env);
}

/* Orders earlier accesses before later writes. */
static inline void ms_memdb_release(void *env)
{
    MS_MEMDB_FENCE(memory_order_release, __tsan_release, env);
}

/* Orders all earlier accesses before all later ones. */
static inline void ms_memdb_fence(void *env)
{
    MS_MEMDB_FENCE(memory_order_seq_cst, __tsan_acquire, env);
}

#endif
