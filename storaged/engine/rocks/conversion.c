/*
 * Conversion: moves the large values that were written before cluster version 3 out of the versions
 * column family, into their own column family. This is called separating them.
 *
 * The conversion scans the versions column family once, in small steps between the batches of
 * applied entries. Each step is one atomic write that also stores the position of the scan, so a
 * crash repeats at most the steps since the last flush. Reads accept both converted and unconverted
 * rows.
 *
 * A replaced row occupies disk space, and slows down scans, until RocksDB compacts its file. The
 * conversion therefore pauses at intervals for a manual compaction of the part that it has scanned.
 *
 * The progress is stored in the meta column family. It is the byte STORED_SCANNING followed by the
 * key of the next row, or the byte STORED_DONE. The scan has not started if the row is missing.
 */
#include <string.h>
#include <sys/param.h>

#include "common/base/log.h"
#include "common/node/version.h"
#include "storaged/engine/rocks/private.h"
#include "storaged/engine/version_record.h"

#define STORED_SCANNING 0
#define STORED_DONE     1

/*
 * Maximum number of bytes scanned per tick in search of large values to move. The limit keeps this
 * background work from slowing down client requests much.
 */
#define TICK_BYTES (UINT64_C(32) << 20)

/* A conversion step is given a work budget. It examines this many bytes per unit of budget. */
#define BUDGET_UNIT_BYTES 4096

/* Fixed cost of examining one row, expressed in bytes and added to the row's size. */
#define ROW_BYTES 64

/*
 * Converting large values leaves obsolete rows on disk. A manual compaction removes these rows once
 * they total RECLAIM_BYTES. The threshold drops to RECLAIM_BYTES_MIN when the conversion has
 * scanned all rows, or when disk space is low.
 */
#define RECLAIM_BYTES     (UINT64_C(1) << 30)
#define RECLAIM_BYTES_MIN (UINT64_C(8) << 20)

static const struct rocks_key progress_key = {ROCKS_LAYOUT_META,
                                              (const uint8_t *)ROCKS_LAYOUT_SEPARATION_KEY,
                                              sizeof(ROCKS_LAYOUT_SEPARATION_KEY) - 1};

/* ---- stored progress ---- */

static void put_progress(struct rocks_engine *engine)
{
    const struct rocks_conversion *conversion = &engine->conversion;
    const bool is_done = conversion->stage == ROCKS_CONVERSION_DONE;
    const uint8_t stored = is_done ? STORED_DONE : STORED_SCANNING;
    const struct ms_bytes row[] = {{&stored, 1}, {conversion->next, conversion->next_bytes}};

    rocks_batch_put(engine->batch, progress_key.cf, progress_key.data, progress_key.bytes, row,
                    is_done ? 1 : 2);
}

static int load_progress(struct rocks_engine *engine, struct ms_err *err)
{
    struct rocks_conversion *conversion = &engine->conversion;
    struct rocks_value row;
    int rc = rocks_get(engine->db, NULL, &progress_key, &row, err);

    conversion->stage = ROCKS_CONVERSION_SCANNING;
    if (rc != MS_OK) {
        return rc == MS_ENOENT ? MS_OK : rc;
    }
    if (row.bytes == 0 || row.bytes - 1 > sizeof(conversion->next) || row.data[0] > STORED_DONE) {
        rc = rocks_engine_corrupt(engine, "the progress of the format conversion", err);
    } else if (row.data[0] == STORED_DONE) {
        conversion->stage = ROCKS_CONVERSION_DONE;
    } else {
        conversion->next_bytes = row.bytes - 1;
        memcpy(conversion->next, row.data + 1, conversion->next_bytes);
        /*
         * The size of the rows that were rewritten before the restart is unknown. Assume that it is
         * enough to justify a manual compaction after the scan.
         */
        conversion->replaced_bytes = RECLAIM_BYTES_MIN;
        conversion->was_needed = true;
    }
    rocks_value_release(engine->db, &row);
    return rc;
}

int rocks_engine_check_version(struct rocks_engine *engine, struct ms_err *err)
{
    uint32_t version = 0;

    if (rocks_engine_separates(engine)) {
        return MS_OK;
    }
    MS_TRY(version_record_load(&engine->base, &version, err));
    return version >= MS_CLUSTER_VERSION_3 ? load_progress(engine, err) : MS_OK;
}

void rocks_engine_finish_conversion(struct rocks_engine *engine)
{
    engine->conversion.stage = ROCKS_CONVERSION_DONE;
    put_progress(engine);
}

/* ---- pacing ---- */

/*
 * Starts a manual compaction of the rows that the conversion has scanned so far. The compaction
 * keeps a pointer to conversion->next. That is safe, because the conversion pauses during a manual
 * compaction.
 */
static void reclaim(struct rocks_engine *engine)
{
    struct rocks_conversion *conversion = &engine->conversion;
    const struct rocks_range scanned = {
        .cf = ROCKS_LAYOUT_VERSIONS,
        .last = {conversion->next,
                 conversion->stage == ROCKS_CONVERSION_SCANNED ? 0 : conversion->next_bytes}};

    if (rocks_engine_start_compaction(engine, &scanned)) {
        conversion->replaced_bytes = 0;
    }
}

int rocks_engine_tick_conversion(struct rocks_engine *engine, struct ms_err *err)
{
    struct rocks_conversion *conversion = &engine->conversion;
    const bool has_space = ms_disk_allows(MS_DISK_ENGINE_CONVERT, 0, engine->disk);
    const bool is_scanned = conversion->stage == ROCKS_CONVERSION_SCANNED;

    conversion->allowed_bytes = 0;
    if ((conversion->stage != ROCKS_CONVERSION_SCANNING && !is_scanned) || engine->compacting ||
        engine->snapshots > 0 || engine->has_failed || rocks_engine_is_full(engine)) {
        return MS_OK;
    }
    if (conversion->replaced_bytes >=
        (is_scanned || !has_space ? RECLAIM_BYTES_MIN : RECLAIM_BYTES)) {
        reclaim(engine);
    } else if (is_scanned) {
        if (conversion->was_needed) {
            ms_log(MS_LOG_INFO, "finished separating large values from their keys");
        }
        rocks_engine_finish_conversion(engine);
        return rocks_engine_write_batch(engine, err);
    } else if (has_space && !rocks_has_backlog(engine->db, ROCKS_LAYOUT_VALUES)) {
        conversion->allowed_bytes = TICK_BYTES;
    }
    return MS_OK;
}

bool rocks_engine_conversion_is_due(const struct rocks_engine *engine)
{
    return engine->conversion.allowed_bytes > 0 && !engine->compacting && engine->snapshots == 0;
}

/* ---- steps ---- */

/*
 * If the row at the iterator's position contains a large value, moves that value to the values
 * column family.
 */
static int convert_row(struct rocks_engine *engine, const struct rocks_iter *iter,
                       uint64_t *examined_bytes, struct ms_err *err)
{
    struct rocks_conversion *conversion = &engine->conversion;
    struct rocks_version version;
    struct ms_bytes key;

    MS_TRY(rocks_engine_version(engine, iter, &version, err));
    key.data = rocks_iter_key(iter, &key.len_bytes);
    *examined_bytes += ROW_BYTES + key.len_bytes;
    if (rocks_layout_is_separated(&version.kv)) {
        return MS_OK;
    }
    *examined_bytes += version.kv.value_bytes;
    if (version.kv.value_bytes >= ROCKS_LAYOUT_LARGE_BYTES) {
        const struct engine_change change = {.kv = version.kv, .sub = version.rev.sub};

        if (!conversion->was_needed) {
            conversion->was_needed = true;
            ms_log(MS_LOG_INFO, "separating large values from their keys in the background");
        }
        rocks_engine_put_version(engine, key, &change);
        conversion->replaced_bytes += version.kv.value_bytes;
    }
    return MS_OK;
}

/* Makes the row at the iterator's position the start of the next step. */
static int set_next(struct rocks_engine *engine, const struct rocks_iter *iter, struct ms_err *err)
{
    struct rocks_conversion *conversion = &engine->conversion;
    size_t bytes = 0;
    const uint8_t *key = rocks_iter_key(iter, &bytes);

    if (bytes > sizeof(conversion->next)) {
        return rocks_engine_corrupt(engine, "a key", err);
    }
    memcpy(conversion->next, key, bytes);
    conversion->next_bytes = bytes;
    return MS_OK;
}

int rocks_engine_convert_step(struct rocks_engine *engine, size_t budget, struct ms_err *err)
{
    const struct rocks_iter_options options = {.cf = ROCKS_LAYOUT_VERSIONS};
    struct rocks_conversion *conversion = &engine->conversion;
    const uint64_t step_bytes = MIN(budget, TICK_BYTES / BUDGET_UNIT_BYTES) * BUDGET_UNIT_BYTES;
    struct rocks_iter *iter = rocks_iter_create(engine->db, &options);
    uint64_t examined_bytes = 0;
    bool valid;
    int rc;

    if (iter == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "cannot allocate memory for a RocksDB iterator");
    }
    for (valid = rocks_iter_seek(iter, conversion->next, conversion->next_bytes);
         valid && examined_bytes < step_bytes; valid = rocks_iter_next(iter)) {
        MS_TRY_GOTO(out, convert_row(engine, iter, &examined_bytes, err));
    }
    rc = valid ? set_next(engine, iter, err) : rocks_iter_status(iter, err);
out:
    rocks_iter_destroy(iter);
    if (rc != MS_OK) {
        return rc;
    }
    if (!valid) {
        conversion->stage = ROCKS_CONVERSION_SCANNED;
    }
    conversion->allowed_bytes -= MIN(examined_bytes, conversion->allowed_bytes);
    if (!valid || rocks_has_backlog(engine->db, ROCKS_LAYOUT_VALUES)) {
        conversion->allowed_bytes = 0;
    }
    put_progress(engine);
    return rocks_engine_write_batch(engine, err);
}
