/*
 * Internal definitions shared by the memory engine's source files: engine.c (opening, batches,
 * reads), txn.c (LMDB transactions), write.c (changes, physical compaction) and snapshot_io.c
 * (snapshot export and installation).
 *
 * In identifiers, "vacuum" means physical compaction: deleting the revisions that history
 * compaction has made unreadable.
 */
#ifndef METASTORE_STORAGED_ENGINE_MEMORY_PRIVATE_H
#define METASTORE_STORAGED_ENGINE_MEMORY_PRIVATE_H

#include <stddef.h>
#include <stdint.h>

#include <lmdb.h>

#include "common/base/err.h"
#include "common/memdb/layout.h"
#include "common/memdb/memdb.h"
#include "storaged/engine/content_check.h"
#include "storaged/engine/engine.h"
#include "storaged/engine/memory/space.h"

static_assert(MDB_SUCCESS == MS_OK, "MS_TRY() must also work for LMDB's error codes");

#define MEMORY_CONF_KEY "conf"

/* State of a snapshot installation in progress. */
struct memory_install {
    uint64_t pending_bytes; /* Bytes written since the last LMDB commit. */
    uint64_t pending_items;
    struct content_check check;
};

/*
 * The memory engine. It applies log entries in batches, with one LMDB write transaction per batch.
 * Between batches, `txn` is NULL and `meta` matches the last LMDB commit. During a batch, `txn` and
 * `cursors` are open, and `meta` holds the values that the next LMDB commit will store.
 */
struct memory_engine {
    struct engine base;
    MDB_env *env;
    struct ms_memdb *db;        /* Database handles and read access to `env`. */
    struct ms_memdb_read *read; /* Read context of the thread that owns the engine. */
    /*
     * True while the engine's read transaction is open. Pointers returned by reads stay valid until
     * that transaction is closed.
     */
    bool has_read_view;
    MDB_txn *txn;
    struct ms_memdb_cursors cursors; /* Cursors of `txn`. */
    bool at_end; /* True if the last key looked up sorts after all existing keys. */
    struct ms_memdb_record_meta meta;
    struct memory_space space;
    uint64_t commits;
    /*
     * State of the current pass of physical compaction, which removes compacted history from the
     * engine. The pass removes history up to revision vacuum_bound, and has so far reached
     * vacuum_at. Tombstones at exactly vacuum_bound are removed only if vacuum_all is true.
     * vacuum_done is true once the pass is complete.
     */
    uint64_t vacuum_bound;
    bool vacuum_all;
    struct ms_memdb_rev vacuum_at;
    bool vacuum_done;
    /* Number of open engine snapshots. Physical compaction pauses while this number is not 0. */
    size_t snapshots;
    struct memory_install *install;
};

/*
 * Converts an LMDB error code to an MS_* status and returns that status. Sets `err` to "memory
 * engine: WHAT: LMDB message".
 */
int memory_fail(int code, const char *what, struct ms_err *err);

/*
 * Begins a write transaction and opens its cursors, after ensuring space for need_bytes of new
 * pages. Returns MS_ENOSPC if that space is not available.
 */
int memory_begin(struct memory_engine *engine, uint64_t need_bytes, struct ms_err *err);

/* Copies the fields of `meta` into engine->meta. */
void memory_set_meta(struct memory_engine *engine, const struct ms_store_meta *meta);

/*
 * Stores engine->meta and commits the write transaction. After a failure, the engine is unusable.
 */
int memory_commit(struct memory_engine *engine, struct ms_err *err);

/* Aborts the write transaction, if one is open. */
void memory_abort(struct memory_engine *engine);

/*
 * Stores one of the engine's internal records in the main database. A write transaction must be
 * open.
 */
int memory_put_main(struct memory_engine *engine, const char *name, const void *data,
                    size_t len_bytes, struct ms_err *err);

/*
 * Opens a read transaction that sees the newest LMDB commit. Only the thread that owns the engine
 * may use it. Any previous read transaction is closed first. The write transaction may be open at
 * the same time.
 */
int memory_begin_read(struct memory_engine *engine, struct ms_err *err);

/*
 * Closes the read transaction, if one is open. Pointers returned by earlier reads become invalid.
 */
void memory_end_read(struct memory_engine *engine);

/* ---- write.c ---- */

/* Implements engine_find(). */
int memory_find(struct engine *base, const uint8_t *key, size_t key_bytes, struct ms_kv *out,
                struct ms_err *err);

/* Implements engine_change(). */
int memory_change(struct engine *base, const struct engine_change *change, struct ms_err *err);

/* Implements engine_compact_step(). */
int memory_compact_step(struct engine *base, size_t budget, bool *more, struct ms_err *err);

/*
 * Returns true if physical compaction has finished removing the compacted history from the engine.
 */
bool memory_is_vacuumed(const struct memory_engine *engine);

/*
 * Adds a revision to a key's entry in the key index. `append` is a hint that the key sorts after
 * all existing keys. A wrong hint is harmless.
 */
int memory_put_rev(struct memory_engine *engine, const uint8_t *key, size_t key_bytes,
                   const struct ms_memdb_rev *rev, bool append, struct ms_err *err);

/*
 * Appends a change to the history. Returns MS_ECORRUPT if the change is not newer than all existing
 * changes.
 */
int memory_put_history(struct memory_engine *engine, const struct engine_change *change,
                       struct ms_err *err);

/* ---- snapshot_io.c ---- */

/*
 * Copies the encoded cluster configuration to `dst`, which must hold MS_CONF_STATE_BYTES_MAX bytes.
 * Sets *len_bytes to 0 if no configuration is stored.
 */
int memory_read_conf(const struct ms_memdb *db, MDB_txn *txn, uint8_t *dst, size_t *len_bytes,
                     struct ms_err *err);

/* Calls `visit`, in name order, for each metadata record of `txn` that is in `range`. */
int memory_walk_records(const struct ms_memdb *db, MDB_txn *txn,
                        const struct engine_record_range *range, engine_record_visitor *visit,
                        void *ctx, struct ms_err *err);

/* Implements engine_snapshot_begin(). */
int memory_snapshot_begin(struct engine *base, struct engine_snapshot **out, struct ms_err *err);

/* Implements engine_snapshot_info(). */
void memory_snapshot_info(const struct engine_snapshot *snapshot, struct engine_snapshot_info *out);

/* Implements engine_snapshot_export(). */
int memory_snapshot_export(struct engine_snapshot *snapshot, const struct engine_sink *sink,
                           struct ms_err *err);
/* Implements engine_snapshot_records(). */
int memory_snapshot_records(struct engine_snapshot *snapshot,
                            const struct engine_record_range *range, engine_record_visitor *visit,
                            void *ctx, struct ms_err *err);

/* Implements engine_snapshot_end(). */
void memory_snapshot_end(struct engine *base, struct engine_snapshot *snapshot);

/* Implements engine_install_begin(). */
int memory_install_begin(struct engine *base, struct engine_sink *out, struct ms_err *err);

/* Implements engine_install_finish(). */
int memory_install_finish(struct engine *base, const struct engine_snapshot_info *info,
                          struct ms_err *err);

#endif
