/*
 * Function table of the dynamically loaded RocksDB library, and the internal structs of db_*.c.
 */
#ifndef METASTORE_STORAGED_LIBROCKSDB_LIBRARY_H
#define METASTORE_STORAGED_LIBROCKSDB_LIBRARY_H

#include <rocksdb/c.h>

#include "common/base/err.h"
#include "common/os/work_thread.h"
#include "storaged/librocksdb/db.h"

/* The RocksDB functions that are used, without their rocksdb_ prefix. */
// clang-format off
#define ROCKS_LIBRARY_CALLS(X)                                                                    \
    X(block_based_options_create) X(block_based_options_destroy)                                  \
    X(block_based_options_set_block_cache) X(block_based_options_set_block_size)                  \
    X(block_based_options_set_filter_policy) X(block_based_options_set_format_version)            \
    X(block_based_options_set_index_block_restart_interval)                                       \
    X(block_based_options_set_whole_key_filtering) X(cache_create_lru_opts) X(cache_destroy)      \
    X(lru_cache_options_create) X(lru_cache_options_destroy) X(lru_cache_options_set_capacity)    \
    X(lru_cache_options_set_num_shard_bits)                                                       \
    X(cache_get_usage) X(cache_set_capacity) X(close) X(column_family_handle_destroy)             \
    X(compact_range_cf_opt) X(compactoptions_create) X(compactoptions_destroy)                    \
    X(compactoptions_set_exclusive_manual_compaction) X(create_iterator_cf) X(create_snapshot)    \
    X(filterpolicy_create_bloom_full) X(free) X(get_options_from_string) X(get_pinned_cf)         \
    X(iter_destroy) X(iter_get_error) X(iter_key) X(iter_next) X(iter_prev) X(iter_seek)          \
    X(iter_seek_for_prev) X(iter_valid) X(iter_value) X(open_column_families) X(open_for_read_only_column_families) X(options_create)   \
    X(options_destroy) X(options_set_block_based_table_factory) X(options_set_prefix_extractor)   \
    X(perfcontext_create) X(perfcontext_destroy) X(perfcontext_metric)                            \
    X(pinnableslice_destroy) X(pinnableslice_value) X(property_int_cf) X(readoptions_create)      \
    X(readoptions_destroy) X(readoptions_set_fill_cache) X(readoptions_set_prefix_same_as_start)  \
    X(readoptions_set_iterate_upper_bound)                                                        \
    X(readoptions_set_read_tier) X(readoptions_set_readahead_size) X(readoptions_set_snapshot)    \
    X(readoptions_set_total_order_seek) X(release_snapshot) X(set_options_cf)                     \
    X(set_perf_level) X(slicetransform_create) X(write) X(writebatch_clear) X(writebatch_count)                     \
    X(writebatch_create) X(writebatch_data) X(writebatch_delete_cf)                               \
    X(writebatch_delete_range_cf) X(writebatch_destroy) X(writebatch_put_cf) X(writebatch_putv_cf) \
    X(writeoptions_create) X(writeoptions_destroy) X(writeoptions_disable_WAL)                    \
    X(writeoptions_set_sync) X(disable_manual_compaction) X(enable_manual_compaction)              \
    X(delete_file_in_range_cf) X(writebatch_create_from) X(property_value_cf)                     \
    X(get_latest_sequence_number) X(options_set_wal_dir) X(checkpoint_object_create)             \
    X(checkpoint_create) X(checkpoint_object_destroy) X(readoptions_set_ignore_range_deletions)   \
    X(create_default_env) X(env_destroy) X(env_get_background_threads)                            \
    X(env_set_background_threads) X(env_get_high_priority_background_threads)                     \
    X(env_set_high_priority_background_threads)                                                   \
    X(compactoptions_set_bottommost_level_compaction)
// clang-format on

struct rocks_library {
#define ROCKS_LIBRARY_POINTER(name) typeof(&rocksdb_##name) name;
    ROCKS_LIBRARY_CALLS(ROCKS_LIBRARY_POINTER)
#undef ROCKS_LIBRARY_POINTER
};

struct rocks {
    struct rocks_library lib;
    rocksdb_t *db;
    char *directory;
    bool writes_files;
    rocksdb_cache_t *cache;
    rocksdb_options_t *options;
    rocksdb_options_t *cf_options[ROCKS_CFS_MAX];
    rocksdb_column_family_handle_t *default_cf;
    rocksdb_column_family_handle_t *cfs[ROCKS_CFS_MAX];
    size_t cf_count;
    rocksdb_writeoptions_t *write;
    rocksdb_readoptions_t *read;          /* Options for reading the current state. */
    rocksdb_readoptions_t *read_uncached; /* Like `read`, but does not fill the block cache. */
    rocksdb_readoptions_t *read_durable;  /* Options for reading only persisted data. */
    /*
     * Thread that runs manual compactions. This field stays zeroed until the first manual
     * compaction.
     */
    struct ms_work_thread compactor;
    bool compacts_all;               /* True if the manual compaction covers all column families. */
    struct rocks_range compacted;    /* Unused if compacts_all is true. */
    int (*prepare_flush)(void *ctx); /* See rocks_manual_compaction_start(). */
    void *prepare_flush_ctx;
};

struct rocks_batch {
    rocksdb_writebatch_t *batch;
    struct rocks *db;
};

struct rocks_iter {
    rocksdb_iterator_t *iter;
    rocksdb_readoptions_t *read;
    struct rocks *db;
    size_t cf;
    const struct rocks_view *view;
};

/*
 * Loads RocksDB, if it is not yet loaded, and resolves its functions. Returns MS_EUNAVAILABLE if
 * RocksDB is not installed or has an incompatible version.
 */
int rocks_library_load(struct rocks_library *out, struct ms_err *err);

/*
 * Grows RocksDB's thread pools for a database with that many background jobs, before RocksDB would.
 * The new threads have the low priority of a work thread, so that flushes and compactions do not
 * delay requests. If that fails, RocksDB starts them itself, with the caller's priority.
 */
void rocks_library_start_threads(const struct rocks_library *lib, unsigned jobs);

/*
 * Converts the RocksDB error string `text` to a status, fills in `err`, and frees `text`. Returns
 * MS_OK if `text` is NULL.
 */
int rocks_library_result(const struct rocks *db, const char *what, char *text, struct ms_err *err);

/* Returns the number of errors in RocksDB's background jobs since the database was opened. */
uint64_t rocks_library_background_errors(struct rocks *db);

/*
 * Flushes and compacts a range. Blocks until that is done. RocksDB does not report failures of this
 * operation.
 */
void rocks_library_compact(struct rocks *db, const struct rocks_range *range);

#endif
