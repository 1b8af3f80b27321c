/*
 * Space management for the memory engine's file: enforces the memory limit and allocates pages
 * before they are used.
 *
 * Writing to a mapped page that tmpfs cannot back kills the process with SIGBUS. Pages are
 * therefore allocated in steps, ahead of the used part of the file. These preallocated pages (the
 * reserve) also let deletes, compaction and already accepted writes succeed after the store is
 * reported as full.
 */
#ifndef METASTORE_STORAGED_ENGINE_MEMORY_SPACE_H
#define METASTORE_STORAGED_ENGINE_MEMORY_SPACE_H

#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>

#include <lmdb.h>

#include "common/base/err.h"

/*
 * A limit on the total size of the files of several memory engines. Files in tmpfs count toward the
 * cgroup's memory limit, and the kernel kills a process that exceeds that limit. The quota makes a
 * write fail with an error before that happens.
 */
struct memory_quota {
    uint64_t max_bytes;
    /*
     * Total allocated size of the engines' files. This field is atomic because snapshot
     * installation grows a file on another thread.
     */
    _Atomic uint64_t used_bytes;
};

struct memory_space {
    /* The quota that reserved_bytes is charged to (borrowed), or NULL if there is no quota. */
    struct memory_quota *quota;
    /*
     * Reads the free list. It keeps its reader slot, because LMDB frees a slot with two unordered
     * stores, one of which could overwrite what the slot's next owner has stored.
     */
    MDB_txn *txn;
    MDB_env *env;         /* Borrowed. */
    uint64_t limit_bytes; /* The store is full when used_bytes exceeds this limit. */
    uint64_t map_bytes;   /* Size of the memory map, which is the maximum file size. */
    /* Size of the leading part of the file for which space has been allocated. */
    uint64_t reserved_bytes;
    uint64_t used_bytes; /* Upper bound on the bytes in use. Exact after memory_space_measure(). */
    uint64_t wanted_bytes; /* File size that the last memory_space_ensure() call asked for. */
    /* Number of LMDB commits since memory_space_measure() last measured the memory usage. */
    uint32_t unmeasured_commits;
    uint64_t unmeasured_bytes; /* The most that those commits can have used. */
    /* True if the file system had no space to preallocate more of the file. */
    bool cannot_grow;
    /* True if the file cannot grow and also has too few free pages. */
    bool exhausted;
    bool full;
};

/* Returns true if size_bytes is so large that the exact usage matters for the history's limit. */
static inline bool memory_space_is_tight(const struct memory_space *space, uint64_t size_bytes)
{
    return size_bytes > space->limit_bytes / 2;
}

/*
 * Returns the size of the LMDB memory map to use for a given memory limit. The part of the map
 * above the limit uses only address space, not memory.
 */
uint64_t memory_space_map_bytes(uint64_t limit_bytes);

/* Returns the size of the largest map that the resource limits of this process allow. */
uint64_t memory_space_map_bytes_max(void);

/*
 * Initializes `space` for an open LMDB environment and preallocates the first pages of its file.
 * Returns MS_ENOSPC if no pages can be preallocated.
 */
int memory_space_init(struct memory_space *space, MDB_env *env, uint64_t limit_bytes,
                      uint64_t map_bytes, struct ms_err *err);

/*
 * Ensures that a write transaction can use up to need_bytes of new pages. Call this before the
 * transaction begins. Returns MS_ENOSPC if that much space cannot be guaranteed.
 */
int memory_space_ensure(struct memory_space *space, uint64_t need_bytes, struct ms_err *err);

/*
 * Updates the memory usage figures after an LMDB commit. The call is cheap while the file size is
 * well below the memory limit.
 */
void memory_space_committed(struct memory_space *space);

/*
 * Counts the free pages to compute the exact usage. Also retries preallocating file space if an
 * earlier attempt failed.
 */
int memory_space_measure(struct memory_space *space, struct ms_err *err);

/*
 * Makes the file's allocated bytes count toward `quota`, and no longer toward the previous quota.
 * Pass NULL for no quota.
 */
void memory_space_set_quota(struct memory_space *space, struct memory_quota *quota);

/* Releases the quota and the reader slot. Call it before closing the environment. */
void memory_space_fini(struct memory_space *space);

#endif
