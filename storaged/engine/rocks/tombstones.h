/*
 * Decides when to purge RocksDB's tombstones, which are the markers of deleted rows.
 *
 * An iterator steps over every tombstone until a RocksDB compaction has carried it to the last
 * level, and only a large amount of writes starts those. The engine therefore starts a manual
 * compaction of a key range in three cases:
 *
 *   - Reads of the range have spent as long on tombstones as a small compaction takes.
 *   - Physical compaction has ended, and about half of all versions have been deleted since the
 *     last purge. The purge then rewrites no more rows than were deleted, even on a busy store.
 *   - The store is quiet, and a column family has many tombstones for the number of keys.
 *
 * RocksDB's collector that marks files with many deletions is not used. It sees nothing before a
 * flush, and under steady updates it would mark every flushed file, whether or not reads suffer.
 */
#ifndef METASTORE_STORAGED_ENGINE_ROCKS_TOMBSTONES_H
#define METASTORE_STORAGED_ENGINE_ROCKS_TOMBSTONES_H

#include <pthread.h>

#include "common/base/clock.h"
#include "common/kv/kv.h"
#include "storaged/engine/rocks/layout.h"
#include "storaged/librocksdb/db.h"

/* Number of ranges that are tracked. A further one replaces the one that has cost the least. */
#define ROCKS_TOMBSTONE_RANGES 8

/* Longer bounds are shortened, which widens the range. */
#define ROCKS_TOMBSTONE_BOUND_BYTES 256

/* A range is purged once reads have stepped over this many of its tombstones. */
#define ROCKS_TOMBSTONE_STEPS 16384

/* A store is quiet after this time without a commit. */
#define ROCKS_TOMBSTONE_QUIET_MS 900

struct rocks_tombstone_range {
    uint64_t steps; /* 0 if this struct is unused. */
    size_t cf;
    size_t first_bytes;
    size_t last_bytes;
    uint8_t first[ROCKS_TOMBSTONE_BOUND_BYTES];
    uint8_t last[ROCKS_TOMBSTONE_BOUND_BYTES + 1];
};

/* Initially zero, except for the mutex. */
struct rocks_tombstones {
    pthread_mutex_t mutex; /* Protects `ranges`. The rest belongs to the engine's thread. */
    struct rocks_tombstone_range ranges[ROCKS_TOMBSTONE_RANGES];
    /* Rows deleted since each column family was last purged as a whole. The engine adds to it. */
    uint64_t deleted[ROCKS_LAYOUT_CF_COUNT];
    uint64_t purged_to; /* The compact revision when the versions were last purged as a whole. */
    uint64_t commits;   /* As of the last decision. */
    struct ms_instant committed_at;
    struct rocks_tombstone_range purged; /* Holds the bounds of the last purge. */
    struct ms_instant started_at;        /* Of the running purge, or 0. */
    struct ms_instant resume_at;
};

struct rocks_tombstone_facts {
    struct ms_instant now;
    uint64_t commits;
    struct ms_store_meta meta;
    bool is_vacuumed;   /* True if physical compaction has nothing left to delete. */
    bool is_compacting; /* True while any manual compaction runs. */
    bool may_compact;
};

/*
 * Records that a read of `range` has returned `rows` rows, and stepped over `steps` tombstones. An
 * empty range->last means that there is no upper bound. Any thread may call this function.
 */
void rocks_tombstones_note(struct rocks_tombstones *tombstones, const struct rocks_range *range,
                           uint64_t rows, uint64_t steps);

/*
 * Returns true if the caller should now compact *out, whose bounds stay valid until that has ended.
 * Call this function at every tick and when physical compaction ends. It performs no I/O and reads
 * no clock.
 */
bool rocks_tombstones_decide(struct rocks_tombstones *tombstones,
                             const struct rocks_tombstone_facts *facts, struct rocks_range *out);

#endif
