/*
 * Translates the node's configuration into RocksDB options, and RocksDB's statistics into metrics.
 */
#include "storaged/startup/rocks_setup.h"

#include <libgen.h>
#include <limits.h>
#include <stdio.h>

#include "common/base/clock.h"
#include "common/base/log.h"
#include "common/config/memory_budget.h"
#include "common/memdb/dirs.h"
#include "common/node/disk_policy.h"
#include "storaged/disk/dir.h"
#include "storaged/engine/rocks/engine.h"
#include "storaged/engine/rocks/state_dir.h"
#include "storaged/log/rocks/log.h"
#include "storaged/startup/shortage.h"

/* Returns the size of the disk for `directory`, which need not exist yet, or 0 if it is unknown. */
static uint64_t disk_bytes(const char *directory)
{
    const struct ms_disk disk = ms_disk_measure(-1, directory);
    char path[PATH_MAX];

    (void)snprintf(path, sizeof(path), "%s", directory);
    return disk.is_known ? disk.total_bytes : ms_disk_measure(-1, dirname(path)).total_bytes;
}

int rocks_setup_open_log(const struct ms_config *config, const char *directory,
                         struct log_store **out, struct ms_err *err)
{
    struct rocks_log_options options = {
        .directory = directory,
        .batch_bytes = rocks_log_batch_bytes_for(config->max_request_bytes),
        .reserve_bytes = ms_disk_reserve_bytes(0, disk_bytes(directory)),
        .buffer_bytes_max = ms_memory_budget_of(config).rocks_log_buffer_bytes,
        .background_jobs = ROCKS_LOG_JOBS,
        .read_only = disk_dir_is_read_only(directory),
    };
    int rc = rocks_log_open(&options, out, err);

    if (!options.read_only && shortage_has_begun(SHORTAGE_LOG) &&
        (rc == MS_OK || rc == MS_ENOSPC)) {
        log_store_destroy(rc == MS_OK ? *out : NULL);
        options.read_only = true;
        /* Any other error would be taken for corruption. */
        if (rocks_log_open(&options, out, NULL) != MS_OK) {
            return ms_err_set(err, MS_ENOSPC, 0, "cannot read %s without space", directory);
        }
        shortage_watch(SHORTAGE_LOG, directory, 0);
        return MS_OK;
    }
    if (!options.read_only) {
        return rc;
    }
    ms_log(MS_LOG_ERROR, "the disk is read-only; this node will reject writes",
           MS_F_STR("dir", directory));
    /*
     * MS_EUNAVAILABLE means that the log ends with a torn write. The write could be truncated if
     * the disk were writable, so report this as a disk problem (MS_EIO).
     */
    return rc == MS_EUNAVAILABLE ? MS_EIO : rc;
}

int rocks_setup_read_log(const char *directory, struct log_salvage *salvage, struct ms_err *err)
{
    return rocks_log_salvage_read(directory, salvage, err);
}

/* Converts the value of the compression option to enum rocks_compression. */
static enum rocks_compression compression_of(uint32_t option)
{
    switch ((enum ms_rocksdb_compression)option) {
    case MS_ROCKSDB_NO_COMPRESSION:
        return ROCKS_PLAIN;
    case MS_ROCKSDB_LZ4:
        return ROCKS_LZ4;
    case MS_ROCKSDB_ZSTD:
        break;
    }
    return ROCKS_ZSTD;
}

static struct rocks_tuning tuning_of(const struct ms_config *config)
{
    const struct ms_memory_budget budget = ms_memory_budget_of(config);

    return (struct rocks_tuning){
        .cache_bytes = budget.rocks_cache_bytes,
        .write_buffer_bytes = budget.rocks_write_buffer_bytes,
        .background_jobs = (unsigned)config->rocks_background_jobs,
        .bloom_bits = (unsigned)config->rocks_bloom_bits,
        .compression = compression_of(config->rocks_compression),
    };
}

int rocks_setup_open_state_dir(const struct ms_config *config, const char *directory,
                               struct state_dir **out, struct ms_err *err)
{
    struct rocks_engine_options options;
    struct ms_memdb_dirs dirs;

    rocks_engine_defaults(NULL, &options);
    options.tuning = tuning_of(config);
    options.batch_bytes_max = ms_memory_budget_of(config).rocks_batch_bytes;
    options.reserve_bytes =
        ms_disk_reserve_bytes(options.tuning.write_buffer_bytes, disk_bytes(directory));
    if (shortage_has_begun(SHORTAGE_STATE)) {
        shortage_watch(SHORTAGE_STATE, directory, options.reserve_bytes);
    }
    if (shortage_has_begun(SHORTAGE_STATE) || disk_dir_is_read_only(directory)) {
        ms_memdb_dirs_init(&dirs, config->memory_dir, config->node_dir);
        ms_memdb_dirs_create(&dirs, MS_MEMDB_PRIMARY);
        options.overlay_dir = dirs.state[MS_MEMDB_PRIMARY];
    }
    return rocks_state_dir_open(directory, &options, out, err);
}

int rocks_setup_retune(struct engine *engine, const struct ms_config *config, struct ms_err *err)
{
    const struct rocks_tuning tuning = tuning_of(config);

    return rocks_engine_retune(engine, &tuning, err);
}

/*
 * Adds to a metric the amount by which a counter has grown since the last update. If the counter
 * has decreased, the engine was replaced and the counter restarted from 0.
 */
static void add_growth(struct ms_metrics *metrics, enum ms_metric metric, uint64_t now,
                       uint64_t *reported)
{
    ms_metrics_add(metrics, metric, now >= *reported ? now - *reported : now);
    *reported = now;
}

void rocks_setup_update_metrics(const struct engine *engine, struct rocks_setup_counters *reported,
                                struct ms_metrics *metrics)
{
    struct engine_stats durable;
    struct rocks_engine_key_cache keys;
    struct rocks_stats stats;

    rocks_engine_key_cache(engine, &keys);
    rocks_engine_library_stats(engine, &stats);
    engine_stats(engine, &durable);
    add_growth(metrics, MS_METRIC_ROCKSDB_CACHE_HITS, stats.cache_hits, &reported->cache_hits);
    add_growth(metrics, MS_METRIC_ROCKSDB_CACHE_MISSES, stats.cache_misses,
               &reported->cache_misses);
    add_growth(metrics, MS_METRIC_ROCKSDB_KEY_HITS, keys.hits, &reported->key_hits);
    add_growth(metrics, MS_METRIC_ROCKSDB_KEY_MISSES, keys.misses, &reported->key_misses);
    ms_metrics_set(metrics, MS_METRIC_ROCKSDB_KEY_BYTES, keys.bytes);
    add_growth(metrics, MS_METRIC_ROCKSDB_FLUSHES, rocks_engine_flushes(engine),
               &reported->flushes);
    ms_metrics_set(metrics, MS_METRIC_ROCKSDB_CACHE_BYTES, stats.cache_bytes);
    ms_metrics_set(metrics, MS_METRIC_ROCKSDB_MEMTABLE_BYTES, stats.write_buffer_bytes);
    ms_metrics_set(metrics, MS_METRIC_ROCKSDB_TABLE_BYTES, stats.table_bytes);
    ms_metrics_set(metrics, MS_METRIC_ROCKSDB_SST_BYTES, stats.file_bytes);
    ms_metrics_set(metrics, MS_METRIC_ROCKSDB_FLUSHED_INDEX, durable.durable_applied);
    ms_metrics_set(metrics, MS_METRIC_ROCKSDB_RUNNING_FLUSHES, stats.running_flushes);
    ms_metrics_set(metrics, MS_METRIC_ROCKSDB_RUNNING_COMPACTIONS, stats.running_compactions);
    ms_metrics_set(metrics, MS_METRIC_ROCKSDB_PENDING_BYTES, stats.pending_compaction_bytes);
    ms_metrics_set(metrics, MS_METRIC_ROCKSDB_STOPPED, stats.writes_stopped);
    ms_metrics_set(metrics, MS_METRIC_ROCKSDB_CONVERTING, rocks_engine_is_converting(engine));
    ms_metrics_set(metrics, MS_METRIC_ROCKSDB_ERRORS, stats.background_errors);
}
