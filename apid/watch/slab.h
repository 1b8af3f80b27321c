/*
 * pool: memory for millions of small things that stay, apart from what comes and goes around them.
 *
 * Slots of one size lie together in a block, and a block goes back to the system when none of its
 * slots is in use.
 */
#ifndef METASTORE_APID_WATCH_SLAB_H
#define METASTORE_APID_WATCH_SLAB_H

#include <stddef.h>

#include "common/queue.h"

/* Slots are multiples of POOL_STEP_BYTES; what is longer than the longest comes from malloc. */
#define SLAB_STEP_BYTES 8
#define SLAB_SIZES      64

struct slab {
    struct ms_queue blocks[SLAB_SIZES]; /* those with a free slot, by the size of their slots */
};

void slab_init(struct slab *slab);

/* Memory of that size, aligned for pointers and 64-bit numbers; NULL: there is none. */
void *slab_alloc(struct slab *slab, size_t size_bytes);

/* Gives it back; size_bytes is what it was taken with. */
void slab_free(struct slab *slab, void *memory, size_t size_bytes);

#endif
