/*
 * Views of the RocksDB engine, through which other threads read keys.
 *
 * A view reads at its own revision, so it needs no explicit RocksDB snapshot to ignore later
 * writes. Such a snapshot would be costly: when it is released, RocksDB rewrites every file that
 * it had only moved to the last level, which includes most separated values.
 *
 * Only physical compaction can remove what a view reads, and only after the compact revision has
 * advanced. It then waits until the earlier views are closed. The tombstones at the compact
 * revision are an exception, which rocks_engine_changes() detects.
 */
#include <stdlib.h>

#include "storaged/engine/rocks/private.h"

static void view_close(struct engine *base)
{
    struct rocks_engine *view = (struct rocks_engine *)base;
    struct rocks_engine *owner = view->owner;

    owner->views--;
    owner->old_views -= view->meta.meta.compact_revision != owner->meta.meta.compact_revision;
    rocks_engine_drop_iterators(view);
    free(view);
}

static void view_meta(const struct engine *base, struct ms_store_meta *out)
{
    *out = ((const struct rocks_engine *)base)->meta.meta;
}

static uint64_t revision_for(const struct engine *base, uint64_t wanted)
{
    return wanted != 0 ? wanted : ((const struct rocks_engine *)base)->meta.meta.revision;
}

static int view_get(struct engine *base, const uint8_t *key, size_t key_bytes, uint64_t revision,
                    struct ms_kv *out, struct ms_err *err)
{
    return rocks_engine_get(base, key, key_bytes, revision_for(base, revision), out, err);
}

static int view_range(struct engine *base, const struct ms_scan *range,
                      bool (*visit)(void *ctx, const struct ms_kv *kv), void *ctx,
                      struct ms_err *err)
{
    struct ms_scan pinned = *range;

    pinned.revision = revision_for(base, range->revision);
    return rocks_engine_range(base, &pinned, visit, ctx, err);
}

/* A range read needs the history only to update a cached count, and can do without. */
static int view_history(struct engine *base, const struct ms_history_pos *from,
                        bool (*visit)(void *ctx, const struct ms_change *change), void *ctx,
                        struct ms_err *err)
{
    (void)base;
    (void)from;
    (void)visit;
    (void)ctx;
    (void)err;
    return MS_ECOMPACTED;
}

struct engine *rocks_engine_view_open(struct engine *base)
{
    static const struct engine_ops ops = {.name = "rocksdb",
                                          .close = view_close,
                                          .meta = view_meta,
                                          .get = view_get,
                                          .range = view_range,
                                          .history = view_history,
                                          .changes = rocks_engine_changes,
                                          .load = rocks_engine_load};
    struct rocks_engine *owner = (struct rocks_engine *)base;
    struct rocks_engine *view = calloc(1, sizeof(*view));

    if (view == NULL) {
        return NULL;
    }
    view->base.ops = &ops;
    view->owner = owner;
    view->db = owner->db;
    view->meta = owner->meta;
    owner->views++;
    return &view->base;
}
