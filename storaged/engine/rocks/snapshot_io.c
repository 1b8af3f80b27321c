/*
 * Snapshot export and installation for the RocksDB engine.
 *
 * Export reads everything from one read view, which later writes do not affect. It first scans the
 * versions in key order, and passes them to a sorter. It then scans the history, and takes each
 * version from the sorter if possible. Looking up each version instead would decompress a whole
 * block for one row.
 *
 * Installation stores each change as two rows, one in the `versions` column family and one in the
 * `history` column family. A separated value takes a third row. A snapshot also lists the revisions
 * of each key. Those lists only repeat information from the changes, so they are validated but not
 * stored.
 */
#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/log.h"
#include "storaged/disk/sorter.h"
#include "storaged/engine/rocks/private.h"
#include "storaged/engine/version_record.h"

/*
 * During snapshot installation, the write batch is written to RocksDB whenever it reaches this many
 * bytes.
 */
#define INSTALL_BYTES ((size_t)4 << 20)

/* The most memory that an export uses for sorting rows. A node with little memory uses less. */
#define SORTER_BYTES (UINT64_C(16) << 20)

/* Larger rows are not sorted. A block holds few of them, so looking them up wastes little work. */
#define SORTED_ROW_BYTES_MAX 2048

/* The version rows, sorted by revision. A row that is missing here is looked up instead. */
struct sorted_rows {
    struct sorter *sorter; /* NULL if there are no further rows to read. */
    bool is_adding;
    struct sorter_item current; /* The row that was read last. Its key is empty at first. */
};

struct engine_snapshot {
    struct rocks_engine *engine;
    struct rocks_view *view;
    bool exported;
    struct sorter_options sorter_options; /* The directory is NULL if no file can be written. */
    struct sorted_rows *rows;             /* Exists only during the export. */
    struct engine_snapshot_info info;
};

/* ---- sorted rows --------------------------------------------------------------------------- */

/* Logs a failure of the sorter, which only makes the export slower. Returns true for MS_OK. */
static bool is_sort_ok(int rc, const struct ms_err *err)
{
    if (rc != MS_OK && rc != MS_ENOENT) {
        ms_log_err(MS_LOG_INFO, "reading the store for a snapshot or a check will take longer",
                   err);
    }
    return rc == MS_OK;
}

static void add_row(struct sorted_rows *rows, struct engine_rev rev, struct ms_bytes row)
{
    uint8_t key[ROCKS_LAYOUT_REV_BYTES];
    const struct sorter_item item = {key, sizeof(key), row.data, row.len_bytes};
    struct ms_err err;

    if (rows->is_adding && row.len_bytes <= SORTED_ROW_BYTES_MAX) {
        rocks_layout_history_key(rev.revision, rev.sub, key);
        rows->is_adding = is_sort_ok(sorter_add(rows->sorter, &item, &err), &err);
    }
}

static void drop_rows(struct sorted_rows *rows)
{
    sorter_destroy(rows->sorter);
    rows->sorter = NULL;
}

/* Finds the row of a revision. Revisions must be requested in ascending order. */
static bool find_row(struct sorted_rows *rows, struct engine_rev rev, struct ms_bytes *out)
{
    uint8_t key[ROCKS_LAYOUT_REV_BYTES];

    rocks_layout_history_key(rev.revision, rev.sub, key);
    while (rows->sorter != NULL) {
        const struct sorter_item *current = &rows->current;
        const int order = current->key_bytes == 0 ? -1 : memcmp(current->key, key, sizeof(key));
        struct ms_err err;

        if (order >= 0) {
            *out = ms_bytes_of(current->value, current->value_bytes);
            return order == 0;
        }
        if (!is_sort_ok(sorter_next(rows->sorter, &rows->current, &err), &err)) {
            drop_rows(rows);
        }
    }
    return false;
}

/* ---- export -------------------------------------------------------------------------------- */

int rocks_engine_snapshot_begin(struct engine *base, struct engine_snapshot **out,
                                struct ms_err *err)
{
    struct rocks_engine *engine = (struct rocks_engine *)base;
    struct engine_snapshot *snapshot = calloc(1, sizeof(*snapshot));
    int rc;

    assert(!engine->in_batch);
    if (snapshot == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "cannot allocate memory for a snapshot");
    }
    snapshot->engine = engine;
    snapshot->sorter_options = (struct sorter_options){
        .directory = rocks_is_writable(engine->db) ? rocks_directory(engine->db) : NULL,
        .memory_bytes = MIN(engine->batch_bytes_max, SORTER_BYTES),
        .keep_free_bytes =
            ms_disk_needed_bytes(MS_DISK_ENGINE_SORT, ROCKS_COMPACTION_BYTES, engine->disk),
    };
    snapshot->view = rocks_view_take(engine->db);
    snapshot->info.meta = engine->meta.meta;
    snapshot->info.compacted_to = engine->meta.compacted_to;
    MS_TRY_GOTO(fail, rocks_engine_load_conf(engine->db, snapshot->view, snapshot->info.conf,
                                             &snapshot->info.conf_bytes, err));
    MS_TRY_GOTO(fail, version_record_load(base, &snapshot->info.cluster_version, err));
    engine->snapshots++;
    *out = snapshot;
    return MS_OK;

fail:
    rocks_view_release(engine->db, snapshot->view);
    free(snapshot);
    return rc;
}

void rocks_engine_snapshot_info(const struct engine_snapshot *snapshot,
                                struct engine_snapshot_info *out)
{
    *out = snapshot->info;
}

void rocks_engine_snapshot_end(struct engine *base, struct engine_snapshot *snapshot)
{
    struct rocks_engine *engine = (struct rocks_engine *)base;

    assert(engine->snapshots > 0);
    engine->snapshots--;
    rocks_view_release(engine->db, snapshot->view);
    free(snapshot);
}

/* The revisions collected so far for the key that a snapshot export is processing. */
struct key_revs {
    uint8_t key[MS_KEY_BYTES_MAX];
    size_t key_bytes;
    size_t prefix_bytes;
    uint8_t prefix[ROCKS_LAYOUT_KEY_BYTES_MAX];
    /*
     * Number of revisions seen. It can exceed the capacity of `revs`, which holds the newest
     * revisions, newest first.
     */
    size_t count;
    struct engine_rev revs[ENGINE_REVS_MAX];
};

/*
 * Sends the collected revisions of a key to the snapshot sink in ascending order. The revisions
 * were collected newest first.
 */
static int send_reversed(const struct key_revs *at, const struct engine_sink *sink,
                         struct ms_err *err)
{
    struct engine_rev ascending[ENGINE_REVS_MAX];

    for (size_t i = 0; i < at->count; i++) {
        ascending[i] = at->revs[at->count - 1 - i];
    }
    return sink->key(sink->ctx, at->key, at->key_bytes, ascending, at->count, err);
}

/*
 * Sends a key's revisions to the snapshot sink in ascending order. Used for keys with more than
 * ENGINE_REVS_MAX revisions. The iterator moves backward, because RocksDB stores the newest version
 * first.
 */
static int send_backwards(const struct engine_snapshot *snapshot, const struct key_revs *at,
                          const struct engine_sink *sink, struct ms_err *err)
{
    const struct rocks_iter_options options = {
        .cf = ROCKS_LAYOUT_VERSIONS, .view = snapshot->view, .bulk = true};
    struct rocks_iter *iter = rocks_iter_create(snapshot->engine->db, &options);
    struct engine_rev revs[ENGINE_REVS_MAX];
    struct rocks_layout_key after_key;
    size_t buffered = 0;
    size_t left = at->count;
    bool valid;
    int rc = MS_OK;

    if (iter == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "cannot allocate memory for a snapshot");
    }
    after_key.prefix_bytes = at->prefix_bytes;
    memcpy(after_key.data, at->prefix, at->prefix_bytes);
    rocks_layout_skip_key(&after_key);
    for (valid = rocks_iter_seek_before(iter, after_key.data, after_key.prefix_bytes);
         valid && left > 0;) {
        struct rocks_version version;

        MS_TRY_GOTO(out, rocks_engine_version(snapshot->engine, iter, &version, err));
        revs[buffered++] = version.rev;
        left--;
        if (buffered == ENGINE_REVS_MAX || left == 0) {
            rc = sink->key(sink->ctx, at->key, at->key_bytes, revs, buffered, err);
            buffered = 0;
        }
        valid = rocks_iter_previous(iter);
        if (rc != MS_OK) {
            goto out;
        }
    }
    if (left > 0) {
        MS_TRY_GOTO(out, rocks_iter_status(iter, err));
        rc = rocks_engine_corrupt(snapshot->engine, "the versions of a key", err);
    }
out:
    rocks_iter_destroy(iter);
    return rc;
}

static int send_key(const struct engine_snapshot *snapshot, const struct key_revs *at,
                    const struct engine_sink *sink, struct ms_err *err)
{
    if (at->count == 0) {
        return MS_OK;
    }
    return at->count <= ENGINE_REVS_MAX ? send_reversed(at, sink, err)
                                        : send_backwards(snapshot, at, sink, err);
}

/* Starts collecting revisions for a new key. */
static int enter_key(const struct engine_snapshot *snapshot, const uint8_t *key, size_t bytes,
                     struct key_revs *at, struct ms_err *err)
{
    if (bytes > sizeof(at->prefix) + ROCKS_LAYOUT_REV_BYTES ||
        rocks_layout_split(key, bytes, at->key, &at->key_bytes) != MS_OK) {
        return rocks_engine_corrupt(snapshot->engine, "a key", err);
    }
    at->prefix_bytes = bytes - ROCKS_LAYOUT_REV_BYTES;
    memcpy(at->prefix, key, at->prefix_bytes);
    at->count = 0;
    return MS_OK;
}

static int walk_keys(const struct engine_snapshot *snapshot, struct rocks_iter *iter,
                     struct key_revs *at, const struct engine_sink *sink, struct ms_err *err)
{
    for (bool valid = rocks_iter_seek(iter, (const uint8_t *)"", 0); valid;
         valid = rocks_iter_next(iter)) {
        struct rocks_version version;
        struct ms_bytes row;
        size_t bytes = 0;
        const uint8_t *key = rocks_iter_key(iter, &bytes);

        if (at->prefix_bytes == 0 || bytes < at->prefix_bytes ||
            memcmp(key, at->prefix, at->prefix_bytes) != 0) {
            MS_TRY(send_key(snapshot, at, sink, err));
            MS_TRY(enter_key(snapshot, key, bytes, at, err));
        }
        MS_TRY(rocks_engine_version(snapshot->engine, iter, &version, err));
        if (at->count < ENGINE_REVS_MAX) {
            at->revs[at->count] = version.rev;
        }
        at->count++;
        row.data = rocks_iter_value(iter, &row.len_bytes);
        add_row(snapshot->rows, version.rev, row);
    }
    MS_TRY(rocks_iter_status(iter, err));
    return send_key(snapshot, at, sink, err);
}

static int export_keys(const struct engine_snapshot *snapshot, const struct engine_sink *sink,
                       struct ms_err *err)
{
    const struct rocks_iter_options options = {
        .cf = ROCKS_LAYOUT_VERSIONS, .view = snapshot->view, .bulk = true};
    struct rocks_iter *iter = rocks_iter_create(snapshot->engine->db, &options);
    struct key_revs *at = calloc(1, sizeof(*at));
    int rc;

    if (iter == NULL || at == NULL) {
        rc = ms_err_set(err, MS_ENOMEM, 0, "cannot allocate memory for a snapshot");
    } else {
        rc = walk_keys(snapshot, iter, at, sink, err);
    }
    free(at);
    rocks_iter_destroy(iter);
    return rc;
}

/*
 * Loads the change identified by the key and revision in `found`, and sends the change to the
 * snapshot sink. `values` iterates over the values column family.
 */
static int export_change(const struct engine_snapshot *snapshot, struct rocks_layout_key *name,
                         struct rocks_iter *values, struct ms_change *found,
                         const struct engine_sink *sink, struct ms_err *err)
{
    const struct engine_rev rev = {.revision = found->kv.mod_revision, .sub = found->kv.sub};
    struct rocks_value value = {0};
    struct engine_change change;
    struct ms_bytes row;
    int rc;

    if (find_row(snapshot->rows, rev, &row)) {
        MS_TRY(rocks_engine_decode_change(snapshot->engine, row, found, err));
    } else {
        MS_TRY(
            rocks_engine_load_change(snapshot->engine, snapshot->view, name, found, &value, err));
    }
    MS_TRY_GOTO(out, rocks_engine_next_value(snapshot->engine, values, &found->kv, err));
    change = (struct engine_change){
        .kv = found->kv, .sub = found->kv.sub, .tombstone = found->tombstone};
    rc = sink->change(sink->ctx, &change, err);
out:
    rocks_value_release(snapshot->engine->db, &value);
    return rc;
}

static int export_history(const struct engine_snapshot *snapshot, const struct engine_sink *sink,
                          struct ms_err *err)
{
    const struct rocks_iter_options options = {
        .cf = ROCKS_LAYOUT_HISTORY, .view = snapshot->view, .bulk = true};
    const struct rocks_iter_options value_options = {
        .cf = ROCKS_LAYOUT_VALUES, .view = snapshot->view, .bulk = true};
    struct rocks_iter *iter = rocks_iter_create(snapshot->engine->db, &options);
    struct rocks_iter *values = rocks_iter_create(snapshot->engine->db, &value_options);
    struct rocks_layout_key name;
    int rc;

    if (iter == NULL || values == NULL) {
        rocks_iter_destroy(iter);
        rocks_iter_destroy(values);
        return ms_err_set(err, MS_ENOMEM, 0, "cannot allocate memory for a snapshot");
    }
    for (bool valid = rocks_iter_seek(iter, (const uint8_t *)"", 0); valid;
         valid = rocks_iter_next(iter)) {
        struct ms_change change = {0};
        struct rocks_layout_prev prev;
        size_t bytes = 0;
        const uint8_t *position = rocks_iter_key(iter, &bytes);

        if (rocks_layout_decode_history_key(position, bytes, &change.kv.mod_revision,
                                            &change.kv.sub) != MS_OK) {
            rc = rocks_engine_corrupt(snapshot->engine, "a revision in the history", err);
            goto out;
        }
        position = rocks_iter_value(iter, &bytes);
        if (rocks_layout_decode_prev(position, bytes, &prev, &change.kv.key,
                                     &change.kv.key_bytes) != MS_OK) {
            rc = rocks_engine_corrupt(snapshot->engine, "a change in the history", err);
            goto out;
        }
        MS_TRY_GOTO(out, export_change(snapshot, &name, values, &change, sink, err));
    }
    rc = rocks_iter_status(iter, err);
out:
    rocks_iter_destroy(values);
    rocks_iter_destroy(iter);
    return rc;
}

int rocks_engine_snapshot_records(struct engine_snapshot *snapshot,
                                  const struct engine_record_range *range,
                                  engine_record_visitor *visit, void *ctx, struct ms_err *err)
{
    assert(!snapshot->exported);
    return rocks_engine_walk_records(snapshot->engine, snapshot->view, range, visit, ctx, err);
}

int rocks_engine_snapshot_export(struct engine_snapshot *snapshot, const struct engine_sink *sink,
                                 struct ms_err *err)
{
    struct sorted_rows rows = {.sorter = NULL};
    struct ms_err cause;
    int rc;

    assert(!snapshot->exported);
    snapshot->exported = true;
    /* cppcheck-suppress autoVariables ; cleared before the function returns */
    snapshot->rows = &rows;
    rows.is_adding =
        snapshot->sorter_options.directory != NULL &&
        is_sort_ok(sorter_create(&snapshot->sorter_options, &rows.sorter, &cause), &cause);
    MS_TRY_GOTO(out, rocks_engine_walk_records(snapshot->engine, snapshot->view,
                                               &(struct engine_record_range){0}, sink->record,
                                               sink->ctx, err));
    rocks_set_counting(snapshot->engine->db, false);
    MS_TRY_GOTO(out, export_keys(snapshot, sink, err));
    if (rows.sorter != NULL && !is_sort_ok(sorter_rewind(rows.sorter, &cause), &cause)) {
        drop_rows(&rows);
    }
    rc = export_history(snapshot, sink, err);
out:
    rocks_set_counting(snapshot->engine->db, true);
    drop_rows(&rows);
    snapshot->rows = NULL;
    return rc;
}

/* ---- installation -------------------------------------------------------------------------- */

/* Writes the pending write batch to RocksDB if the batch has reached INSTALL_BYTES. */
static int install_write(struct rocks_engine *engine, struct ms_err *err)
{
    return rocks_batch_bytes(engine->batch) < INSTALL_BYTES ? MS_OK
                                                            : rocks_engine_write_batch(engine, err);
}

static int install_record(void *ctx, const uint8_t *name, size_t name_bytes, const uint8_t *value,
                          size_t value_bytes, struct ms_err *err)
{
    struct rocks_engine *engine = ctx;
    const struct ms_bytes slice = {value, value_bytes};

    MS_TRY(content_check_record(name, name_bytes, err));
    rocks_batch_put(engine->batch, ROCKS_LAYOUT_RECORDS, name, name_bytes, &slice, 1);
    if (name[0] != ENGINE_RECORD_CLUSTER_VERSION) {
        return install_write(engine, err);
    }
    /*
     * Write the cluster version record now, because the version determines the storage format of
     * large values. The snapshot's values all come after this record, so they are written in the
     * right format from the start.
     */
    MS_TRY(rocks_engine_write_batch(engine, err));
    MS_TRY(rocks_engine_check_version(engine, err));
    if (rocks_engine_separates(engine)) {
        rocks_engine_finish_conversion(engine);
    }
    return MS_OK;
}

static int install_key(void *ctx, const uint8_t *key, size_t key_bytes,
                       const struct engine_rev *revs, size_t count, struct ms_err *err)
{
    struct rocks_engine *engine = ctx;
    bool is_new;

    return content_check_key(engine->install, key, key_bytes, revs, count, &is_new, err);
}

static int install_change(void *ctx, const struct engine_change *change, struct ms_err *err)
{
    /*
     * Record the key's previous version as unknown. Looking up that version for every change would
     * dominate the time needed to install a snapshot.
     */
    const struct rocks_layout_prev prev = {.tombstone = change->tombstone, .is_known = false};
    struct rocks_engine *engine = ctx;

    MS_TRY(content_check_change(engine->install, change, err));
    rocks_engine_put_change(engine, change, &prev);
    return install_write(engine, err);
}

int rocks_engine_install_begin(struct engine *base, struct engine_sink *out, struct ms_err *err)
{
    struct rocks_engine *engine = (struct rocks_engine *)base;

    assert(!engine->in_batch && engine->install == NULL);
    assert(engine->meta.meta.applied == 0 && engine->meta.meta.revision == 1);
    engine->install = calloc(1, sizeof(*engine->install));
    if (engine->install == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "cannot allocate memory to install a snapshot");
    }
    engine->meta.complete = false;
    MS_TRY(rocks_engine_write_batch(engine, err));
    *out = (struct engine_sink){
        .record = install_record,
        .key = install_key,
        .change = install_change,
        .ctx = engine,
    };
    return MS_OK;
}

int rocks_engine_install_finish(struct engine *base, const struct engine_snapshot_info *info,
                                struct ms_err *err)
{
    struct rocks_engine *engine = (struct rocks_engine *)base;

    assert(engine->install != NULL);
    MS_TRY(content_check_finish(engine->install, info, err));
    if (info->conf_bytes > 0) {
        const struct ms_bytes slice = {info->conf, info->conf_bytes};

        rocks_batch_put(engine->batch, ROCKS_LAYOUT_META, (const uint8_t *)ROCKS_LAYOUT_CONF_KEY,
                        strlen(ROCKS_LAYOUT_CONF_KEY), &slice, 1);
    }
    engine->meta = (struct rocks_layout_meta){
        .meta = info->meta, .compacted_to = info->compacted_to, .complete = true};
    MS_TRY(rocks_engine_write_batch(engine, err));
    MS_TRY(rocks_engine_reset_counts(engine, err));
    engine->last = (struct engine_rev){.revision = info->meta.revision, .sub = UINT32_MAX};
    free(engine->install);
    engine->install = NULL;
    /*
     * Flush now. Otherwise a crash would lose the installation, and it would have to be repeated.
     */
    rocks_flush(engine->db, ROCKS_LAYOUT_META);
    MS_TRY(rocks_engine_measure(engine, err));
    if (engine->durable_applied < info->meta.applied) {
        return ms_err_set(err, MS_EIO, 0, "%s: cannot flush the installed snapshot",
                          rocks_directory(engine->db));
    }
    return MS_OK;
}
