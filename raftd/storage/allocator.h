/*
 * The allocator that raftd and its lookup helper give to the Raft core and the peer transport.
 */
#ifndef METASTORE_RAFTD_STORAGE_ALLOCATOR_H
#define METASTORE_RAFTD_STORAGE_ALLOCATOR_H

#include "raftd/core/raft.h"

/* Calls malloc() and free(). */
extern const struct raft_alloc allocator_malloc;

#endif
