/*
 * Slab allocator. Each block is aligned to its size, so a slot's block can be computed from the
 * slot's address.
 */
#include "apid/watch/slab.h"

#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>

#define BLOCK_BYTES ((size_t)1 << 20)

struct slot {
    struct slot *next;
};

struct block {
    struct ms_queue_node node; /* Linked into slab->blocks unless the block is full. */
    struct slot *free;         /* List of freed slots. */
    /*
     * Offset of the first slot that has never been used. The memory pages beyond this offset are
     * untouched, so they need no physical memory.
     */
    size_t fresh_at;
    size_t used;
};

void slab_init(struct slab *slab)
{
    for (size_t i = 0; i < SLAB_SIZES; i++) {
        ms_queue_init(&slab->blocks[i]);
    }
}

/*
 * Returns the size class for an object. A result of SLAB_SIZES or more means that the object is too
 * large for any slot.
 */
static size_t size_class(size_t size_bytes)
{
    return (size_bytes + SLAB_STEP_BYTES - 1) / SLAB_STEP_BYTES - 1;
}

static struct block *create(void)
{
    uint8_t *all =
        mmap(NULL, 2 * BLOCK_BYTES, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    size_t before;
    struct block *block;

    if (all == MAP_FAILED) {
        return NULL;
    }
    before = (BLOCK_BYTES - (uintptr_t)all % BLOCK_BYTES) % BLOCK_BYTES;
    block = (struct block *)(void *)(all + before);
    /* Unmap the alignment padding. A failure only wastes address space. */
    if (before > 0) {
        (void)munmap(all, before);
    }
    (void)munmap(all + before + BLOCK_BYTES, BLOCK_BYTES - before);
    block->fresh_at = (sizeof(*block) + SLAB_STEP_BYTES - 1) / SLAB_STEP_BYTES * SLAB_STEP_BYTES;
    return block;
}

static bool is_full(const struct block *block, size_t slot_bytes)
{
    return block->free == NULL && block->fresh_at + slot_bytes > BLOCK_BYTES;
}

void *slab_alloc(struct slab *slab, size_t size_bytes)
{
    const size_t size = size_class(size_bytes);
    const size_t slot_bytes = (size + 1) * SLAB_STEP_BYTES;
    struct ms_queue_node *node;
    struct block *block;
    void *memory;

    if (size >= SLAB_SIZES) {
        return malloc(size_bytes);
    }
    node = ms_queue_first(&slab->blocks[size]);
    block = node != NULL ? MS_CONTAINER_OF(node, struct block, node) : create();
    if (block == NULL) {
        return NULL;
    }
    if (node == NULL) {
        ms_queue_append(&slab->blocks[size], &block->node);
    }
    if (block->free != NULL) {
        memory = block->free;
        block->free = block->free->next;
    } else {
        memory = (uint8_t *)block + block->fresh_at;
        block->fresh_at += slot_bytes;
    }
    block->used++;
    if (is_full(block, slot_bytes)) {
        ms_queue_remove(&block->node);
    }
    return memory;
}

void slab_free(struct slab *slab, void *memory, size_t size_bytes)
{
    const size_t size = size_class(size_bytes);
    struct slot *slot = memory;
    struct block *block;

    if (size >= SLAB_SIZES) {
        free(memory);
        return;
    }
    block = (struct block *)(void *)((uint8_t *)memory - (uintptr_t)memory % BLOCK_BYTES);
    slot->next = block->free;
    block->free = slot;
    if (!ms_queue_is_linked(&block->node)) {
        ms_queue_append(&slab->blocks[size], &block->node);
    }
    if (--block->used == 0) {
        ms_queue_remove(&block->node);
        (void)munmap(block, BLOCK_BYTES);
    }
}
