/*
 * The RocksDB engine's statistics, its tick, and its decisions to flush or compact.
 */
#include <assert.h>

#include "storaged/engine/rocks/private.h"

bool rocks_engine_has_space_to_flush(const struct rocks_engine *engine)
{
    return ms_disk_allows(MS_DISK_ENGINE_WRITE, 0, engine->disk);
}

void rocks_engine_stats(const struct engine *base, struct engine_stats *out)
{
    const struct rocks_engine *engine = (const struct rocks_engine *)base;

    *out = (struct engine_stats){
        .used_bytes = engine->disk.used_bytes,
        .file_bytes = engine->disk.used_bytes,
        .limit_bytes = engine->disk.used_bytes + ms_disk_growth_bytes(engine->disk),
        .reserve_bytes = engine->disk.reserve_bytes,
        .scratch_bytes = engine->disk.claimed_bytes,
        .commits = engine->commits,
        .compacted_to = rocks_engine_is_vacuumed(engine) ? engine->meta.meta.compact_revision
                                                         : engine->meta.compacted_to,
        .durable_applied = engine->durable_applied,
        .manual_compaction_running = engine->compacting,
        .has_failed = engine->has_failed,
        .has_maintenance = rocks_engine_has_maintenance(engine),
        .can_checkpoint = engine->checkpoint_dir != NULL && !engine->has_failed &&
                          ms_disk_allows(MS_DISK_CHECKPOINT_SEND, 0, engine->disk),
        .memory_full = rocks_engine_is_full(engine),
    };
}

int rocks_engine_flush(struct engine *base, struct ms_err *err)
{
    struct rocks_engine *engine = (struct rocks_engine *)base;

    (void)err;
    if (rocks_engine_has_space_to_flush(engine)) {
        rocks_engine_start_flush(engine);
    }
    return MS_OK;
}

bool rocks_engine_manual_compaction(struct engine *base, uint64_t dead_bytes)
{
    struct rocks_engine *engine = (struct rocks_engine *)base;
    uint64_t live_bytes =
        engine->disk.used_bytes > dead_bytes ? engine->disk.used_bytes - dead_bytes : 0;

    if (engine->compacting ||
        !ms_disk_allows(MS_DISK_ENGINE_WRITE, rocks_engine_rewritten_bytes(live_bytes),
                        engine->disk)) {
        return false;
    }
    return rocks_engine_start_compaction(engine, NULL);
}

/*
 * Starts a flush if too many applied log entries are unflushed, or if they have been unflushed for
 * too long.
 */
static int consider_flush(struct rocks_engine *engine, struct ms_err *err)
{
    struct ms_instant now = ms_clock_now();
    raft_index applied = engine->meta.meta.applied;

    if (applied <= engine->durable_applied) {
        engine->dirty_since = (struct ms_instant){0};
        return MS_OK;
    }
    if (engine->dirty_since.ns == 0) {
        engine->dirty_since = now;
    }
    if (applied - engine->durable_applied >= engine->flush_entries ||
        ms_clock_elapsed_ns(engine->dirty_since, now) >= engine->flush_ns) {
        engine->dirty_since = now;
        return rocks_engine_flush(&engine->base, err);
    }
    return MS_OK;
}

static void consider_purge(struct rocks_engine *engine)
{
    /* An open snapshot would keep the tombstones, and a full store has its own compactions. */
    const struct rocks_tombstone_facts facts = {
        .now = ms_clock_now(),
        .commits = engine->commits,
        .meta = engine->meta.meta,
        .is_vacuumed = rocks_engine_is_vacuumed(engine),
        .is_compacting = engine->compacting,
        .may_compact = engine->snapshots == 0 && !engine->has_failed &&
                       rocks_is_writable(engine->db) && !rocks_engine_is_full(engine)};
    struct rocks_range range;

    if (rocks_tombstones_decide(&engine->tombstones, &facts, &range)) {
        range.purges = true;
        /* If it cannot start, the next reads ask for it again. */
        (void)rocks_engine_start_compaction(engine, &range);
    }
}

int rocks_engine_tick(struct engine *base, struct ms_err *err)
{
    struct rocks_engine *engine = (struct rocks_engine *)base;

    assert(!engine->in_batch);
    /* Destroy the cached iterators, because they may keep RocksDB from deleting obsolete files. */
    rocks_engine_drop_iterators(engine);
    MS_TRY(rocks_engine_measure(engine, err));
    MS_TRY(consider_flush(engine, err));
    rocks_engine_tick_counts(engine);
    MS_TRY(rocks_engine_tick_conversion(engine, err));
    consider_purge(engine);
    return MS_OK;
}

int rocks_engine_compact_step(struct engine *base, size_t budget, bool *more, struct ms_err *err)
{
    struct rocks_engine *engine = (struct rocks_engine *)base;

    assert(!engine->in_batch && budget > 0);
    *more = false;
    if (engine->snapshots == 0 && engine->old_views == 0 && !rocks_engine_is_vacuumed(engine)) {
        MS_TRY(rocks_engine_vacuum_step(engine, budget, err));
        *more = !engine->vacuum_done;
        if (engine->vacuum_done) {
            consider_purge(engine);
        }
        return MS_OK;
    }
    if (engine->splits_allowed > 0) {
        MS_TRY(rocks_engine_count_step(engine, err));
    } else if (rocks_engine_conversion_is_due(engine)) {
        MS_TRY(rocks_engine_convert_step(engine, budget, err));
    }
    *more = rocks_engine_has_maintenance(engine);
    return MS_OK;
}
