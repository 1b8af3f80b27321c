/*
 * Writes the engine's current batch of changes to RocksDB, and starts flushes. Also determines
 * which applied index is durable on disk, and measures disk usage.
 */
#include <string.h>

#include "storaged/engine/rocks/private.h"

int rocks_engine_corrupt(const struct rocks_engine *engine, const char *what, struct ms_err *err)
{
    return ms_err_set(err, MS_ECORRUPT, 0, "%s: cannot decode %s", rocks_directory(engine->db),
                      what);
}

void rocks_engine_drop_iterators(struct rocks_engine *engine)
{
    rocks_iter_destroy(engine->point_iter);
    rocks_iter_destroy(engine->range_iter);
    engine->point_iter = NULL;
    engine->range_iter = NULL;
    rocks_value_release(engine->db, &engine->held_value);
}

/*
 * Makes a batch modify every column family, by deleting keys that cannot exist.
 *
 * This works around a race in RocksDB 7.8. The flush at the start of a manual compaction first
 * selects the column families that have unflushed data, and only then blocks writes. A write
 * between those two steps can be flushed only in part. If every write before and during the
 * compaction modifies all column families, RocksDB selects all of them, and the flush is atomic.
 */
static void modify_all_column_families(const struct rocks_engine *engine, struct rocks_batch *batch)
{
    static const uint8_t invalid_key[] = {UINT8_MAX};
    uint8_t newest[ROCKS_LAYOUT_REV_BYTES];

    /*
     * Modify each column family by deleting a key that does not exist. The history and values
     * column families are sorted by revision, so their key is at the newest revision. A key at an
     * older revision would make the next SST file overlap older files.
     */
    rocks_layout_history_key(atomic_load(&engine->flush_revision), UINT32_MAX, newest);
    for (size_t cf = 0; cf < ROCKS_LAYOUT_CF_COUNT; cf++) {
        if (cf == ROCKS_LAYOUT_HISTORY || cf == ROCKS_LAYOUT_VALUES) {
            rocks_batch_remove(batch, cf, newest, sizeof(newest));
        } else {
            rocks_batch_remove(batch, cf, invalid_key, sizeof(invalid_key));
        }
    }
}

/*
 * Writes a dummy change to every column family, so that the next flush selects all of them. `ctx`
 * is the engine. The thread that flushes must call this directly before each flush. An earlier
 * dummy change is not enough, because another flush may have written it to disk already.
 *
 * The error details are not needed. After a failed write, rocks_engine_measure() finds RocksDB's
 * background error, and the next engine commit fails and reports it.
 */
static int prepare_flush(void *ctx)
{
    const struct rocks_engine *engine = ctx;
    struct rocks_batch *batch;
    int rc;

    MS_TRY(rocks_batch_create(engine->db, &batch, NULL));
    modify_all_column_families(engine, batch);
    rc = rocks_write(engine->db, batch, NULL);
    rocks_batch_destroy(batch);
    return rc;
}

void rocks_engine_run_flush(void *ctx)
{
    struct rocks_engine *engine = ctx;
    const uint64_t requested = atomic_load(&engine->flushes_requested);

    if (requested != atomic_load(&engine->flushes_done) && !atomic_load(&engine->flusher.cancel) &&
        prepare_flush(engine) == MS_OK) {
        rocks_flush(engine->db, ROCKS_LAYOUT_META);
    }
    atomic_store(&engine->flushes_done, requested);
}

void rocks_engine_start_flush(struct rocks_engine *engine)
{
    atomic_store(&engine->flush_revision, engine->meta.meta.revision);
    (void)atomic_fetch_add(&engine->flushes_requested, 1);
    ms_work_thread_start(&engine->flusher);
}

bool rocks_engine_start_compaction(struct rocks_engine *engine, const struct rocks_range *range)
{
    if (engine->compacting) {
        return false;
    }
    atomic_store(&engine->flush_revision, engine->meta.meta.revision);
    engine->compacting = rocks_manual_compaction_start(engine->db, range, prepare_flush, engine);
    return engine->compacting;
}

int rocks_engine_write(struct rocks_engine *engine, struct rocks_batch *batch, struct ms_err *err)
{
    int rc;

    if (engine->compacting ||
        atomic_load(&engine->flushes_requested) != atomic_load(&engine->flushes_done)) {
        atomic_store(&engine->flush_revision, engine->meta.meta.revision);
        modify_all_column_families(engine, batch);
    }
    rc = rocks_write(engine->db, batch, err);
    rocks_batch_clear(batch);
    /*
     * Report a full disk as MS_EIO, which marks the engine as unusable. The failed batch is missing
     * from the state, so the engine must not continue even if space is freed later.
     */
    return rc == MS_ENOSPC ? MS_EIO : rc;
}

int rocks_engine_write_batch(struct rocks_engine *engine, struct ms_err *err)
{
    uint8_t record[ROCKS_LAYOUT_META_BYTES];
    const struct ms_bytes slice = {record, sizeof(record)};

    rocks_layout_encode_meta(&engine->meta, record);
    rocks_batch_put(engine->batch, ROCKS_LAYOUT_META, (const uint8_t *)ROCKS_LAYOUT_META_KEY,
                    strlen(ROCKS_LAYOUT_META_KEY), &slice, 1);
    rocks_engine_drop_iterators(engine);
    MS_TRY(rocks_engine_write(engine, engine->batch, err));
    engine->commits++;
    return MS_OK;
}

static int measure_durable(struct rocks_engine *engine, struct ms_err *err)
{
    const struct rocks_key key = {ROCKS_LAYOUT_META, (const uint8_t *)ROCKS_LAYOUT_META_KEY,
                                  strlen(ROCKS_LAYOUT_META_KEY)};
    struct rocks_layout_meta durable;
    struct rocks_value value;
    int rc = rocks_get_durable(engine->db, &key, &value, err);

    if (rc == MS_ENOENT) {
        engine->durable_applied = 0;
        return MS_OK;
    }
    if (rc != MS_OK) {
        return rc;
    }
    if (rocks_layout_decode_meta(value.data, value.bytes, &durable) != MS_OK) {
        rc = rocks_engine_corrupt(engine, "the meta record on disk", err);
    } else {
        raft_index before = engine->durable_applied;

        engine->durable_applied = durable.complete ? durable.meta.applied : 0;
        engine->flushes += engine->durable_applied > before;
        engine->has_failed &= engine->durable_applied <= before;
    }
    rocks_value_release(engine->db, &value);
    return rc;
}

/*
 * Estimates the temporary disk space still needed for flushes and one RocksDB compaction. A
 * compaction needs extra space because it writes its output before it deletes its input. Output
 * that is already on disk is not counted again.
 */
static uint64_t scratch_bytes(const struct rocks_engine *engine, const struct rocks_stats *stats)
{
    const uint64_t bytes =
        stats->write_buffer_bytes + rocks_engine_rewritten_bytes(engine->disk.used_bytes);
    uint64_t taken;

    if (ms_disk_allows(MS_DISK_ENGINE_GUESS, bytes, engine->disk)) {
        /* Measuring what a running flush or compaction has already written is costly. */
        return bytes;
    }
    taken = rocks_table_file_bytes(engine->db);
    taken = taken > stats->file_bytes ? taken - stats->file_bytes : 0;
    return bytes > taken ? bytes - taken : 0;
}

int rocks_engine_measure(struct rocks_engine *engine, struct ms_err *err)
{
    struct rocks_stats stats;
    int rc = measure_durable(engine, err);

    engine->compacting = rocks_manual_compaction_running(engine->db);
    if (rc != MS_OK) {
        return rc;
    }
    MS_TRY(rocks_free_bytes(engine->db, &engine->disk.free_bytes, err));
    rocks_stats(engine->db, &stats);
    engine->disk.used_bytes = stats.file_bytes + stats.write_buffer_bytes;
    engine->disk.claimed_bytes = scratch_bytes(engine, &stats);
    engine->has_failed |= stats.background_errors > engine->background_errors;
    engine->background_errors = stats.background_errors;
    engine->unmeasured_bytes = 0;
    return MS_OK;
}
