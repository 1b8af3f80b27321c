/*
 * Snapshot export and installation for the memory engine.
 *
 * Export reads the metadata records and the configuration in one read transaction. It reads keys
 * and history in many short transactions, because a long one would keep LMDB from reusing pages.
 * The result is still consistent: revisions newer than the snapshot are skipped, and older
 * revisions cannot change because physical compaction is paused.
 *
 * Installation receives all data in sorted order and appends it to an empty engine.
 */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "storaged/engine/memory/private.h"
#include "storaged/engine/version_record.h"

/* A snapshot export starts a new LMDB read transaction after this many items or bytes. */
#define SLICE_ITEMS 2048
#define SLICE_BYTES (256 * 1024)

/* A snapshot installation commits its LMDB write transaction after this many items or bytes. */
#define INSTALL_ITEMS 16384
#define INSTALL_BYTES (UINT64_C(4) << 20)

struct engine_snapshot {
    struct memory_engine *engine;
    struct ms_memdb_read *read;
    bool exported;
    struct engine_snapshot_info info;
};

/* ---- export -------------------------------------------------------------------------------- */

int memory_read_conf(const struct ms_memdb *db, MDB_txn *txn, uint8_t *dst, size_t *len_bytes,
                     struct ms_err *err)
{
    MDB_val key = {sizeof(MEMORY_CONF_KEY) - 1, (void *)(uintptr_t)MEMORY_CONF_KEY};
    MDB_val value;
    int code = mdb_get(txn, db->main, &key, &value);

    if (code == MDB_NOTFOUND) {
        *len_bytes = 0;
        return MS_OK;
    }
    if (code != MDB_SUCCESS) {
        return memory_fail(code, "cannot read the cluster configuration", err);
    }
    if (value.mv_size > MS_CONF_STATE_BYTES_MAX) {
        return ms_err_set(err, MS_ECORRUPT, 0,
                          "memory engine: stored cluster configuration is too large (%zu bytes)",
                          value.mv_size);
    }
    memcpy(dst, value.mv_data, value.mv_size);
    *len_bytes = value.mv_size;
    return MS_OK;
}

int memory_walk_records(const struct ms_memdb *db, MDB_txn *txn,
                        const struct engine_record_range *range, engine_record_visitor *visit,
                        void *ctx, struct ms_err *err)
{
    const size_t prefix_bytes = range->prefix_bytes;
    MDB_cursor *cursor = NULL;
    MDB_val key = {range->from_bytes, (void *)(uintptr_t)range->from};
    MDB_val value;
    int rc = MS_OK;
    int code = mdb_cursor_open(txn, db->records, &cursor);

    if (code != MDB_SUCCESS) {
        return memory_fail(code, "cannot read the metadata records", err);
    }
    code = mdb_cursor_get(cursor, &key, &value, range->from_bytes > 0 ? MDB_SET_RANGE : MDB_FIRST);
    while (code == MDB_SUCCESS) {
        if (key.mv_size < prefix_bytes ||
            (prefix_bytes > 0 && memcmp(key.mv_data, range->from, prefix_bytes) != 0)) {
            goto out;
        }
        MS_TRY_GOTO(out, visit(ctx, key.mv_data, key.mv_size, value.mv_data, value.mv_size, err));
        code = mdb_cursor_get(cursor, &key, &value, MDB_NEXT);
    }
    if (code != MDB_NOTFOUND) {
        rc = memory_fail(code, "cannot read the metadata records", err);
    }
out:
    mdb_cursor_close(cursor);
    return rc;
}

static int begin_read_view(struct engine_snapshot *snapshot)
{
    MS_TRY(ms_memdb_read_begin(snapshot->read));
    return ms_memdb_read_meta(snapshot->read, &snapshot->info.meta);
}

int memory_snapshot_begin(struct engine *base, struct engine_snapshot **out, struct ms_err *err)
{
    struct memory_engine *engine = (struct memory_engine *)base;
    struct engine_snapshot *snapshot = calloc(1, sizeof(*snapshot));
    int rc;

    assert(engine->txn == NULL);
    if (snapshot == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "memory engine: out of memory");
    }
    snapshot->engine = engine;
    snapshot->info.compacted_to = engine->meta.compacted_to;
    MS_TRY_GOTO(fail, version_record_load(base, &snapshot->info.cluster_version, err));
    MS_TRY_GOTO(fail, ms_memdb_read_create(engine->db, &snapshot->read, err));
    rc = begin_read_view(snapshot);
    if (rc != MS_OK) {
        (void)ms_err_set(err, rc, 0, "memory engine: cannot begin a snapshot");
        goto fail;
    }
    MS_TRY_GOTO(fail, memory_read_conf(engine->db, ms_memdb_read_txn(snapshot->read),
                                       snapshot->info.conf, &snapshot->info.conf_bytes, err));
    engine->snapshots++;
    *out = snapshot;
    return MS_OK;

fail:
    ms_memdb_read_destroy(snapshot->read);
    free(snapshot);
    return rc;
}

void memory_snapshot_info(const struct engine_snapshot *snapshot, struct engine_snapshot_info *out)
{
    *out = snapshot->info;
}

void memory_snapshot_end(struct engine *base, struct engine_snapshot *snapshot)
{
    struct memory_engine *engine = (struct memory_engine *)base;

    assert(engine->snapshots > 0);
    engine->snapshots--;
    ms_memdb_read_destroy(snapshot->read);
    free(snapshot);
}

static int restart_read(struct ms_memdb_read *read)
{
    ms_memdb_read_end(read);
    MS_TRY(ms_memdb_read_begin(read));
    return ms_memdb_read_cursors(read) != NULL ? MS_OK : MS_ECORRUPT;
}

static int renew_read_view(struct engine_snapshot *snapshot, struct ms_err *err)
{
    const int rc = restart_read(snapshot->read);

    return rc == MS_OK ? MS_OK
                       : ms_err_set(err, rc, 0,
                                    "memory engine: cannot renew the snapshot's read transaction");
}

/*
 * Exports the revisions of the iterator's current key. Revisions newer than the
 * snapshot are skipped.
 */
static int export_revs(const struct engine_snapshot *snapshot, struct ms_memdb_walker *walker,
                       const struct engine_sink *sink, size_t *count, struct ms_err *err)
{
    struct engine_rev revs[ENGINE_REVS_MAX];
    MDB_val part;
    MDB_val value;
    size_t buffered = 0;
    size_t total = 0;
    int code = mdb_cursor_get(walker->at, &part, &value, MDB_GET_CURRENT);

    for (; code == MDB_SUCCESS; code = mdb_cursor_get(walker->at, &part, &value, MDB_NEXT_DUP)) {
        struct ms_memdb_rev rev;

        if (ms_memdb_decode_rev(&value, &rev) != MS_OK) {
            return ms_err_set(err, MS_ECORRUPT, 0,
                              "memory engine: invalid revision in the key index");
        }
        if (rev.revision > snapshot->info.meta.revision) {
            code = MDB_NOTFOUND;
            break;
        }
        if (buffered == ENGINE_REVS_MAX) {
            MS_TRY(sink->key(sink->ctx, walker->key, walker->key_bytes, revs, buffered, err));
            buffered = 0;
        }
        revs[buffered++] = (struct engine_rev){rev.revision, rev.sub, rev.tombstone};
        total++;
    }
    if (code != MDB_NOTFOUND) {
        return memory_fail(code, "cannot read the revisions of a key", err);
    }
    *count = total;
    return buffered == 0
               ? MS_OK
               : sink->key(sink->ctx, walker->key, walker->key_bytes, revs, buffered, err);
}

static int export_keys(struct engine_snapshot *snapshot, const struct engine_sink *sink,
                       struct ms_err *err)
{
    struct ms_memdb_walker walker;
    uint8_t last[MS_KEY_BYTES_MAX];
    size_t items = 0;
    int found;

    ms_memdb_walker_init(&walker, ms_memdb_read_cursors(snapshot->read));
    found = ms_memdb_walker_seek(&walker, NULL, 0, false);
    while (found == MS_OK) {
        size_t count = 0;

        MS_TRY(export_revs(snapshot, &walker, sink, &count, err));
        items += count + 1;
        if (items < SLICE_ITEMS) {
            found = ms_memdb_walker_next(&walker);
            continue;
        }
        items = 0;
        memcpy(last, walker.key, walker.key_bytes);
        MS_TRY(renew_read_view(snapshot, err));
        found = ms_memdb_walker_seek(&walker, last, walker.key_bytes, true);
    }
    return found == MS_ENOENT
               ? MS_OK
               : ms_err_set(err, found, 0, "memory engine: cannot iterate over the keys");
}

static int export_change(const struct engine_snapshot *snapshot, const MDB_val *key,
                         const MDB_val *value, const struct engine_sink *sink,
                         struct ms_memdb_rev *last, bool *end, struct ms_err *err)
{
    struct engine_change change;

    if (ms_memdb_decode_change(key, value, last, &change.kv) != MS_OK) {
        return ms_err_set(err, MS_ECORRUPT, 0, "memory engine: invalid history record");
    }
    if (last->revision > snapshot->info.meta.revision) {
        *end = true;
        return MS_OK;
    }
    change.sub = last->sub;
    change.tombstone = last->tombstone;
    return sink->change(sink->ctx, &change, err);
}

static int export_history(struct engine_snapshot *snapshot, const struct engine_sink *sink,
                          struct ms_err *err)
{
    struct ms_memdb_rev next = {.revision = 0};
    bool end = false;

    while (!end) {
        const struct ms_memdb_cursors *cursors = ms_memdb_read_cursors(snapshot->read);
        uint8_t name[MS_MEMDB_REV_BYTES];
        MDB_val key = {ms_memdb_history_key(&next, name), name};
        MDB_val value;
        size_t items = 0;
        size_t bytes = 0;
        int code = mdb_cursor_get(cursors->history, &key, &value, MDB_SET_RANGE);

        while (code == MDB_SUCCESS && !end && items < SLICE_ITEMS && bytes < SLICE_BYTES) {
            bytes += value.mv_size;
            items++;
            MS_TRY(export_change(snapshot, &key, &value, sink, &next, &end, err));
            code = mdb_cursor_get(cursors->history, &key, &value, MDB_NEXT);
        }
        if (code == MDB_NOTFOUND) {
            end = true;
        } else if (code != MDB_SUCCESS) {
            return memory_fail(code, "cannot read the history", err);
        }
        next.sub++; /* Resume after the last exported change. */
        MS_TRY(renew_read_view(snapshot, err));
    }
    return MS_OK;
}

int memory_snapshot_records(struct engine_snapshot *snapshot,
                            const struct engine_record_range *range, engine_record_visitor *visit,
                            void *ctx, struct ms_err *err)
{
    assert(!snapshot->exported);
    return memory_walk_records(snapshot->engine->db, ms_memdb_read_txn(snapshot->read), range,
                               visit, ctx, err);
}

int memory_snapshot_export(struct engine_snapshot *snapshot, const struct engine_sink *sink,
                           struct ms_err *err)
{
    assert(!snapshot->exported);
    snapshot->exported = true;
    MS_TRY(memory_walk_records(snapshot->engine->db, ms_memdb_read_txn(snapshot->read),
                               &(struct engine_record_range){0}, sink->record, sink->ctx, err));
    MS_TRY(renew_read_view(snapshot, err));
    MS_TRY(export_keys(snapshot, sink, err));
    return export_history(snapshot, sink, err);
}

/* ---- installation -------------------------------------------------------------------------- */

static int install_commit(struct memory_engine *engine, struct ms_err *err)
{
    engine->install->pending_bytes = 0;
    engine->install->pending_items = 0;
    return memory_commit(engine, err);
}

/*
 * Ensures that a write transaction is open and has space for one more snapshot item of size
 * `bytes`.
 */
static int install_prepare(struct memory_engine *engine, uint64_t bytes, struct ms_err *err)
{
    struct memory_install *install = engine->install;

    if (engine->txn != NULL && (install->pending_items >= INSTALL_ITEMS ||
                                install->pending_bytes + bytes > INSTALL_BYTES)) {
        MS_TRY(install_commit(engine, err));
    }
    if (engine->txn == NULL) {
        MS_TRY(memory_begin(engine, 2 * (bytes + INSTALL_BYTES), err));
    }
    install->pending_items++;
    install->pending_bytes += bytes;
    return MS_OK;
}

static int install_record(void *ctx, const uint8_t *name, size_t name_bytes, const uint8_t *value,
                          size_t value_bytes, struct ms_err *err)
{
    struct memory_engine *engine = ctx;

    MS_TRY(content_check_record(name, name_bytes, err));
    MS_TRY(install_prepare(engine, name_bytes + value_bytes, err));
    /* A snapshot can contain any tag, but engine_record_put() asserts that it knows the tag. */
    return engine->base.ops->record_put(&engine->base, name, name_bytes, value, value_bytes, err);
}

static int install_key(void *ctx, const uint8_t *key, size_t key_bytes,
                       const struct engine_rev *revs, size_t count, struct ms_err *err)
{
    struct memory_engine *engine = ctx;
    bool is_new = false;

    MS_TRY(content_check_key(&engine->install->check, key, key_bytes, revs, count, &is_new, err));
    MS_TRY(install_prepare(engine, key_bytes + count * MS_MEMDB_REV_BYTES, err));
    for (size_t i = 0; i < count; i++) {
        const struct ms_memdb_rev rev = {revs[i].revision, revs[i].sub, revs[i].tombstone};

        MS_TRY(memory_put_rev(engine, key, key_bytes, &rev, is_new && i == 0, err));
    }
    return MS_OK;
}

static int install_change(void *ctx, const struct engine_change *change, struct ms_err *err)
{
    struct memory_engine *engine = ctx;

    MS_TRY(content_check_change(&engine->install->check, change, err));
    MS_TRY(install_prepare(engine, change->kv.key_bytes + change->kv.value_bytes, err));
    return memory_put_history(engine, change, err);
}

int memory_install_begin(struct engine *base, struct engine_sink *out, struct ms_err *err)
{
    struct memory_engine *engine = (struct memory_engine *)base;

    assert(engine->txn == NULL && engine->install == NULL);
    assert(engine->meta.applied == 0 && engine->meta.revision == 1);
    engine->install = calloc(1, sizeof(*engine->install));
    if (engine->install == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "memory engine: out of memory");
    }
    MS_TRY(memory_begin(engine, INSTALL_BYTES, err));
    engine->meta.complete = 0;
    MS_TRY(install_commit(engine, err));
    *out = (struct engine_sink){
        .record = install_record,
        .key = install_key,
        .change = install_change,
        .ctx = engine,
    };
    return MS_OK;
}

int memory_install_finish(struct engine *base, const struct engine_snapshot_info *info,
                          struct ms_err *err)
{
    struct memory_engine *engine = (struct memory_engine *)base;
    int rc;

    assert(engine->install != NULL);
    MS_TRY(content_check_finish(&engine->install->check, info, err));
    MS_TRY(install_prepare(engine, info->conf_bytes, err));
    if (info->conf_bytes > 0) {
        MS_TRY(engine_set_conf(base, info->conf, info->conf_bytes, err));
    }
    engine->meta.complete = 1;
    memory_set_meta(engine, &info->meta);
    engine->meta.compacted_to = info->compacted_to;
    rc = install_commit(engine, err);
    free(engine->install);
    engine->install = NULL;
    return rc;
}
