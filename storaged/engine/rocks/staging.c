/*
 * Staging: commits an engine batch of any size with a bounded amount of memory.
 *
 * One range delete or lease revocation can change millions of keys, and RocksDB holds several
 * copies of a write batch in memory. Such a large batch is therefore written in three steps:
 *
 *   1. The changes are split into small RocksDB write batches ("parts"). Each part is saved in the
 *      meta column family without being executed. Reads still see the previous commit.
 *   2. The meta record of the new commit is written with is_publishing set. This write is the
 *      commit point.
 *   3. The parts are executed in order ("published"). One last write removes them and clears
 *      is_publishing.
 *
 * Flushes are atomic, so a crash can lose only the most recent of these writes. When the engine is
 * opened, it publishes all parts again if is_publishing is set, and discards them otherwise.
 * Repeating a part is harmless, because a part only sets and removes rows.
 */
#include <string.h>

#include "common/base/be.h"
#include "storaged/engine/rocks/private.h"

/*
 * A large batch is written in parts of this size. The parts must be small, because RocksDB can hold
 * many of them in memory at once: an iteration or a compaction can hold one part for each SST file.
 */
#define PART_BYTES ((size_t)64 << 10)

#define PREFIX_BYTES (sizeof(ROCKS_LAYOUT_PART_PREFIX) - 1)
#define NAME_BYTES   (PREFIX_BYTES + sizeof(uint64_t))

/*
 * Estimated memory cost of a batch that is not split into parts. The write batch, the batch index
 * and the memtables together hold COPIES copies of each key and value. Each operation costs another
 * OPERATION_BYTES.
 */
#define COPIES          6
#define OPERATION_BYTES 200

bool rocks_engine_needs_staging(const struct rocks_engine *engine,
                                const struct engine_batch_size *size)
{
    /*
     * Do not split the batch if the disk is read-only (in_overlay). The parts could not be flushed
     * to disk, so they would use more memory than the unsplit batch.
     */
    return size->touches_keys_once && !engine->in_overlay &&
           COPIES * size->bytes + OPERATION_BYTES * size->operations > engine->batch_bytes_max;
}

static void part_name(uint64_t number, uint8_t dst[NAME_BYTES])
{
    memcpy(dst, ROCKS_LAYOUT_PART_PREFIX, PREFIX_BYTES);
    ms_be_put_u64(dst + PREFIX_BYTES, number);
}

/*
 * Saves the changes in engine->batch as the next part (step 1 at the top of this file), and clears
 * engine->batch to free memory. The changes do not take effect yet.
 */
static int store_part(struct rocks_engine *engine, struct ms_err *err)
{
    const struct ms_bytes part = rocks_batch_encoded(engine->batch);
    struct rocks_batch *row;
    uint8_t name[NAME_BYTES];
    int rc;

    MS_TRY(rocks_batch_create(engine->db, &row, err));
    part_name(engine->next_part++, name);
    rocks_batch_put(row, ROCKS_LAYOUT_META, name, sizeof(name), &part, 1);
    rocks_batch_clear(engine->batch);
    rocks_change_map_clear(&engine->batch_index);
    rc = rocks_engine_write(engine, row, err);
    rocks_batch_destroy(row);
    return rc;
}

int rocks_engine_stage(struct rocks_engine *engine, struct ms_err *err)
{
    return rocks_batch_bytes(engine->batch) < PART_BYTES ? MS_OK : store_part(engine, err);
}

/* Executes the saved part at the iterator's position. This is step 3 at the top of this file. */
static int publish(struct rocks_engine *engine, const struct rocks_iter *parts, struct ms_err *err)
{
    struct ms_bytes part;

    part.data = rocks_iter_value(parts, &part.len_bytes);
    rocks_batch_load(engine->batch, part);
    return rocks_engine_write(engine, engine->batch, err);
}

/* Publishes the part at the iterator if its batch was committed. Sets *has_parts if it exists. */
static int resolve_part(struct rocks_engine *engine, struct rocks_iter *iter, bool *has_parts,
                        struct ms_err *err)
{
    const int rc = rocks_iter_check_exists(iter, err);

    if (rc != MS_OK) {
        return rc == MS_ENOENT ? MS_OK : rc; /* A deleted part belonged to an earlier batch. */
    }
    *has_parts = true;
    return engine->meta.is_publishing ? publish(engine, iter, err) : MS_OK;
}

int rocks_engine_resolve_parts(struct rocks_engine *engine, struct ms_err *err)
{
    uint8_t first[NAME_BYTES];
    uint8_t end[NAME_BYTES];
    const struct rocks_iter_options options = {
        .cf = ROCKS_LAYOUT_META, .bulk = true, .end = {end, sizeof(end)}};
    struct rocks_iter *parts;
    bool has_parts = false;
    int rc;

    part_name(0, first);
    part_name(UINT64_MAX, end);
    parts = rocks_iter_create(engine->db, &options);
    if (parts == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "cannot allocate memory for a RocksDB iterator");
    }
    for (bool valid = rocks_iter_seek(parts, first, sizeof(first)); valid;
         valid = rocks_iter_next(parts)) {
        MS_TRY_GOTO(out, resolve_part(engine, parts, &has_parts, err));
    }
    rc = rocks_iter_status(parts, err);
out:
    rocks_iter_destroy(parts);
    if (rc != MS_OK) {
        return rc;
    }
    if (!has_parts) {
        return engine->meta.is_publishing
                   ? rocks_engine_corrupt(engine, "a batch whose parts are missing", err)
                   : MS_OK;
    }
    rocks_batch_remove_range(engine->batch, ROCKS_LAYOUT_META, first, sizeof(first), end,
                             sizeof(end));
    engine->meta.is_publishing = false;
    /*
     * Delete the saved parts from the meta column family. Their disk space is freed by the next
     * rocks_flush(), which compacts that column family.
     */
    return rocks_engine_write_batch(engine, err);
}

int rocks_engine_commit_staged(struct rocks_engine *engine, struct ms_err *err)
{
    int rc = store_part(engine, err);

    /*
     * Clear the key cache, which may now be stale. A normal commit updates the cache with the
     * batch's changes, but a large batch does not keep its changes in memory.
     */
    rocks_key_cache_clear(&engine->key_cache);
    if (rc != MS_OK) {
        return rc;
    }
    engine->meta.is_publishing = true;
    MS_TRY(rocks_engine_write_batch(engine, err));
    return rocks_engine_resolve_parts(engine, err);
}
