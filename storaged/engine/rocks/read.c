/*
 * Reads from the RocksDB engine: keys at any revision, single changes, named metadata
 * records, and the engine's own meta record (applied index, revision and so on; see layout.h).
 */
#include <assert.h>
#include <string.h>

#include "storaged/engine/rocks/private.h"

/* ---- point lookups ------------------------------------------------------------------------- */

int rocks_engine_point_iter(struct rocks_engine *engine, struct rocks_iter **out,
                            struct ms_err *err)
{
    const struct rocks_iter_options options = {.cf = ROCKS_LAYOUT_VERSIONS, .same_prefix = true};

    if (engine->point_iter == NULL) {
        engine->point_iter = rocks_iter_create(engine->db, &options);
    }
    *out = engine->point_iter;
    return engine->point_iter != NULL
               ? MS_OK
               : ms_err_set(err, MS_ENOMEM, 0, "cannot allocate memory for a RocksDB iterator");
}

int rocks_engine_version(const struct rocks_engine *engine, const struct rocks_iter *iter,
                         struct rocks_version *out, struct ms_err *err)
{
    size_t key_bytes = 0;
    size_t bytes = 0;
    const uint8_t *key = rocks_iter_key(iter, &key_bytes);
    const uint8_t *value = rocks_iter_value(iter, &bytes);

    if (rocks_layout_rev_of(key, key_bytes, &out->rev.revision, &out->rev.sub) != MS_OK ||
        rocks_layout_decode_version(value, bytes, &out->kv, &out->rev.tombstone) != MS_OK) {
        return rocks_engine_corrupt(engine, "a version of a key", err);
    }
    out->kv.mod_revision = out->rev.revision;
    out->kv.sub = out->rev.sub;
    return MS_OK;
}

/* The search for a key that was deleted and compacted steps over all versions that it had. */
static void note_absent_key(struct rocks_engine *engine, uint64_t steps)
{
    struct rocks_layout_key *key = &engine->seek_key;

    if (steps > 0) {
        const struct rocks_range versions = {.cf = ROCKS_LAYOUT_VERSIONS,
                                             .first = {key->data, key->prefix_bytes},
                                             .last = {key->data, rocks_layout_bytes(key)}};

        rocks_layout_set_rev(key, 0, 0);
        rocks_tombstones_note(&engine->owner->tombstones, &versions, 0, steps);
    }
}

int rocks_engine_seek(struct rocks_engine *engine, struct rocks_iter *point_iter, uint64_t revision,
                      struct rocks_version *out, struct ms_err *err)
{
    struct rocks_layout_key *seek_key = &engine->seek_key;
    const uint64_t steps_before = rocks_tombstone_steps(engine->db);
    size_t bytes = 0;
    const uint8_t *key;

    rocks_layout_set_rev(seek_key, revision, UINT32_MAX);
    if (!rocks_iter_seek(point_iter, seek_key->data, rocks_layout_bytes(seek_key))) {
        MS_TRY(rocks_iter_status(point_iter, err));
        note_absent_key(engine, rocks_tombstone_steps(engine->db) - steps_before);
        return MS_ENOENT;
    }
    key = rocks_iter_key(point_iter, &bytes);
    if (bytes != rocks_layout_bytes(seek_key) ||
        memcmp(key, seek_key->data, seek_key->prefix_bytes) != 0) {
        return MS_ENOENT;
    }
    return rocks_engine_version(engine, point_iter, out, err);
}

int rocks_engine_check_revision(const struct rocks_engine *engine, uint64_t revision,
                                struct ms_err *err)
{
    const struct ms_store_meta *meta = &engine->meta.meta;

    if (revision > meta->revision) {
        return ms_err_set(err, MS_EINVAL, 0,
                          "revision %llu is in the future (the current revision is %llu)",
                          (unsigned long long)revision, (unsigned long long)meta->revision);
    }
    if (revision != 0 && revision < meta->compact_revision) {
        return ms_err_set(err, MS_ECOMPACTED, 0,
                          "revision %llu is compacted (the oldest available revision is %llu)",
                          (unsigned long long)revision, (unsigned long long)meta->compact_revision);
    }
    return MS_OK;
}

/* Loads the value of a version of `key`, and caches it as the newest one if asked to. */
static int finish_get(struct rocks_engine *engine, struct ms_bytes key,
                      struct engine_change version, bool caches, struct ms_kv *out,
                      struct ms_err *err)
{
    const bool is_separated = rocks_layout_is_separated(&version.kv);

    /* A view serves long reads, such as the previous values of a large delete. */
    MS_TRY(rocks_engine_load_value(engine, &version.kv, engine->owner != engine, err));
    memmove(engine->found_key, key.data, key.len_bytes);
    version.kv.key = engine->found_key;
    version.kv.key_bytes = key.len_bytes;
    if (caches) {
        rocks_key_cache_put(&engine->key_cache, &version, is_separated);
    }
    if (version.tombstone) {
        return MS_ENOENT;
    }
    *out = version.kv;
    return MS_OK;
}

/*
 * Fast path for reading a cached key at an older revision, which a watch does for every event. The
 * key cache records which version `newest` replaced. If that version was current at `revision`,
 * this function takes it from the cache, or reads its row directly, which is faster than a seek.
 * Returns false if the caller must seek instead.
 */
static bool get_replaced(struct rocks_engine *engine, const struct ms_kv *newest, uint64_t revision,
                         struct ms_kv *out)
{
    const struct rocks_change_item *item =
        rocks_change_map_find(&engine->key_cache.map, newest->key, newest->key_bytes);
    struct ms_change change = {.kv = {.key = newest->key,
                                      .key_bytes = newest->key_bytes,
                                      .mod_revision = item->replaced.revision,
                                      .sub = item->replaced.sub}};

    if (item->replaced.revision == 0 || item->replaced.revision > revision) {
        return false;
    }
    if (rocks_key_cache_find_replaced(&engine->key_cache, &change.kv, out)) {
        return true;
    }
    rocks_value_release(engine->db, &engine->held_value);
    /*
     * Do not report errors here, because the row may simply be a tombstone that compaction has
     * removed. Returning false makes the caller repeat the read with a seek, which reports any real
     * error.
     */
    if (rocks_engine_load_change(engine, NULL, &engine->seek_key, &change, &engine->held_value,
                                 NULL) != MS_OK ||
        change.tombstone) {
        return false;
    }
    *out = change.kv;
    return true;
}

int rocks_engine_get(struct engine *base, const uint8_t *key, size_t key_bytes, uint64_t revision,
                     struct ms_kv *out, struct ms_err *err)
{
    struct rocks_engine *engine = (struct rocks_engine *)base;
    struct rocks_version version;
    struct engine_change cached;
    struct rocks_iter *point_iter;

    if (key_bytes == 0 || key_bytes > MS_KEY_BYTES_MAX) {
        return ms_err_set(err, MS_EINVAL, 0, "invalid key length (%zu bytes)", key_bytes);
    }
    MS_TRY(rocks_engine_check_revision(engine, revision, err));
    /* A view has no key cache, and never passes revision 0. */
    if (engine->owner == engine &&
        rocks_key_cache_find(&engine->key_cache, key, key_bytes, &cached)) {
        if (revision != 0 && cached.kv.mod_revision > revision) {
            if (get_replaced(engine, &cached.kv, revision, out)) {
                return rocks_engine_load_value(engine, out, false, err);
            }
        } else if (cached.tombstone) {
            return MS_ENOENT;
        } else if (rocks_layout_is_separated(&cached.kv)) {
            return finish_get(engine, ms_bytes_of(key, key_bytes), cached,
                              revision == 0 &&
                                  cached.kv.value_bytes <= ROCKS_KEY_CACHE_VALUE_BYTES_MAX,
                              out, err);
        } else {
            *out = cached.kv;
            return MS_OK;
        }
    }
    MS_TRY(rocks_engine_point_iter(engine, &point_iter, err));
    rocks_layout_set_key(&engine->seek_key, key, key_bytes);
    MS_TRY(rocks_engine_seek(engine, point_iter, revision == 0 ? UINT64_MAX : revision, &version,
                             err));
    cached = (struct engine_change){
        .kv = version.kv, .sub = version.rev.sub, .tombstone = version.rev.tombstone};
    return finish_get(engine, ms_bytes_of(key, key_bytes), cached, revision == 0, out, err);
}

/* ---- changes ------------------------------------------------------------------------------- */

int rocks_engine_decode_change(const struct rocks_engine *engine, struct ms_bytes row,
                               struct ms_change *out, struct ms_err *err)
{
    const struct ms_kv position = out->kv;

    if (position.key_bytes == 0 || position.key_bytes > MS_KEY_BYTES_MAX) {
        return rocks_engine_corrupt(engine, "a key in the history", err);
    }
    if (rocks_layout_decode_version(row.data, row.len_bytes, &out->kv, &out->tombstone) != MS_OK) {
        return rocks_engine_corrupt(engine, "a version of a key", err);
    }
    out->kv.key = position.key;
    out->kv.key_bytes = position.key_bytes;
    out->kv.mod_revision = position.mod_revision;
    out->kv.sub = position.sub;
    return MS_OK;
}

int rocks_engine_load_change(const struct rocks_engine *engine, const struct rocks_view *view,
                             struct rocks_layout_key *scratch_key, struct ms_change *out,
                             struct rocks_value *value, struct ms_err *err)
{
    /* The caller has set the key, mod revision and sub-revision in out->kv. */
    const struct ms_kv position = out->kv;
    struct rocks_key at;
    int rc;

    if (position.key_bytes == 0 || position.key_bytes > MS_KEY_BYTES_MAX) {
        return rocks_engine_corrupt(engine, "a key in the history", err);
    }
    rocks_layout_set_key(scratch_key, position.key, position.key_bytes);
    rocks_layout_set_rev(scratch_key, position.mod_revision, position.sub);
    at = (struct rocks_key){ROCKS_LAYOUT_VERSIONS, scratch_key->data,
                            rocks_layout_bytes(scratch_key)};
    rc = rocks_get(engine->db, view, &at, value, err);
    if (rc != MS_OK) {
        return rc == MS_ENOENT
                   ? rocks_engine_corrupt(engine, "a change whose version is missing", err)
                   : rc;
    }
    rc = rocks_engine_decode_change(engine, ms_bytes_of(value->data, value->bytes), out, err);
    if (rc != MS_OK) {
        rocks_value_release(engine->db, value);
    }
    return rc;
}

/* ---- meta and records column families ------------------------------------------------------ */

static struct rocks_key meta_key(const char *name)
{
    return (struct rocks_key){ROCKS_LAYOUT_META, (const uint8_t *)name, strlen(name)};
}

int rocks_engine_load_meta(struct rocks *db, const struct rocks_view *view,
                           struct rocks_layout_meta *out, struct ms_err *err)
{
    const struct rocks_key key = meta_key(ROCKS_LAYOUT_META_KEY);
    struct rocks_value value;
    int rc;

    MS_TRY(rocks_get(db, view, &key, &value, err));
    rc = rocks_layout_decode_meta(value.data, value.bytes, out);
    rocks_value_release(db, &value);
    return rc == MS_OK
               ? MS_OK
               : ms_err_set(err, rc, 0, "%s: the meta record is invalid", rocks_directory(db));
}

int rocks_engine_load_conf(struct rocks *db, const struct rocks_view *view, uint8_t *dst,
                           size_t *len_bytes, struct ms_err *err)
{
    const struct rocks_key key = meta_key(ROCKS_LAYOUT_CONF_KEY);
    struct rocks_value value;
    int rc = rocks_get(db, view, &key, &value, err);

    if (rc == MS_ENOENT) {
        *len_bytes = 0;
        return MS_OK;
    }
    if (rc != MS_OK) {
        return rc;
    }
    if (value.bytes > MS_CONF_STATE_BYTES_MAX) {
        rc = ms_err_set(err, MS_ECORRUPT, 0,
                        "%s: stored cluster configuration is too large (%zu bytes)",
                        rocks_directory(db), value.bytes);
    } else {
        memcpy(dst, value.data, value.bytes);
        *len_bytes = value.bytes;
    }
    rocks_value_release(db, &value);
    return rc;
}

/*
 * Computes the exclusive upper bound for the record names that start with the range's prefix.
 * Writes the bound to dst and returns its length. Returns 0 if there is no upper bound.
 */
static size_t records_end(const struct engine_record_range *range,
                          uint8_t dst[ENGINE_RECORD_NAME_MAX])
{
    size_t bytes = range->prefix_bytes;

    assert(bytes <= ENGINE_RECORD_NAME_MAX);
    while (bytes > 0 && range->from[bytes - 1] == UINT8_MAX) {
        bytes--;
    }
    if (bytes > 0) {
        memcpy(dst, range->from, bytes);
        dst[bytes - 1]++;
    }
    return bytes;
}

int rocks_engine_walk_records(struct rocks_engine *engine, const struct rocks_view *view,
                              const struct engine_record_range *range, engine_record_visitor *visit,
                              void *ctx, struct ms_err *err)
{
    const uint8_t *from = range->from_bytes > 0 ? range->from : (const uint8_t *)"";
    uint8_t end[ENGINE_RECORD_NAME_MAX];
    const struct rocks_iter_options options = {
        .cf = ROCKS_LAYOUT_RECORDS, .view = view, .end = {end, records_end(range, end)}};
    const uint64_t steps_before = rocks_tombstone_steps(engine->db);
    struct rocks_iter *iter = rocks_iter_create(engine->db, &options);
    const struct rocks_range walked = {
        .cf = ROCKS_LAYOUT_RECORDS, .first = {from, range->from_bytes}, .last = options.end};
    uint64_t rows = 0;
    int rc;

    if (iter == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "cannot allocate memory for a RocksDB iterator");
    }
    for (bool valid = rocks_iter_seek(iter, from, range->from_bytes); valid;
         valid = rocks_iter_next(iter)) {
        size_t name_bytes = 0;
        size_t bytes = 0;
        const uint8_t *name = rocks_iter_key(iter, &name_bytes);
        const uint8_t *value = rocks_iter_value(iter, &bytes);

        rows++;
        MS_TRY_GOTO(out, visit(ctx, name, name_bytes, value, bytes, err));
    }
    rc = rocks_iter_status(iter, err);
out:
    rocks_tombstones_note(&engine->tombstones, &walked, rows,
                          rocks_tombstone_steps(engine->db) - steps_before);
    rocks_iter_destroy(iter);
    return rc;
}
