/*
 * The RocksDB engine's operations for opening, checkpoints and batches.
 */
#include "storaged/engine/rocks/engine.h"

#include <assert.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "storaged/disk/dir.h"
#include "storaged/engine/rocks/private.h"
#include "storaged/engine/state_epochs.h"
#include "storaged/librocksdb/torn_write_repair.h"

/* The key cache gets 1/KEY_CACHE_SHARE of the configured cache size. */
#define KEY_CACHE_SHARE 8

/* A checkpoint is only scanned, so it needs little cache. */
#define CHECKPOINT_CACHE_BYTES (UINT64_C(1) << 20)

static const struct rocks_cf cfs[ROCKS_LAYOUT_CF_COUNT] = {
    [ROCKS_LAYOUT_VALUES] = {.name = ROCKS_DEFAULT_CF, .filtered = true},
    [ROCKS_LAYOUT_META] = {.name = "meta"},
    [ROCKS_LAYOUT_VERSIONS] = {.name = "versions",
                               .filtered = true,
                               .suffix_bytes = ROCKS_LAYOUT_REV_BYTES},
    [ROCKS_LAYOUT_HISTORY] = {.name = "history"},
    [ROCKS_LAYOUT_RECORDS] = {.name = "records"},
};

/* ---- opening ------------------------------------------------------------------------------- */

static bool may_flush_on_close(struct rocks_engine *engine)
{
    return rocks_free_bytes(engine->db, &engine->disk.free_bytes, NULL) == MS_OK &&
           rocks_engine_has_space_to_flush(engine) &&
           !disk_dir_is_read_only(rocks_directory(engine->db));
}

static void rocks_engine_close(struct engine *base)
{
    struct rocks_engine *engine = (struct rocks_engine *)base;

    assert(engine->snapshots == 0 && engine->views == 0);
    rocks_manual_compaction_cancel(engine->db);
    rocks_read_ahead_fini(&engine->read_ahead);
    ms_work_thread_fini(&engine->flusher);
    if (engine->db != NULL && may_flush_on_close(engine)) {
        /* Flush before closing, to shorten the log replay at the next startup. */
        rocks_flush(engine->db, ROCKS_LAYOUT_META);
    }
    rocks_engine_drop_iterators(engine);
    rocks_change_map_fini(&engine->batch_index);
    rocks_count_index_fini(&engine->counts);
    rocks_key_cache_fini(&engine->key_cache);
    rocks_batch_destroy(engine->batch);
    rocks_close(engine->db);
    rocks_checkpoint_writer_destroy(engine->installed_files);
    free(engine->install);
    free(engine);
}

static const struct engine_ops rocks_engine_ops;

/* Returns the part of the configured cache size that is used for the key cache. */
static size_t key_cache_bytes(const struct rocks_tuning *tuning)
{
    return tuning->cache_bytes / KEY_CACHE_SHARE;
}

static struct rocks_tuning block_cache_tuning(const struct rocks_tuning *tuning)
{
    struct rocks_tuning blocks = *tuning;

    blocks.cache_bytes -= key_cache_bytes(tuning);
    return blocks;
}

/* Sets engine->db and engine->batch. */
static int open_rocks(struct rocks_engine *engine, const struct rocks_engine_options *options,
                      bool must_exist, struct ms_err *err)
{
    const struct rocks_options database = {
        .directory = options->directory,
        .must_exist = must_exist,
        .read_only = options->read_only,
        .overlay_dir = must_exist ? options->overlay_dir : NULL,
        .cfs = cfs,
        .cf_count = ROCKS_LAYOUT_CF_COUNT,
        .durability = ROCKS_ATOMIC_FLUSHES,
        .tuning = block_cache_tuning(&options->tuning),
    };

    if (must_exist && rocks_checkpoint_is_incomplete(options->directory)) {
        return ms_err_set(err, MS_ENOENT, 0, "%s: the store is incomplete", options->directory);
    }
    engine->in_overlay = database.overlay_dir != NULL;
    engine->opened_tuning = options->tuning;
    MS_TRY(rocks_open(&database, &engine->db, err));
    return rocks_batch_create(engine->db, &engine->batch, err);
}

static int open_database(const struct rocks_engine_options *options, bool must_exist,
                         struct rocks_engine **out, struct ms_err *err)
{
    struct rocks_engine *engine = calloc(1, sizeof(*engine));
    int rc;

    if (engine == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "cannot allocate memory for the RocksDB engine");
    }
    engine->base.ops = &rocks_engine_ops;
    engine->owner = engine;
    engine->counts_mutex = (pthread_mutex_t)PTHREAD_MUTEX_INITIALIZER;
    engine->tombstones.mutex = (pthread_mutex_t)PTHREAD_MUTEX_INITIALIZER;
    engine->disk.reserve_bytes = options->reserve_bytes;
    engine->checkpoint_dir = options->checkpoint_dir;
    engine->batch_bytes_max = options->batch_bytes_max;
    engine->flush_entries = options->flush_entries;
    engine->flush_ns = options->flush_seconds * UINT64_C(1000000000);
    rocks_read_ahead_init(&engine->read_ahead, rocks_engine_prefetch_value, engine);
    MS_TRY_GOTO(fail, open_rocks(engine, options, must_exist, err));
    if (rocks_change_map_init(&engine->batch_index) != MS_OK ||
        rocks_key_cache_init(&engine->key_cache, key_cache_bytes(&options->tuning)) != MS_OK) {
        rc = ms_err_set(err, MS_ENOMEM, 0, "cannot allocate memory for the RocksDB engine");
        goto fail;
    }
    MS_TRY_GOTO(fail, ms_work_thread_init(&engine->flusher, rocks_engine_run_flush, engine, err));
    *out = engine;
    return MS_OK;

fail:
    rocks_engine_close(&engine->base);
    return rc;
}

/*
 * Makes the engine accept only changes after the current revision. To do so, sets engine->last to
 * the highest possible sub-revision of the current revision.
 */
static void set_last(struct rocks_engine *engine)
{
    engine->last = (struct engine_rev){.revision = engine->meta.meta.revision, .sub = UINT32_MAX};
}

/* Initializes what is derived from the database and from engine->meta. */
static int load_derived(struct rocks_engine *engine, struct ms_err *err)
{
    set_last(engine);
    MS_TRY(rocks_engine_measure(engine, err));
    MS_TRY(rocks_engine_check_version(engine, err));
    return rocks_engine_reset_counts(engine, err);
}

void rocks_engine_defaults(const char *directory, struct rocks_engine_options *out)
{
    *out = (struct rocks_engine_options){
        .directory = directory,
        .tuning = {.cache_bytes = ROCKS_ENGINE_CACHE_BYTES,
                   .write_buffer_bytes = ROCKS_ENGINE_WRITE_BUFFER_BYTES,
                   .background_jobs = ROCKS_ENGINE_JOBS,
                   .bloom_bits = ROCKS_ENGINE_BLOOM_BITS,
                   .compression = ROCKS_LZ4},
        .reserve_bytes = MS_DISK_RESERVE_BYTES,
        .flush_entries = ROCKS_ENGINE_FLUSH_ENTRIES,
        .flush_seconds = ROCKS_ENGINE_FLUSH_SECONDS,
        .batch_bytes_max = UINT64_MAX,
    };
}

static int write_empty_store(struct rocks_engine *engine, struct ms_err *err)
{
    engine->meta = (struct rocks_layout_meta){.meta = {.revision = 1}, .complete = true};
    return rocks_engine_write_batch(engine, err);
}

static int create_store(struct rocks_engine *engine, const struct rocks_engine_options *options,
                        struct ms_err *err)
{
    const int rc = rocks_engine_load_meta(engine->db, NULL, &engine->meta, err);

    if (rc == MS_OK) {
        return ms_err_set(err, MS_EEXIST, 0, "%s: a store already exists", options->directory);
    }
    return rc == MS_ENOENT ? write_empty_store(engine, err) : rc;
}

static int load_store(struct rocks_engine *engine, const struct rocks_engine_options *options,
                      struct ms_err *err)
{
    const int rc = rocks_engine_load_meta(engine->db, NULL, &engine->meta, err);

    if (rc != MS_OK && rc != MS_ENOENT) {
        return rc;
    }
    if (rc == MS_ENOENT && engine->in_overlay) {
        /*
         * The database holds no store, because it was never flushed. It cannot be recreated on this
         * read-only disk, so create an empty store in RocksDB's in-memory write buffers.
         */
        return write_empty_store(engine, err);
    }
    if (rc == MS_ENOENT || !engine->meta.complete) {
        return ms_err_set(err, MS_ENOENT, 0, "%s: the store is incomplete", options->directory);
    }
    if (options->read_only && engine->meta.is_publishing) {
        return ms_err_set(err, MS_EUNAVAILABLE, 0,
                          "%s: a large write was interrupted; the next startup will finish it",
                          options->directory);
    }
    return options->read_only ? MS_OK : rocks_engine_resolve_parts(engine, err);
}

static int open_engine(const struct rocks_engine_options *options, bool must_exist,
                       struct engine **out, struct ms_err *err)
{
    struct rocks_engine *engine;
    int rc;

    MS_TRY(open_database(options, must_exist, &engine, err));
    MS_TRY_GOTO(fail,
                must_exist ? load_store(engine, options, err) : create_store(engine, options, err));
    MS_TRY_GOTO(fail, load_derived(engine, err));
    *out = &engine->base;
    return MS_OK;

fail:
    rocks_engine_close(&engine->base);
    return rc;
}

int rocks_engine_create(const struct rocks_engine_options *options, struct engine **out,
                        struct ms_err *err)
{
    return open_engine(options, false, out, err);
}

int rocks_engine_open(const struct rocks_engine_options *options, struct engine **out,
                      struct ms_err *err)
{
    return open_engine(options, true, out, err);
}

static int read_applied(const struct rocks_engine_options *options, struct ms_log_position *out,
                        struct ms_err *err)
{
    struct rocks_engine_options reading = *options;
    struct rocks_engine *engine;
    int rc;

    reading.read_only = true;
    MS_TRY(open_database(&reading, true, &engine, err));
    rc = rocks_engine_load_meta(engine->db, NULL, &engine->meta, err);
    out->index = engine->meta.meta.applied;
    out->term = engine->meta.meta.applied_term;
    if (rc != MS_OK) {
        goto out;
    }
    if (!engine->meta.complete) {
        rc = ms_err_set(err, MS_ENOENT, 0, "%s: the store is incomplete", options->directory);
    }
out:
    rocks_engine_close(&engine->base);
    return rc;
}

int rocks_engine_peek(const struct rocks_engine_options *options, raft_index min_applied,
                      struct ms_log_position *out, struct ms_err *err)
{
    struct rocks_torn_writes torn;
    int rc = read_applied(options, out, err);

    if (rc != MS_EUNAVAILABLE) {
        return rc;
    }
    MS_TRY(rocks_torn_write_repair(options->directory, ROCKS_TORN_WRITE_MULTIPLE, &torn, err));
    rc = read_applied(options, out, err);
    if (rc == MS_OK && out->index >= min_applied) {
        return MS_OK;
    }
    return rocks_torn_write_undo(options->directory, &torn, err) == MS_OK ? rc : MS_EIO;
}

int rocks_engine_retune(struct engine *base, const struct rocks_tuning *tuning, struct ms_err *err)
{
    struct rocks_engine *engine = (struct rocks_engine *)base;
    struct rocks_tuning blocks = block_cache_tuning(tuning);

    assert(base->ops == &rocks_engine_ops);
    rocks_key_cache_resize(&engine->key_cache, key_cache_bytes(tuning));
    return engine->in_overlay ? MS_OK : rocks_retune(engine->db, &blocks, err);
}

void rocks_engine_library_stats(const struct engine *base, struct rocks_stats *out)
{
    assert(base->ops == &rocks_engine_ops);
    rocks_stats(((const struct rocks_engine *)base)->db, out);
}

void rocks_engine_key_cache(const struct engine *base, struct rocks_engine_key_cache *out)
{
    const struct rocks_key_cache *cache = &((const struct rocks_engine *)base)->key_cache;

    assert(base->ops == &rocks_engine_ops);
    *out = (struct rocks_engine_key_cache){.hits = cache->hits,
                                           .misses = cache->misses,
                                           .bytes = cache->map.bytes + cache->replaced.bytes};
}

uint64_t rocks_engine_flushes(const struct engine *base)
{
    assert(base->ops == &rocks_engine_ops);
    return ((const struct rocks_engine *)base)->flushes;
}

bool rocks_engine_is_converting(const struct engine *base)
{
    const struct rocks_engine *engine = (const struct rocks_engine *)base;

    assert(base->ops == &rocks_engine_ops);
    return rocks_engine_separates(engine) && engine->conversion.stage != ROCKS_CONVERSION_DONE;
}

/* ---- checkpoints ---- */

static int checkpoint_open(const struct engine *base, char *directory, struct engine **out,
                           struct ms_err *err)
{
    const struct rocks_engine *engine = (const struct rocks_engine *)base;
    struct rocks_engine_options options;
    int rc;

    rocks_engine_defaults(directory, &options);
    options.read_only = true;
    options.tuning.cache_bytes = CHECKPOINT_CACHE_BYTES;
    options.tuning.bloom_bits = 0; /* A scan needs no filters in memory. */
    MS_TRY_GOTO(fail, rocks_checkpoint_remove(engine->checkpoint_dir, err));
    MS_TRY_GOTO(fail, rocks_checkpoint(engine->db, engine->checkpoint_dir, err));
    MS_TRY_GOTO(fail, state_epochs_make_temporary(engine->checkpoint_dir, directory, err));
    return rocks_engine_open(&options, out, err);

fail:
    (void)rocks_checkpoint_remove(engine->checkpoint_dir, NULL); /* The next one tries again. */
    return rc;
}

static int checkpoint_verify(const struct engine *base, const atomic_bool *cancel,
                             struct ms_err *err)
{
    const struct rocks_engine *engine = (const struct rocks_engine *)base;

    return rocks_verify(engine->db, cancel, err);
}

/* The first file of a checkpoint replaces the empty database. */
static int install_file(void *ctx, const char *name, const uint8_t *data, size_t len_bytes,
                        struct ms_err *err)
{
    struct rocks_engine *engine = ctx;

    if (engine->installed_files == NULL) {
        char directory[PATH_MAX];

        (void)snprintf(directory, sizeof(directory), "%s", rocks_directory(engine->db));
        rocks_engine_drop_iterators(engine);
        rocks_batch_destroy(engine->batch);
        rocks_close(engine->db);
        engine->batch = NULL;
        engine->db = NULL;
        MS_TRY(rocks_checkpoint_writer_create(directory, &engine->installed_files, err));
    }
    return rocks_checkpoint_writer_append(engine->installed_files, name, data, len_bytes, err);
}

static int install_begin(struct engine *base, struct engine_sink *out, struct ms_err *err)
{
    const int rc = rocks_engine_install_begin(base, out, err);

    out->file = install_file;
    return rc;
}

/* Returns MS_ENOENT unless the installed files hold a complete store with the expected metadata. */
static int load_installed_meta(struct rocks_engine *engine,
                               const struct rocks_engine_options *options,
                               const struct ms_store_meta *expected, struct ms_err *err)
{
    MS_TRY(rocks_checkpoint_writer_finish(engine->installed_files, err));
    MS_TRY(open_rocks(engine, options, true, err));
    MS_TRY(rocks_engine_load_meta(engine->db, NULL, &engine->meta, err));
    return engine->meta.complete && memcmp(&engine->meta.meta, expected, sizeof(*expected)) == 0
               ? MS_OK
               : MS_ENOENT;
}

static int open_installed_files(struct rocks_engine *engine, const struct ms_store_meta *expected,
                                struct ms_err *err)
{
    const struct rocks_engine_options options = {
        .directory = rocks_checkpoint_writer_directory(engine->installed_files),
        .tuning = engine->opened_tuning};
    const int rc = load_installed_meta(engine, &options, expected, err);

    if (rc == MS_ENOENT) {
        return ms_err_set(err, MS_ECORRUPT, 0, "%s: the checkpoint does not match its header",
                          options.directory);
    }
    if (rc != MS_OK) {
        return rc;
    }
    MS_TRY(rocks_engine_resolve_parts(engine, err));
    return load_derived(engine, err);
}

static int install_finish(struct engine *base, const struct engine_snapshot_info *info,
                          struct ms_err *err)
{
    struct rocks_engine *engine = (struct rocks_engine *)base;
    int rc;

    if (engine->installed_files == NULL) {
        return rocks_engine_install_finish(base, info, err);
    }
    free(engine->install);
    engine->install = NULL;
    rc = open_installed_files(engine, &info->meta, err);
    rocks_checkpoint_writer_destroy(engine->installed_files);
    engine->installed_files = NULL;
    return rc;
}

/* ---- batches ------------------------------------------------------------------------------- */

static void rocks_engine_meta(const struct engine *base, struct ms_store_meta *out)
{
    *out = ((const struct rocks_engine *)base)->meta.meta;
}

static int rocks_engine_begin(struct engine *base, const struct engine_batch_size *batch_size,
                              struct ms_err *err)
{
    struct rocks_engine *engine = (struct rocks_engine *)base;

    assert(!engine->in_batch && engine->install == NULL);
    engine->unmeasured_bytes += batch_size->bytes;
    if (engine->unmeasured_bytes > engine->disk.reserve_bytes / MS_DISK_MEASURE_SHARE ||
        !ms_disk_allows(MS_DISK_ENGINE_WRITE, batch_size->bytes, engine->disk)) {
        /* Every tick measures the free space, but a disk can fill up between two ticks. */
        MS_TRY(rocks_engine_measure(engine, err));
        if (!engine->in_overlay &&
            !ms_disk_allows(MS_DISK_ENGINE_WRITE, batch_size->bytes, engine->disk)) {
            return ms_err_set(err, MS_ENOSPC, 0, "%s: not enough disk space (%llu bytes free)",
                              rocks_directory(engine->db),
                              (unsigned long long)engine->disk.free_bytes);
        }
    }
    engine->in_batch = true;
    engine->is_staged = rocks_engine_needs_staging(engine, batch_size);
    return MS_OK;
}

static int rocks_engine_record_put(struct engine *base, const uint8_t *name, size_t name_bytes,
                                   const uint8_t *value, size_t value_bytes, struct ms_err *err)
{
    struct rocks_engine *engine = (struct rocks_engine *)base;
    const struct ms_bytes slice = {value, value_bytes};

    (void)err;
    assert(engine->in_batch);
    assert(name_bytes > 0 && name_bytes <= ENGINE_RECORD_NAME_MAX);
    rocks_batch_put(engine->batch, ROCKS_LAYOUT_RECORDS, name, name_bytes, &slice, 1);
    engine->version_changed |= name[0] == ENGINE_RECORD_CLUSTER_VERSION;
    return MS_OK;
}

static int rocks_engine_record_remove(struct engine *base, const uint8_t *name, size_t name_bytes,
                                      struct ms_err *err)
{
    struct rocks_engine *engine = (struct rocks_engine *)base;

    assert(engine->in_batch);
    rocks_batch_remove(engine->batch, ROCKS_LAYOUT_RECORDS, name, name_bytes);
    engine->tombstones.deleted[ROCKS_LAYOUT_RECORDS]++;
    return engine->is_staged ? rocks_engine_stage(engine, err) : MS_OK;
}

static int rocks_engine_set_conf(struct engine *base, const uint8_t *conf, size_t len_bytes,
                                 struct ms_err *err)
{
    struct rocks_engine *engine = (struct rocks_engine *)base;
    const struct ms_bytes slice = {conf, len_bytes};

    (void)err;
    assert(engine->in_batch);
    assert(len_bytes <= MS_CONF_STATE_BYTES_MAX);
    rocks_batch_put(engine->batch, ROCKS_LAYOUT_META, (const uint8_t *)ROCKS_LAYOUT_CONF_KEY,
                    strlen(ROCKS_LAYOUT_CONF_KEY), &slice, 1);
    return MS_OK;
}

static int rocks_engine_commit(struct engine *base, const struct ms_store_meta *meta,
                               struct ms_err *err)
{
    struct rocks_engine *engine = (struct rocks_engine *)base;
    const struct ms_store_meta committed = engine->meta.meta;
    int rc;

    assert(engine->in_batch);
    engine->meta.meta = *meta;
    rc = engine->is_staged ? rocks_engine_commit_staged(engine, err)
                           : rocks_engine_write_batch(engine, err);
    if (rc != MS_OK) {
        engine->meta.meta = committed;
        return rc;
    }
    if (meta->compact_revision != committed.compact_revision) {
        engine->old_views = engine->views;
    }
    rocks_key_cache_take_all(&engine->key_cache, &engine->batch_index);
    engine->found.key_bytes = 0;
    set_last(engine);
    engine->in_batch = false;
    if (!engine->version_changed) {
        return MS_OK;
    }
    engine->version_changed = false;
    return rocks_engine_check_version(engine, err);
}

static int rocks_engine_conf(struct engine *base, uint8_t *dst, size_t *len_bytes,
                             struct ms_err *err)
{
    return rocks_engine_load_conf(((struct rocks_engine *)base)->db, NULL, dst, len_bytes, err);
}

static int rocks_engine_records(struct engine *base, const struct engine_record_range *range,
                                engine_record_visitor *visit, void *ctx, struct ms_err *err)
{
    return rocks_engine_walk_records((struct rocks_engine *)base, NULL, range, visit, ctx, err);
}

static const struct engine_ops rocks_engine_ops = {
    .name = "rocksdb",
    .close = rocks_engine_close,
    .meta = rocks_engine_meta,
    .conf = rocks_engine_conf,
    .begin = rocks_engine_begin,
    .find = rocks_engine_find,
    .find_without_value = rocks_engine_find_without_value,
    .change = rocks_engine_change,
    .record_put = rocks_engine_record_put,
    .record_remove = rocks_engine_record_remove,
    .set_conf = rocks_engine_set_conf,
    .commit = rocks_engine_commit,
    .get = rocks_engine_get,
    .range = rocks_engine_range,
    .needs_ipc_reads = true,
    .records = rocks_engine_records,
    .history = rocks_engine_history,
    .changes = rocks_engine_changes,
    .load = rocks_engine_load,
    .view_open = rocks_engine_view_open,
    .compact_step = rocks_engine_compact_step,
    .stats = rocks_engine_stats,
    .tick = rocks_engine_tick,
    .flush = rocks_engine_flush,
    .manual_compact = rocks_engine_manual_compaction,
    .snapshot_begin = rocks_engine_snapshot_begin,
    .snapshot_info = rocks_engine_snapshot_info,
    .snapshot_records = rocks_engine_snapshot_records,
    .snapshot_export = rocks_engine_snapshot_export,
    .snapshot_end = rocks_engine_snapshot_end,
    .checkpoint_open = checkpoint_open,
    .checkpoint_verify = checkpoint_verify,
    .install_begin = install_begin,
    .install_finish = install_finish,
};
