/*
 * Reads the RocksDB engine's history in revision order. A row of the history has the key of its
 * change, so listing changes touches neither their versions nor their values.
 */
#include "storaged/engine/rocks/private.h"

static int decode_row(const struct rocks_engine *engine, const struct rocks_iter *iter,
                      struct ms_change *out, struct ms_err *err)
{
    struct rocks_layout_prev prev;
    size_t bytes = 0;
    const uint8_t *data = rocks_iter_key(iter, &bytes);

    *out = (struct ms_change){0};
    if (rocks_layout_decode_history_key(data, bytes, &out->kv.mod_revision, &out->kv.sub) !=
        MS_OK) {
        return rocks_engine_corrupt(engine, "a revision in the history", err);
    }
    data = rocks_iter_value(iter, &bytes);
    if (rocks_layout_decode_prev(data, bytes, &prev, &out->kv.key, &out->kv.key_bytes) != MS_OK ||
        out->kv.key_bytes == 0 || out->kv.key_bytes > MS_KEY_BYTES_MAX) {
        return rocks_engine_corrupt(engine, "a change in the history", err);
    }
    out->tombstone = prev.tombstone;
    return MS_OK;
}

static int check_compacted(const struct rocks_engine *engine, uint64_t revision, struct ms_err *err)
{
    const uint64_t compacted_to =
        MAX(engine->meta.compacted_to, atomic_load(&engine->owner->vacuumed_to));

    if (revision < engine->meta.meta.compact_revision ||
        (compacted_to > 0 && revision <= compacted_to)) {
        return ms_err_set(err, MS_ECOMPACTED, 0, "the history at revision %llu has been compacted",
                          (unsigned long long)revision);
    }
    return MS_OK;
}

static int scan(struct rocks_engine *engine, const struct ms_change_query *query, bool loads,
                bool (*visit)(void *ctx, const struct ms_change *change), void *ctx,
                struct ms_err *err)
{
    const struct rocks_iter_options options = {.cf = ROCKS_LAYOUT_HISTORY};
    uint8_t from[ROCKS_LAYOUT_REV_BYTES];
    struct rocks_iter *iter;
    int rc;

    MS_TRY(check_compacted(engine, query->from.revision, err));
    iter = rocks_iter_create(engine->db, &options);
    if (iter == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "cannot allocate memory for a RocksDB iterator");
    }
    rocks_layout_history_key(query->from.revision, query->from.sub, from);
    for (bool valid = rocks_iter_seek(iter, from, sizeof(from)); valid;
         valid = rocks_iter_next(iter)) {
        struct ms_change change;

        MS_TRY_GOTO(out, decode_row(engine, iter, &change, err));
        if (!ms_history_precedes(ms_history_pos_of(&change.kv), query->before)) {
            break;
        }
        if (loads && !change.tombstone) {
            MS_TRY_GOTO(out, rocks_engine_load(&engine->base, &change.kv, err));
        }
        if (!visit(ctx, &change)) {
            break;
        }
    }
    rc = rocks_iter_status(iter, err);
out:
    rocks_iter_destroy(iter);
    return rc;
}

int rocks_engine_history(struct engine *base, const struct ms_history_pos *from,
                         bool (*visit)(void *ctx, const struct ms_change *change), void *ctx,
                         struct ms_err *err)
{
    const struct ms_change_query query = {.from = *from, .before = {.revision = UINT64_MAX}};

    return scan((struct rocks_engine *)base, &query, true, visit, ctx, err);
}

int rocks_engine_changes(struct engine *base, const struct ms_change_query *query,
                         bool (*visit)(void *ctx, const struct ms_change *change), void *ctx,
                         struct ms_err *err)
{
    struct rocks_engine *engine = (struct rocks_engine *)base;

    MS_TRY(query->keys != NULL ? rocks_engine_key_changes(engine, query, visit, ctx, err)
                               : scan(engine, query, false, visit, ctx, err));
    /* A store that becomes full deletes the tombstones at its compact revision under open views. */
    return check_compacted(engine, query->from.revision, err);
}

int rocks_engine_load(struct engine *base, struct ms_kv *kv, struct ms_err *err)
{
    struct rocks_engine *engine = (struct rocks_engine *)base;
    /* Watches mostly read recent changes, which the key cache still holds. A view has none. */
    const struct rocks_change_item *cached =
        engine->owner == engine
            ? rocks_change_map_find(&engine->key_cache.map, kv->key, kv->key_bytes)
            : NULL;
    struct ms_change change = {.kv = *kv};

    if (cached != NULL && !cached->change.tombstone &&
        cached->change.kv.mod_revision == kv->mod_revision && cached->change.sub == kv->sub) {
        *kv = cached->change.kv;
        kv->key = change.kv.key;
        kv->sub = change.kv.sub;
        return rocks_engine_load_value(engine, kv, true, err);
    }
    rocks_value_release(engine->db, &engine->held_value);
    MS_TRY(rocks_engine_load_change(engine, NULL, &engine->seek_key, &change, &engine->held_value,
                                    err));
    if (change.tombstone) {
        return rocks_engine_corrupt(engine, "a change in the history", err);
    }
    *kv = change.kv;
    return rocks_engine_load_value(engine, kv, true, err);
}
