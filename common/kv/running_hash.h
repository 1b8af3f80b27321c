/*
 * The running hash: a hash of every change to a key since the latest state check began. Members
 * compare it in their health reports, which finds a diverged write without reading the store or
 * writing to the log.
 *
 * It exists only in memory. A member that lacks it, after a restart or a snapshot installation,
 * requests a state check, and that check restarts the hash on all members.
 *
 * Under load, two members rarely report the same applied index. A report therefore also has the
 * hash at the last multiple of 4, of 16, of 64 and so on. Members whose indexes are close have the
 * finer of these marks in common, and a lagging member still shares the coarser ones.
 */
#ifndef METASTORE_COMMON_KV_RUNNING_HASH_H
#define METASTORE_COMMON_KV_RUNNING_HASH_H

#include <stddef.h>
#include <stdint.h>

#include "common/base/types.h"

/* The coarsest mark moves every 262,144 entries, which takes longer than a report at any load. */
#define MS_RUNNING_HASH_MARKS 10

/* All fields are 64 bits wide, so that the struct can be copied word by word. */
struct ms_running_hash {
    raft_index round; /* the entry that began the state check; 0 if the member has no hash */
    raft_index applied;
    /* 1 if the member's state came from a snapshot, and no state check has confirmed it since */
    uint64_t is_copy;
    uint64_t marks[MS_RUNNING_HASH_MARKS]; /* the hash at each ms_running_hash_index() */
};

#define MS_RUNNING_HASH_WORDS (sizeof(struct ms_running_hash) / sizeof(uint64_t))

/* Returns the log index that a mark belongs to, or 0 if that index precedes the state check. */
static inline raft_index ms_running_hash_index(const struct ms_running_hash *hash, size_t mark)
{
    const raft_index index = hash->applied >> (2 * mark) << (2 * mark);

    return hash->round != 0 && index >= hash->round ? index : 0;
}

/* Records that `value` is the hash after the entry at `index`. Call it for every entry. */
static inline void ms_running_hash_advance(struct ms_running_hash *hash, raft_index index,
                                           uint64_t value)
{
    hash->applied = index;
    for (size_t mark = 0; mark < MS_RUNNING_HASH_MARKS; mark++, index /= 4) {
        hash->marks[mark] = value;
        if (index % 4 != 0) {
            break;
        }
    }
}

#endif
