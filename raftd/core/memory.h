/*
 * Arrays that back entry slices and message queues.
 *
 * A block is an append-only, reference-counted array of entries. Each slice holds a reference to
 * its block, so the same entries can be passed to storage, to peers and to the state machine
 * without copying. Later appends never modify the entries of an existing slice.
 */
#ifndef METASTORE_RAFTD_CORE_MEMORY_H
#define METASTORE_RAFTD_CORE_MEMORY_H

#include "raftd/core/raft.h"

/*
 * An append-only array of entries. Invariants: released <= used <= capacity, and each of
 * entries[released .. used - 1] holds a reference to its data.
 */
struct raft_block {
    struct raft_alloc alloc;
    size_t refs;
    size_t capacity;
    size_t used;
    /* Number of entries at the start of the block whose data has already been released. */
    size_t released;
    struct raft_entry entries[];
};

/* Allocates an empty block with one reference. Returns NULL if allocation fails. */
struct raft_block *core_block_create(const struct raft_alloc *alloc, size_t capacity);

/*
 * Drops a reference to the block, and frees the block if that was the last reference. Accepts NULL.
 */
void core_block_release(struct raft_block *block);
/*
 * Appends copies of the entries to the block, and takes a reference to the buffer that holds each
 * entry's data (the entry's `owner`). The block must have enough capacity.
 */
void core_block_append(struct raft_block *block, const struct raft_entry *entries, size_t count);
/*
 * Releases the data of the block's entries before array index `end`. Does nothing while any slice
 * references the block.
 */
void core_block_release_prefix(struct raft_block *block, size_t end);
/*
 * Returns a slice that holds a new reference to the block. If count is 0, returns an empty slice
 * without a reference.
 */
struct raft_slice core_block_slice(struct raft_block *block, size_t start, size_t count);

/* A queue of messages. Ownership of the whole array can be transferred by moving the pointer. */
struct message_list {
    struct raft_message *items; /* NULL, or an array allocated by core_list_reserve(). */
    size_t count;
};

/* Ensures capacity for `extra` more messages. Returns MS_ENOMEM if allocation fails. */
int core_list_reserve(const struct raft_alloc *alloc, struct message_list *list, size_t extra);
/* Appends a zeroed message and returns it. Capacity must have been reserved. */
struct raft_message *core_list_push(struct message_list *list);
/* Releases all messages and frees the array. */
void core_list_clear(const struct raft_alloc *alloc, struct message_list *list);

/* Returns the total length of the entries' data, in bytes. */
uint64_t core_entries_payload_bytes(const struct raft_entry *entries, size_t count);

#endif
