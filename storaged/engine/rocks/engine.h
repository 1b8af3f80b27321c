/*
 * RocksDB engine: the on-disk storage engine for the key-value state. It supports data sets larger
 * than memory and restarts quickly. See layout.h for the data layout.
 *
 * The Raft log serves as the engine's write-ahead log. An engine commit is visible immediately, but
 * becomes durable only with the next background flush. After a crash, the engine reverts to the
 * last flush, and the Raft log is replayed from there. The flushed state includes at least the
 * entries up to engine_stats.durable_applied.
 */
#ifndef METASTORE_STORAGED_ENGINE_ROCKS_ENGINE_H
#define METASTORE_STORAGED_ENGINE_ROCKS_ENGINE_H

#include <stdint.h>

#include "common/base/err.h"
#include "storaged/engine/engine.h"
#include "storaged/librocksdb/db.h"

struct rocks_engine_options {
    /* Database directory, which is created if missing. Its parent directory must exist. */
    const char *directory;
    struct rocks_tuning tuning;
    uint64_t reserve_bytes; /* See ms_disk_reserve_bytes(). */
    /*
     * A flush is due when the number of applied but unflushed log entries reaches flush_entries. A
     * flush is also due flush_seconds after the first of those entries was applied.
     */
    uint64_t flush_entries;
    uint64_t flush_seconds;
    /*
     * Memory limit for one write batch. A command that changes many keys, such as a range delete,
     * is written in parts if it would exceed this limit. A snapshot export also sorts within this
     * limit.
     */
    uint64_t batch_bytes_max;
    /*
     * If true, an existing store is opened for inspection. Nothing is modified, and the caller must
     * not start a write batch.
     */
    bool read_only;
    /*
     * Set this option to a writable directory in order to open a database on a read-only disk (see
     * rocks_options.overlay_dir). If this option is set, the engine reports that it is full. It
     * still applies log entries, but keeps their changes only in memory.
     */
    const char *overlay_dir;
    /* Where to create checkpoints, or NULL for none. The string must outlive the engine. */
    const char *checkpoint_dir;
};

#define ROCKS_ENGINE_CACHE_BYTES        (UINT64_C(128) << 20)
#define ROCKS_ENGINE_WRITE_BUFFER_BYTES (UINT64_C(16) << 20)
#define ROCKS_ENGINE_JOBS               2
#define ROCKS_ENGINE_BLOOM_BITS         10
#define ROCKS_ENGINE_FLUSH_ENTRIES      50000
#define ROCKS_ENGINE_FLUSH_SECONDS      60

/* Fills *out with the default options for an engine in `directory`. */
void rocks_engine_defaults(const char *directory, struct rocks_engine_options *out);

/*
 * Creates an empty store (revision 1, no entries applied) in a directory that is empty or missing.
 * Returns MS_EEXIST if a store already exists, or an error of rocks_open().
 */
int rocks_engine_create(const struct rocks_engine_options *options, struct engine **out,
                        struct ms_err *err);

/*
 * Opens the existing store, in its state as of the last flush or graceful shutdown. Returns
 * MS_ENOENT if there is no complete store, MS_ECORRUPT if the store is corrupt or has an unknown
 * layout, or an error of rocks_open(). With read_only, returns MS_EUNAVAILABLE if a crash
 * interrupted the commit of a large batch.
 */
int rocks_engine_open(const struct rocks_engine_options *options, struct engine **out,
                      struct ms_err *err);

/*
 * Sets *out to the applied entry that rocks_engine_open() would find. Truncates a torn write at the
 * end of the MANIFEST if the rest reaches min_applied, but changes nothing else. Returns the errors
 * of rocks_engine_open().
 */
int rocks_engine_peek(const struct rocks_engine_options *options, raft_index min_applied,
                      struct ms_log_position *out, struct ms_err *err);

/*
 * Applies new tuning options to an open engine. See rocks_retune(). Call this on the thread that
 * owns the engine.
 */
int rocks_engine_retune(struct engine *engine, const struct rocks_tuning *tuning,
                        struct ms_err *err);

/*
 * Returns RocksDB's statistics for an open engine. The call takes a few microseconds and must be
 * made on the thread that owns the engine.
 */
void rocks_engine_library_stats(const struct engine *engine, struct rocks_stats *out);

/* Statistics of the key cache. The counters start when the engine is opened. */
struct rocks_engine_key_cache {
    uint64_t hits;
    uint64_t misses;
    uint64_t bytes;
};

/* Fills *out with the statistics of the key cache. */
void rocks_engine_key_cache(const struct engine *engine, struct rocks_engine_key_cache *out);

/*
 * Returns the number of flushes since the engine was opened. The engine counts a flush whenever it
 * sees that the applied index on disk has advanced.
 */
uint64_t rocks_engine_flushes(const struct engine *engine);

/*
 * Returns true while the engine is moving existing large values to their own column family (see
 * conversion.c).
 */
bool rocks_engine_is_converting(const struct engine *engine);

#endif
