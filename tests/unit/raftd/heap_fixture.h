/*
 * Test fixture: an allocator for the Raft core that uses malloc and free.
 */
#ifndef METASTORE_TESTS_UNIT_RAFTD_HEAP_FIXTURE_H
#define METASTORE_TESTS_UNIT_RAFTD_HEAP_FIXTURE_H

#include <stdlib.h>

#include "raftd/core/raft.h"

/* Allocates with malloc. */
static inline void *heap_alloc(void *ctx, size_t len_bytes)
{
    (void)ctx;
    return malloc(len_bytes);
}

/* Frees memory from heap_alloc. */
static inline void heap_free(void *ctx, void *memory)
{
    (void)ctx;
    free(memory);
}

static const struct raft_alloc heap = {.alloc = heap_alloc, .free = heap_free};

#endif
