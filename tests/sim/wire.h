/*
 * Deep copies of entries and messages, which simulate encoding and decoding.
 *
 * The Raft cores and all copies share one allocator that counts live allocations, so each run can
 * check for leaks.
 */
#ifndef METASTORE_TESTS_SIM_WIRE_H
#define METASTORE_TESTS_SIM_WIRE_H

#include "raftd/core/raft.h"

extern const struct raft_alloc wire_alloc;
/* Returns the number of live allocations from wire_alloc. */
long wire_live(void);

/* Returns a deep copy of the entries. */
struct raft_slice wire_copy_entries(const struct raft_entry *entries, size_t count);

/* Makes a deep copy of a message, without its responses. */
void wire_copy_message(const struct raft_message *message, struct raft_message *out);
/* Returns a new buffer with a copy of the bytes, and stores the address of the copy in *out. */
struct raft_buffer *wire_copy_bytes(const void *bytes, size_t len_bytes, uint8_t **out);

#endif
