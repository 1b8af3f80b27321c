/*
 * Slab allocator for large numbers of small, long-lived objects. It keeps them separate from
 * short-lived heap allocations, which avoids fragmentation.
 *
 * Each block holds slots of one size. A block is returned to the operating system when all of its
 * slots are free.
 */
#ifndef METASTORE_APID_WATCH_SLAB_H
#define METASTORE_APID_WATCH_SLAB_H

#include <stddef.h>

#include "common/base/queue.h"

/*
 * Slot sizes are multiples of SLAB_STEP_BYTES. Objects larger than the largest slot are allocated
 * with malloc().
 */
#define SLAB_STEP_BYTES 8
#define SLAB_SIZES      64

struct slab {
    struct ms_queue blocks[SLAB_SIZES]; /* Blocks that have a free slot, indexed by size class. */
};

/* Initializes an empty slab allocator. */
void slab_init(struct slab *slab);

/* Allocates size_bytes, aligned for pointers and 64-bit integers. Returns NULL if out of memory. */
void *slab_alloc(struct slab *slab, size_t size_bytes);

/* Frees memory from slab_alloc(). size_bytes must be the size that was requested. */
void slab_free(struct slab *slab, void *memory, size_t size_bytes);

#endif
