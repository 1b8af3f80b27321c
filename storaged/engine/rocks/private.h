/*
 * Internal definitions shared by the RocksDB engine's source files: engine.c (opening, batches),
 * housekeeping.c (ticks, statistics), batch.c (writing and measuring), staging.c (large batches),
 * read.c, range.c, write.c (changes, physical compaction), values.c (separated values),
 * history.c, conversion.c, count.c (the count index), view.c (reads on other threads) and
 * snapshot_io.c (snapshot export and installation).
 *
 * In identifiers, "vacuum" means physical compaction: deleting the revisions that history
 * compaction has made unreadable.
 */
#ifndef METASTORE_STORAGED_ENGINE_ROCKS_PRIVATE_H
#define METASTORE_STORAGED_ENGINE_ROCKS_PRIVATE_H

#include <stddef.h>
#include <stdint.h>

#include "common/base/clock.h"
#include "common/base/err.h"
#include "common/node/disk_policy.h"
#include "common/os/work_thread.h"
#include "storaged/engine/content_check.h"
#include "storaged/engine/engine.h"
#include "storaged/engine/rocks/change_map.h"
#include "storaged/engine/rocks/checkpoint.h"
#include "storaged/engine/rocks/count_index.h"
#include "storaged/engine/rocks/engine.h"
#include "storaged/engine/rocks/key_cache.h"
#include "storaged/engine/rocks/layout.h"
#include "storaged/engine/rocks/read_ahead.h"
#include "storaged/engine/rocks/tombstones.h"
#include "storaged/librocksdb/db.h"

/*
 * Cached result of the last lookup of a key's newest version. The cache is empty if key_bytes is 0.
 */
struct rocks_found {
    struct engine_rev rev; /* Revision 0 means that the key has no version. */
    size_t value_bytes;
    size_t key_bytes;
    uint8_t key[MS_KEY_BYTES_MAX];
};

/* Progress of moving existing large values to their own column family. See conversion.c. */
struct rocks_conversion {
    enum rocks_conversion_stage {
        ROCKS_CONVERSION_OFF, /* The cluster version does not allow separated values yet. */
        ROCKS_CONVERSION_SCANNING,
        /*
         * The scan is complete, but the old versions of the rewritten rows may still occupy disk
         * space.
         */
        ROCKS_CONVERSION_SCANNED,
        ROCKS_CONVERSION_DONE,
    } stage;
    uint64_t allowed_bytes; /* Bytes that the conversion may still scan in this tick. */
    /*
     * Bytes of values rewritten since the conversion last started a manual compaction. Their old
     * copies may still occupy disk space.
     */
    uint64_t replaced_bytes;
    bool was_needed; /* True if this process moved a value or resumed an earlier scan. */
    size_t next_bytes;
    uint8_t next[ROCKS_LAYOUT_KEY_BYTES_MAX]; /* Key of the next row to examine. */
};

/*
 * The RocksDB engine. It applies log entries in batches, and an engine commit writes one batch to
 * RocksDB. `batch` and `batch_index` are empty between batches. The two iterators are created on
 * demand and see the data of the last engine commit. They are destroyed at every engine commit and
 * every tick.
 */
struct rocks_engine {
    struct engine base;
    /*
     * The engine itself, unless this struct is a view. A view uses only `db`, its copy of `meta`,
     * its own iterators and buffers, and its owner's `counts`, `read_ahead` and `tombstones`.
     */
    struct rocks_engine *owner;
    size_t views;     /* Number of open views. */
    size_t old_views; /* Number of open views with an earlier compact revision. */
    struct rocks *db;
    struct rocks_batch *batch;
    /* The changes in `batch`, and a tombstone with revision 0 for each key that was not found. */
    struct rocks_change_map batch_index;
    /* Cache of the newest versions of keys, as of the newest engine commit. */
    struct rocks_key_cache key_cache;
    bool in_batch;
    bool is_staged; /* True if the current batch is written in parts. */
    /* If the batch is written in parts, the sequence number of the next part. */
    uint64_t next_part;
    uint64_t batch_bytes_max; /* See struct rocks_engine_options. */
    /*
     * Revision of the newest change, whether that change is already committed to the engine or
     * still in the current batch.
     */
    struct engine_rev last;
    struct rocks_iter *point_iter; /* Iterator over the versions of a single key. */
    struct rocks_iter *range_iter; /* Iterator over the versions of all keys. */
    /* Buffer for the upper bound of range_iter, which keeps a pointer to these bytes. */
    struct rocks_layout_key range_end;
    struct rocks_layout_meta meta;
    /* Cached result of the last key lookup in the current batch. */
    struct rocks_found found;
    struct rocks_layout_key seek_key; /* Scratch buffer for lookups. */
    uint8_t found_key[MS_KEY_BYTES_MAX];
    /* The value that the last lookup returned. It is released by the next lookup. */
    struct rocks_value held_value;
    struct rocks_read_ahead read_ahead;
    bool version_changed; /* True if the current batch writes the cluster version. */
    struct rocks_conversion conversion;
    /* Key counts. They include the changes in the current batch. */
    struct rocks_count_index counts;
    pthread_mutex_t counts_mutex; /* Held to change `counts`, and by scans to read it. */
    size_t splits_allowed;        /* Number of buckets of `counts` to split before the next tick. */
    size_t split_at; /* Position of the next bucket to split, if splits_allowed is not 0. */
    uint64_t commits;
    struct rocks_tombstones tombstones;
    /*
     * State of the current pass of physical compaction, which deletes compacted versions. The pass
     * scans the history up to the compact revision vacuum_bound, and has reached vacuum_at. It
     * deletes the tombstones at vacuum_bound itself only if vacuum_all is true. vacuum_done is true
     * once the pass is complete.
     */
    uint64_t vacuum_bound;
    bool vacuum_all;
    struct engine_rev vacuum_at;
    bool vacuum_done;
    /* A copy of meta.compacted_to for views, which is set before the rows are deleted. */
    _Atomic uint64_t vacuumed_to;
    /*
     * Number of open engine snapshots. Physical compaction pauses while any engine snapshot is
     * open.
     */
    size_t snapshots;
    struct content_check *install;
    /* Set while a checkpoint is being installed. `db` and `batch` are then NULL. */
    struct rocks_checkpoint_writer *installed_files;
    struct rocks_tuning opened_tuning; /* The tuning with which `db` was opened. */
    const char *checkpoint_dir;        /* See struct rocks_engine_options. */

    /*
     * Background thread that runs flushes, so that the thread that owns the engine does not wait
     * for the disk.
     */
    struct ms_work_thread flusher;
    /* flushes_requested and flushes_done differ while a background flush is waiting or running. */
    _Atomic uint64_t flushes_requested;
    _Atomic uint64_t flushes_done;
    /* A copy of the current revision for the background threads, while they flush or compact. */
    _Atomic uint64_t flush_revision;
    uint64_t flush_entries;
    uint64_t flush_ns;
    /* Applied index that was durable on disk when rocks_engine_measure() last ran. */
    raft_index durable_applied;
    /* The next flush is due flush_ns after this time. 0 if all applied entries are durable. */
    struct ms_instant dirty_since;
    uint64_t flushes; /* Number of flushes observed by rocks_engine_measure(). */

    /* As of the last rocks_engine_measure(). The claimed space is RocksDB's scratch space. */
    struct ms_disk_facts disk;
    /* Total size of the batches written since disk space was last measured. */
    uint64_t unmeasured_bytes;
    /* True if a manual RocksDB compaction was running when rocks_engine_measure() last ran. */
    bool compacting;
    bool has_failed;            /* True if a flush or compaction has failed since the last flush. */
    uint64_t background_errors; /* RocksDB's count of such failures, which never falls. */
    /*
     * True if the database is on a read-only disk and was opened through an overlay (see
     * readonly_overlay.h). Batches then need no disk space.
     */
    bool in_overlay;
};

/*
 * Returns the maximum number of bytes that one RocksDB compaction rewrites in a database of size
 * `bytes`.
 */
static inline uint64_t rocks_engine_rewritten_bytes(uint64_t bytes)
{
    return bytes < ROCKS_COMPACTION_BYTES ? bytes : ROCKS_COMPACTION_BYTES;
}

/*
 * Returns true if the file system had too little free space when rocks_engine_measure() last ran.
 */
static inline bool rocks_engine_is_full(const struct rocks_engine *engine)
{
    return !ms_disk_allows(MS_DISK_GROW, 0, engine->disk);
}

/*
 * Sets `err` to a message that contains the directory and the undecodable item `what`. Returns
 * MS_ECORRUPT.
 */
int rocks_engine_corrupt(const struct rocks_engine *engine, const char *what, struct ms_err *err);

/* Destroys the cached iterators, and releases engine->held_value. */
void rocks_engine_drop_iterators(struct rocks_engine *engine);

/* Writes a batch to RocksDB and clears the batch. Reports a full disk as MS_EIO. */
int rocks_engine_write(struct rocks_engine *engine, struct rocks_batch *batch, struct ms_err *err);

/*
 * Writes the engine's current batch to RocksDB together with engine->meta, and then clears the
 * batch.
 */
int rocks_engine_write_batch(struct rocks_engine *engine, struct ms_err *err);

/* The job of engine->flusher. `ctx` is the engine. */
void rocks_engine_run_flush(void *ctx);

/* Starts a flush in the background. */
void rocks_engine_start_flush(struct rocks_engine *engine);

/*
 * Starts a manual compaction as rocks_manual_compaction_start() does, and sets engine->compacting.
 * Returns false if none was started.
 */
bool rocks_engine_start_compaction(struct rocks_engine *engine, const struct rocks_range *range);

/* Refreshes the durable applied index and the disk space figures. */
int rocks_engine_measure(struct rocks_engine *engine, struct ms_err *err);

/* ---- staging.c ---- */

/* Returns true if a batch of this size must be written in parts to stay within the memory limit. */
bool rocks_engine_needs_staging(const struct rocks_engine *engine,
                                const struct engine_batch_size *size);

/*
 * A batch that is too large for memory is written in parts (a staged batch). This function stores
 * the pending changes as the next part, if enough changes have accumulated.
 */
int rocks_engine_stage(struct rocks_engine *engine, struct ms_err *err);

/*
 * Commits a staged batch, which is a large batch that was saved in several parts. engine->meta is
 * committed with it. Then applies the changes in each part, which makes them visible.
 */
int rocks_engine_commit_staged(struct rocks_engine *engine, struct ms_err *err);

/*
 * Finishes or discards a large commit that was stored in parts (see staging.c). Executes all
 * stored parts if engine->meta.is_publishing is set, and discards them otherwise. The engine's
 * write batch must be empty.
 */
int rocks_engine_resolve_parts(struct rocks_engine *engine, struct ms_err *err);

/* ---- values.c ---- */

/*
 * Returns true if the cluster version allows large values to be stored in their own column family
 * (separated).
 */
static inline bool rocks_engine_separates(const struct rocks_engine *engine)
{
    return engine->conversion.stage != ROCKS_CONVERSION_OFF;
}

/* Returns true if the value of `kv` is separated when it is written now. */
static inline bool rocks_engine_separates_value(const struct rocks_engine *engine,
                                                const struct ms_kv *kv)
{
    return kv->value_bytes >= ROCKS_LAYOUT_LARGE_BYTES && rocks_engine_separates(engine);
}

/*
 * Adds the row of one version to the current write batch, and a second row if its value is to be
 * separated. `key` is the complete key in the versions column family.
 */
void rocks_engine_put_version(struct rocks_engine *engine, struct ms_bytes key,
                              const struct engine_change *change);

/*
 * Sets kv->value for a decoded version whose value is stored in the values column family. Does
 * nothing for other versions. The value is valid until the next call or the next write. Pass true
 * for in_scan if the value is unlikely to be read again soon. Returns MS_ECORRUPT if the value is
 * missing.
 */
int rocks_engine_load_value(struct rocks_engine *engine, struct ms_kv *kv, bool in_scan,
                            struct ms_err *err);

/*
 * Works like rocks_engine_load_value(), but reads from `values`, an iterator over the values column
 * family. This is fastest in revision order. The value is valid until the iterator moves.
 */
int rocks_engine_next_value(const struct rocks_engine *engine, struct rocks_iter *values,
                            struct ms_kv *kv, struct ms_err *err);

/* The reader of engine->read_ahead. `ctx` is the engine. */
bool rocks_engine_prefetch_value(void *ctx, const struct engine_rev *rev);

/* ---- conversion.c ---- */

/*
 * Starts storing large values in their own column family once the stored cluster version is at
 * least 3. At that point, also loads the saved progress of moving the existing values there. Later
 * calls do nothing.
 */
int rocks_engine_check_version(struct rocks_engine *engine, struct ms_err *err);

/*
 * Records in the current write batch that all large values have been moved to the values column
 * family.
 */
void rocks_engine_finish_conversion(struct rocks_engine *engine);

/*
 * Schedules the background move of large values to their own column family (conversion.c).
 * Sets how many bytes may be scanned before the next tick, and reclaims the disk space of values
 * that have already moved. Call this function after rocks_engine_measure(), outside a batch.
 */
int rocks_engine_tick_conversion(struct rocks_engine *engine, struct ms_err *err);

/* Returns true if rocks_engine_convert_step() may run now. */
bool rocks_engine_conversion_is_due(const struct rocks_engine *engine);

/*
 * Moves the next few large values to their own column family, in one write. `budget` is as for
 * engine_compact_step().
 */
int rocks_engine_convert_step(struct rocks_engine *engine, size_t budget, struct ms_err *err);

/* ---- count.c ---- */

/*
 * Resets the count index, so that it knows only the total number of keys (from engine->meta).
 * Returns MS_OK or MS_ENOMEM.
 */
int rocks_engine_reset_counts(struct rocks_engine *engine, struct ms_err *err);

/* Merges small buckets of the count index, and decides which to split before the next tick. */
void rocks_engine_tick_counts(struct rocks_engine *engine);

/* Splits one bucket of the count index. engine->splits_allowed must not be 0. */
int rocks_engine_count_step(struct rocks_engine *engine, struct ms_err *err);

/* Implements engine_stats.has_maintenance. */
static inline bool rocks_engine_has_maintenance(const struct rocks_engine *engine)
{
    return engine->splits_allowed > 0 || rocks_engine_conversion_is_due(engine);
}

/* ---- read.c and range.c ---- */

/*
 * Returns MS_OK if the state can be read at `revision`. Returns MS_ECOMPACTED if the revision is
 * compacted, and MS_EINVAL if it is in the future.
 */
int rocks_engine_check_revision(const struct rocks_engine *engine, uint64_t revision,
                                struct ms_err *err);

/*
 * One version of a key. The data is valid until the iterator that produced the version moves. A
 * large value that is stored in the values column family is not loaded yet.
 */
struct rocks_version {
    struct ms_kv kv; /* The version's data. The key and key length in this struct are not set. */
    struct engine_rev rev;
};

/*
 * Finds the version of the key in engine->seek_key that was current at `revision`. UINT64_MAX
 * selects the newest version. `point_iter` must iterate over the versions column family. Returns
 * MS_ENOENT if there is no such version.
 */
int rocks_engine_seek(struct rocks_engine *engine, struct rocks_iter *point_iter, uint64_t revision,
                      struct rocks_version *out, struct ms_err *err);

/*
 * Decodes the version of a key at the current position of `iter`. The iterator must belong to the
 * column family that stores the key versions.
 */
int rocks_engine_version(const struct rocks_engine *engine, const struct rocks_iter *iter,
                         struct rocks_version *out, struct ms_err *err);

/*
 * Stores engine->point_iter in *out, creating the iterator if necessary. Returns MS_OK or
 * MS_ENOMEM.
 */
int rocks_engine_point_iter(struct rocks_engine *engine, struct rocks_iter **out,
                            struct ms_err *err);

/*
 * Reads the meta record from `view`, or from the current state if `view` is NULL. Returns MS_ENOENT
 * if there is no meta record.
 */
int rocks_engine_load_meta(struct rocks *db, const struct rocks_view *view,
                           struct rocks_layout_meta *out, struct ms_err *err);

/*
 * Copies the encoded cluster configuration to `dst`, which must hold MS_CONF_STATE_BYTES_MAX bytes.
 * Reads from `view`, or from the current state if `view` is NULL. Sets *len_bytes to 0 if no
 * configuration is stored.
 */
int rocks_engine_load_conf(struct rocks *db, const struct rocks_view *view, uint8_t *dst,
                           size_t *len_bytes, struct ms_err *err);

/*
 * Calls `visit`, in name order, for each metadata record in `view` (NULL for the current state)
 * that is in `range`. Any thread may call this function.
 */
int rocks_engine_walk_records(struct rocks_engine *engine, const struct rocks_view *view,
                              const struct engine_record_range *range, engine_record_visitor *visit,
                              void *ctx, struct ms_err *err);

/* Implements engine_get(). */
int rocks_engine_get(struct engine *base, const uint8_t *key, size_t key_bytes, uint64_t revision,
                     struct ms_kv *out, struct ms_err *err);

/* Implements engine_range(). */
int rocks_engine_range(struct engine *base, const struct ms_scan *range,
                       bool (*visit)(void *ctx, const struct ms_kv *kv), void *ctx,
                       struct ms_err *err);

/* Implements engine_changes() for a query that uses the index by key. */
int rocks_engine_key_changes(struct rocks_engine *engine, const struct ms_change_query *query,
                             bool (*visit)(void *ctx, const struct ms_change *change), void *ctx,
                             struct ms_err *err);

/*
 * Loads one change into *out. On entry, out->kv must hold the change's key, mod revision and
 * sub-revision. A large value that is stored separately from its key is not loaded. Returns
 * MS_ECORRUPT if the change is missing.
 *
 * The pointers in *out refer to *value, which the caller must release. scratch_key is temporary
 * space.
 */
int rocks_engine_load_change(const struct rocks_engine *engine, const struct rocks_view *view,
                             struct rocks_layout_key *scratch_key, struct ms_change *out,
                             struct rocks_value *value, struct ms_err *err);

/*
 * Like rocks_engine_load_change(), but takes the row of the versions column family from the caller.
 * out->kv.value then points into that row. Returns MS_ECORRUPT if the row or the key is invalid.
 */
int rocks_engine_decode_change(const struct rocks_engine *engine, struct ms_bytes row,
                               struct ms_change *out, struct ms_err *err);

/* ---- history.c ---- */

/* Implements engine_history(). */
int rocks_engine_history(struct engine *base, const struct ms_history_pos *from,
                         bool (*visit)(void *ctx, const struct ms_change *change), void *ctx,
                         struct ms_err *err);

/* Implements engine_changes(). */
int rocks_engine_changes(struct engine *base, const struct ms_change_query *query,
                         bool (*visit)(void *ctx, const struct ms_change *change), void *ctx,
                         struct ms_err *err);

/* Implements engine_load(). */
int rocks_engine_load(struct engine *base, struct ms_kv *kv, struct ms_err *err);

/* ---- view.c ---- */

/* Implements engine_view_open(). */
struct engine *rocks_engine_view_open(struct engine *base);

/* ---- write.c ---- */

/* Implements engine_find(). */
int rocks_engine_find(struct engine *base, const uint8_t *key, size_t key_bytes, struct ms_kv *out,
                      struct ms_err *err);

/* Implements engine_find_without_value(). */
int rocks_engine_find_without_value(struct engine *base, const uint8_t *key, size_t key_bytes,
                                    struct ms_kv *out, struct ms_err *err);

/* Implements engine_change(). */
int rocks_engine_change(struct engine *base, const struct engine_change *change,
                        struct ms_err *err);
/*
 * Adds the rows for one change to the current write batch: one row for the versions column family
 * and one for the history column family. engine->batch_index is not updated.
 */
void rocks_engine_put_change(struct rocks_engine *engine, const struct engine_change *change,
                             const struct rocks_layout_prev *prev);

/* Runs one step of physical compaction. `budget` is as for engine_compact_step(). */
int rocks_engine_vacuum_step(struct rocks_engine *engine, size_t budget, struct ms_err *err);

/*
 * Returns true if physical compaction has finished: all data that is unreadable because of the
 * compact revision has been removed.
 */
bool rocks_engine_is_vacuumed(const struct rocks_engine *engine);

/* ---- housekeeping.c ---- */

/*
 * Returns true if there is enough disk space for a flush. A flush that runs out of space makes
 * RocksDB reject all writes until the database is reopened. Skipping a flush is safe, because the
 * data is still in the Raft log.
 */
bool rocks_engine_has_space_to_flush(const struct rocks_engine *engine);

/* Implements engine_compact_step(). */
int rocks_engine_compact_step(struct engine *base, size_t budget, bool *more, struct ms_err *err);

/* Implements engine_ops.stats. */
void rocks_engine_stats(const struct engine *base, struct engine_stats *out);

/* Implements engine_ops.flush. */
int rocks_engine_flush(struct engine *base, struct ms_err *err);

/* Implements engine_ops.manual_compact. */
bool rocks_engine_manual_compaction(struct engine *base, uint64_t dead_bytes);

/* Implements engine_ops.tick. */
int rocks_engine_tick(struct engine *base, struct ms_err *err);

/* ---- snapshot_io.c ---- */

/* Implements engine_snapshot_begin(). */
int rocks_engine_snapshot_begin(struct engine *base, struct engine_snapshot **out,
                                struct ms_err *err);

/* Implements engine_snapshot_info(). */
void rocks_engine_snapshot_info(const struct engine_snapshot *snapshot,
                                struct engine_snapshot_info *out);

/* Implements engine_snapshot_export(). */
int rocks_engine_snapshot_export(struct engine_snapshot *snapshot, const struct engine_sink *sink,
                                 struct ms_err *err);
/* Implements engine_snapshot_records(). */
int rocks_engine_snapshot_records(struct engine_snapshot *snapshot,
                                  const struct engine_record_range *range,
                                  engine_record_visitor *visit, void *ctx, struct ms_err *err);

/* Implements engine_snapshot_end(). */
void rocks_engine_snapshot_end(struct engine *base, struct engine_snapshot *snapshot);

/* Implements engine_install_begin(). */
int rocks_engine_install_begin(struct engine *base, struct engine_sink *out, struct ms_err *err);

/* Implements engine_install_finish(). */
int rocks_engine_install_finish(struct engine *base, const struct engine_snapshot_info *info,
                                struct ms_err *err);

#endif
