/*
 * Memory engine: the in-memory storage engine for the key-value state. It implements the write side
 * of common/memdb/layout.h.
 *
 * The data is stored in an LMDB environment in shared memory. The environment outlives this
 * process, and other processes read it concurrently. Writing to an unallocated page of the mapped
 * file would raise SIGBUS if the tmpfs is full. File space is therefore allocated in advance, which
 * fails with an error code instead.
 */
#ifndef METASTORE_STORAGED_ENGINE_MEMORY_ENGINE_H
#define METASTORE_STORAGED_ENGINE_MEMORY_ENGINE_H

#include <stdint.h>

#include "common/base/err.h"
#include "storaged/engine/engine.h"

/*
 * Creates an empty store (revision 1, no entries applied) in `directory`, which must exist and be
 * empty. Returns MS_ENOSPC if the initial pages cannot be allocated.
 */
int memory_engine_create(const char *directory, uint64_t limit_bytes, struct engine **out,
                         struct ms_err *err);

/*
 * Returns the descriptor of the engine's file, and the length of the file up to its last used page.
 * Copying that range yields a complete store as of the last commit. The descriptor is borrowed and
 * valid until the engine is closed. Call this function only while no batch is open.
 */
void memory_engine_file(struct engine *engine, int *fd, uint64_t *len_bytes);

/*
 * Opens the store that an earlier process left in `directory`, as of the store's last commit.
 * Returns MS_ENOENT if there is no store, or if a snapshot was only partly installed into it.
 * Returns MS_ECORRUPT if the layout is not recognized.
 */
int memory_engine_open(const char *directory, uint64_t limit_bytes, struct engine **out,
                       struct ms_err *err);

/*
 * Returns the file size that the most recent engine batch needed. The size is available even if
 * that batch failed to begin.
 */
uint64_t memory_engine_wanted_bytes(const struct engine *engine);

struct memory_quota;

/*
 * Makes the engine's file count toward `quota` (see space.h) until the engine is closed. `quota` is
 * borrowed, and may be NULL.
 */
void memory_engine_set_quota(struct engine *engine, struct memory_quota *quota);

#endif
