#include "raftd/storage/allocator.h"

#include <stdlib.h>

static void *allocate(void *ctx, size_t len_bytes)
{
    (void)ctx;
    return malloc(len_bytes);
}

static void release(void *ctx, void *memory)
{
    (void)ctx;
    free(memory);
}

const struct raft_alloc allocator_malloc = {.alloc = allocate, .free = release};
