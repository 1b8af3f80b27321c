/*
 * History size: tracks how many bytes old MVCC versions occupy, by revision.
 *
 * When a change overwrites or deletes a key, the old version becomes history. That version can be
 * removed once the store is compacted to the revision of the change. Revisions are grouped into
 * ranges, and a counter for each range (a bucket) holds the bytes that became history within that
 * range.
 *
 * The buckets are stored as metadata records in the same engine commit as the changes. They are
 * therefore identical on every node and survive restarts.
 */
#ifndef METASTORE_STORAGED_STATE_MACHINE_HISTORY_SIZE_H
#define METASTORE_STORAGED_STATE_MACHINE_HISTORY_SIZE_H

#include <stddef.h>
#include <stdint.h>

#include "common/base/err.h"
#include "storaged/engine/engine.h"

#define HISTORY_SIZE_BUCKETS_MAX 64
/*
 * A bucket counts the history bytes of a range of revisions. A new bucket is started once the
 * newest bucket has counted this many bytes.
 */
#define HISTORY_SIZE_BUCKET_BYTES (UINT64_C(256) << 10)
/* Overhead of one key version in a snapshot, in addition to its key and value. */
#define HISTORY_SIZE_VERSION_BYTES 56

/* One key is sampled each time that the store or its history has grown by this many bytes. */
#define HISTORY_SIZE_SAMPLE_BYTES (UINT64_C(128) << 10)
#define HISTORY_SIZE_SAMPLES      32
#define HISTORY_SIZE_PREFIX_BYTES 96

struct history_size_bucket {
    uint64_t revision; /* last revision that the bucket covers */
    /*
     * total size of the key versions that were overwritten or deleted in the revisions that this
     * bucket covers
     */
    uint64_t bytes;
};

struct history_size {
    size_t count;
    /*
     * history sizes of the revision ranges (buckets) that no longer grow, in ascending order of
     * revision
     */
    struct history_size_bucket buckets[HISTORY_SIZE_BUCKETS_MAX];
    struct history_size_bucket open; /* newest bucket, which is still growing */
    /* total size of the history, which is the sum of all buckets */
    uint64_t bytes;
    uint64_t dropped_bytes; /* size of the history compacted since startup */
    uint64_t stored_bytes;  /* total size of the versions written since startup */
    /* true if the `buckets` array has changed since it was last written to the engine */
    bool buckets_changed;
    bool open_changed;
    /* The printable beginnings of the last sampled keys, in a ring. They are not stored. */
    char samples[HISTORY_SIZE_SAMPLES][HISTORY_SIZE_PREFIX_BYTES];
    uint64_t sample_count;
    uint64_t unsampled_bytes;
};

/*
 * Loads the stored history sizes from the engine, if there are any. Each size covers one range of
 * revisions (a bucket). Returns MS_ECORRUPT for an invalid record, or an engine error.
 */
int history_size_load(struct history_size *history_size, struct engine *engine, struct ms_err *err);

/* Writes the changed buckets to the engine's open batch. */
int history_size_store(struct history_size *history_size, struct engine *engine,
                       struct ms_err *err);

/* Writes the records of all buckets to a sink. Returns the sink's error on failure. */
int history_size_export(const struct history_size *history_size, const struct engine_sink *sink,
                        struct ms_err *err);

/*
 * Adds `bytes` to the size of the MVCC history. `bytes` is the total size of the key versions that
 * a change overwrote or deleted. `revision` is the revision of that change, and must be the newest
 * revision.
 */
void history_size_add(struct history_size *history_size, uint64_t revision, uint64_t bytes);

/* Notes that a change of `key` has added `bytes` to the store or to its history. */
void history_size_sample(struct history_size *history_size, struct ms_bytes key, uint64_t bytes);

/*
 * Writes the longest prefix that ends in a slash and has most of the recently written bytes, or ""
 * if there is none. It is printable ASCII.
 */
void history_size_main_prefix(const struct history_size *history_size,
                              char dst[static HISTORY_SIZE_PREFIX_BYTES]);

/*
 * Returns the current size of the MVCC history plus the bytes that history compaction has removed
 * since startup. This total grows whenever data is overwritten or deleted.
 */
static inline uint64_t history_size_replaced_bytes(const struct history_size *history_size)
{
    return history_size->bytes + history_size->dropped_bytes;
}

/* Returns the size of the history after `revision`, rounded up to whole buckets. */
uint64_t history_size_after(const struct history_size *history_size, uint64_t revision);

/*
 * Stops counting the history at or below `revision`. Call this function after a history compaction.
 */
void history_size_drop(struct history_size *history_size, uint64_t revision);

/*
 * Returns the lowest revision to compact to so that at most bytes_max bytes of history remain.
 * Returns 0 if the history is already that small.
 */
uint64_t history_size_compaction_target(const struct history_size *history_size,
                                        uint64_t bytes_max);

#endif
