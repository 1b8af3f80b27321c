/*
 * Opens, tunes and closes a RocksDB database.
 */
#include "storaged/librocksdb/db.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/resource.h>
#include <unistd.h>

#include "common/node/disk_policy.h"
#include "common/os/dir.h"
#include "storaged/disk/dir.h"
#include "storaged/librocksdb/library.h"
#include "storaged/librocksdb/readonly_overlay.h"
#include "storaged/librocksdb/torn_write_repair.h"

#define TABLE_FORMAT 5

#define INDEX_RESTART_INTERVAL 16

/*
 * The block cache has 2^CACHE_SHARD_BITS shards, each with its own lock and its own part of the
 * capacity. Few threads read, and each of RocksDB's default 64 shards would hold one large value.
 */
#define CACHE_SHARD_BITS 1

/*
 * Limits on the number of files that a database keeps open: 1/OPEN_FILES_SHARE of the process's
 * descriptor limit, clamped to [OPEN_FILES_MIN, OPEN_FILES_MAX]. The limits are high because
 * reopening a file costs several times as much as a read. A database can have many small files,
 * because RocksDB does not merge the flushed files of rows with ascending keys.
 */
#define OPEN_FILES_MIN   512
#define OPEN_FILES_MAX   8192
#define OPEN_FILES_SHARE 4

/*
 * Factor by which memtables are enlarged if the disk is read-only. Memtables can never be flushed
 * to such a disk. One memtable must therefore hold all data that was unflushed at the last crash,
 * plus the entries committed since then.
 */
#define OVERLAY_BUFFERS 8
#define OVERLAY_BYTES   (UINT64_C(256) << 20)

/*
 * Timeout in seconds for closing a database after an error in a background job. RocksDB sleeps for
 * several seconds between its recovery attempts.
 */
#define CLOSE_S 15

/*
 * Options for the whole database.
 *
 * A torn write at the end of RocksDB's write-ahead log is truncated (see torn_write_repair.h).
 * Corruption earlier in that log is an error.
 *
 * RocksDB's diagnostic log (the info log) is effectively disabled, because failed writes to it on a
 * full disk can abort RocksDB. Errors are still reported through return values.
 *
 * RocksDB's automatic flush on shutdown is disabled, because the disk may be too full for it.
 * A background thread deletes obsolete files, not the thread that was the last to read them.
 */
#define DATABASE_OPTIONS                                                        \
    "create_missing_column_families=1;paranoid_checks=1;"                       \
    "wal_recovery_mode=kTolerateCorruptedTailRecords;bytes_per_sync=1048576;"   \
    "info_log_level=FATAL_LEVEL;max_log_file_size=1048576;keep_log_file_num=2;" \
    "stats_dump_period_sec=0;stats_persist_period_sec=0;"                       \
    "avoid_flush_during_shutdown=1;avoid_unnecessary_blocking_io=1;"

#define CF_OPTIONS "max_write_buffer_number=4;level_compaction_dynamic_level_bytes=1;"

/*
 * Level settings for a database with ROCKS_ATOMIC_FLUSHES. An atomic flush covers every column
 * family, so it often writes small level-0 files. Each compaction of these files rewrites the whole
 * next level (the base level). To limit that cost, the base level is much smaller than RocksDB's
 * default of 256 MiB, and level 0 is compacted half as often as by default.
 */
#define LEVEL0_COMPACT_FILES 8u
#define BASE_LEVEL_BYTES     (UINT64_C(8) << 20)
#define BASE_FILE_BYTES      (UINT64_C(4) << 20)

/*
 * RocksDB delays writes at LEVEL0_DELAY_FILES level-0 files, and stops writes at LEVEL0_STOP_FILES.
 * These defaults assume files of LEVEL0_FILE_BYTES. With a smaller write buffer, the same data
 * takes more files, so both limits are scaled up, by a factor of at most LEVEL0_SCALE_MAX.
 */
#define LEVEL0_DELAY_FILES 20u
#define LEVEL0_STOP_FILES  36u
#define LEVEL0_FILE_BYTES  (UINT64_C(16) << 20)
#define LEVEL0_SCALE_MAX   6u

/* RocksDB's compression names, for the upper levels and for the bottommost level. */
static const struct compression {
    const char *upper;
    const char *last;
} compressions[] = {
    [ROCKS_PLAIN] = {"kNoCompression", "kNoCompression"},
    [ROCKS_LZ4] = {"kLZ4Compression", "kLZ4Compression"},
    [ROCKS_ZSTD] = {"kLZ4Compression", "kZSTD"},
};

#define READ_TIER_PERSISTED 2

/* ---- prefix extractor ---------------------------------------------------------------------- */

struct suffix {
    size_t bytes;
    /*
     * Name of the prefix extractor, which strips the last `bytes` bytes from a key. RocksDB
     * identifies an extractor by the name stored in its files, so the name includes `bytes`.
     */
    char name[48];
};

static char *suffix_strip(void *ctx, const char *key, size_t bytes, size_t *prefix_bytes)
{
    const struct suffix *suffix = ctx;

    /* RocksDB's iterators call this function even for a key that suffix_fits() would reject. */
    *prefix_bytes = bytes >= suffix->bytes ? bytes - suffix->bytes : bytes;
    return (char *)(uintptr_t)key;
}

static unsigned char suffix_fits(void *ctx, const char *key, size_t bytes)
{
    (void)key;
    return bytes >= ((const struct suffix *)ctx)->bytes;
}

static unsigned char suffix_any(void *ctx, const char *key, size_t bytes)
{
    (void)ctx;
    (void)key;
    (void)bytes;
    return 1;
}

static const char *suffix_name(void *ctx)
{
    return ((const struct suffix *)ctx)->name;
}

static int set_suffix(const struct rocks *db, rocksdb_options_t *options, size_t suffix_bytes,
                      struct ms_err *err)
{
    struct suffix *suffix = calloc(1, sizeof(*suffix));

    if (suffix == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "cannot allocate memory for a RocksDB database");
    }
    suffix->bytes = suffix_bytes;
    (void)snprintf(suffix->name, sizeof(suffix->name), "metastore.suffix.%zu", suffix_bytes);
    db->lib.options_set_prefix_extractor(
        options, db->lib.slicetransform_create(suffix, free, suffix_strip, suffix_fits, suffix_any,
                                               suffix_name));
    return MS_OK;
}

/* ---- opening ------------------------------------------------------------------------------- */

/*
 * Creates RocksDB options from an option string. The string format supports more options than the C
 * API's setters.
 */
static int options_from(const struct rocks *db, const char *text, rocksdb_options_t **out,
                        struct ms_err *err)
{
    rocksdb_options_t *defaults = db->lib.options_create();
    rocksdb_options_t *created = db->lib.options_create();
    char *error_text = NULL;
    int rc;

    db->lib.get_options_from_string(defaults, text, created, &error_text);
    db->lib.options_destroy(defaults);
    rc = rocks_library_result(db, "invalid options", error_text, err);
    if (rc != MS_OK) {
        db->lib.options_destroy(created);
        return rc;
    }
    *out = created;
    return MS_OK;
}

static rocksdb_cache_t *create_block_cache(const struct rocks *db, uint64_t capacity_bytes)
{
    rocksdb_lru_cache_options_t *options = db->lib.lru_cache_options_create();
    rocksdb_cache_t *cache;

    db->lib.lru_cache_options_set_capacity(options, capacity_bytes);
    db->lib.lru_cache_options_set_num_shard_bits(options, CACHE_SHARD_BITS);
    cache = db->lib.cache_create_lru_opts(options);
    db->lib.lru_cache_options_destroy(options);
    return cache;
}

static int open_files_max(void)
{
    struct rlimit limit;

    if (getrlimit(RLIMIT_NOFILE, &limit) != 0) {
        return OPEN_FILES_MIN;
    }
    return (int)MIN(MAX(limit.rlim_cur / OPEN_FILES_SHARE, OPEN_FILES_MIN), OPEN_FILES_MAX);
}

/*
 * Builds the database-wide options.
 *
 * Preallocation with fallocate() is enabled only if RocksDB's write-ahead log is used, because only
 * that log benefits from it. For SST files, RocksDB would preallocate far more space than a small
 * disk can spare.
 */
static int database_options(struct rocks *db, const struct rocks_options *options,
                            struct ms_err *err)
{
    char text[sizeof(DATABASE_OPTIONS) + 256];

    (void)snprintf(text, sizeof(text),
                   DATABASE_OPTIONS "create_if_missing=%d;atomic_flush=%d;max_background_jobs=%u;"
                                    "allow_fallocate=%d;write_buffer_size=%llu;max_open_files=%d",
                   !options->must_exist, options->durability == ROCKS_ATOMIC_FLUSHES,
                   options->tuning.background_jobs, options->durability == ROCKS_SYNCED_WRITES,
                   (unsigned long long)options->tuning.write_buffer_bytes,
                   options->overlay_dir != NULL ? -1 : open_files_max());
    return options_from(db, text, &db->options, err);
}

/* Writes the options for the sizes of levels and files to `dst`. */
static void level_options(const struct rocks_options *options, char *dst, size_t dst_bytes)
{
    if (options->durability == ROCKS_SYNCED_WRITES) {
        (void)snprintf(dst, dst_bytes, "target_file_size_base=%llu",
                       (unsigned long long)options->tuning.write_buffer_bytes);
        return;
    }
    (void)snprintf(dst, dst_bytes,
                   "level0_file_num_compaction_trigger=%u;max_bytes_for_level_base=%llu;"
                   "target_file_size_base=%llu;target_file_size_multiplier=2;"
                   "max_compaction_bytes=%llu",
                   LEVEL0_COMPACT_FILES, (unsigned long long)BASE_LEVEL_BYTES,
                   (unsigned long long)BASE_FILE_BYTES, (unsigned long long)ROCKS_COMPACTION_BYTES);
}

static int cf_options(struct rocks *db, const struct rocks_options *options,
                      const struct rocks_cf *cf, rocksdb_options_t **out, struct ms_err *err)
{
    rocksdb_block_based_table_options_t *table;
    rocksdb_options_t *created;
    const struct compression *compression = &compressions[options->tuning.compression];
    const bool in_overlay = options->overlay_dir != NULL;
    const uint64_t buffer_bytes =
        in_overlay ? options->tuning.write_buffer_bytes * OVERLAY_BUFFERS + OVERLAY_BYTES
                   : options->tuning.write_buffer_bytes;
    const unsigned level0_scale =
        options->durability == ROCKS_SYNCED_WRITES
            ? 1
            : (unsigned)MIN(MAX(LEVEL0_FILE_BYTES / MAX(buffer_bytes, 1), 1), LEVEL0_SCALE_MAX);
    char levels[256];
    char text[sizeof(CF_OPTIONS) + sizeof(levels) + 384];

    level_options(options, levels, sizeof(levels));
    (void)snprintf(text, sizeof(text),
                   CF_OPTIONS "write_buffer_size=%llu;memtable_prefix_bloom_size_ratio=%s;"
                              "compression=%s;bottommost_compression=%s;"
                              "%s;disable_auto_compactions=%d;"
                              "level0_slowdown_writes_trigger=%u;level0_stop_writes_trigger=%u",
                   (unsigned long long)buffer_bytes, cf->suffix_bytes > 0 ? "0.05" : "0",
                   compression->upper, compression->last, levels, in_overlay,
                   LEVEL0_DELAY_FILES * level0_scale, LEVEL0_STOP_FILES * level0_scale);
    MS_TRY(options_from(db, text, &created, err));
    if (cf->suffix_bytes > 0) {
        const int rc = set_suffix(db, created, cf->suffix_bytes, err);

        if (rc != MS_OK) {
            db->lib.options_destroy(created);
            return rc;
        }
    }
    /*
     * Set the table options with function calls, because an options string cannot refer to the
     * shared block cache.
     */
    table = db->lib.block_based_options_create();
    db->lib.block_based_options_set_block_cache(table, db->cache);
    db->lib.block_based_options_set_block_size(table, ROCKS_BLOCK_BYTES);
    db->lib.block_based_options_set_format_version(table, TABLE_FORMAT);
    /*
     * Index and filter blocks are kept outside the block cache, and stay in memory while their file
     * is open. The limit on open files bounds their memory use. If they were in the block cache,
     * each read would need several cache lookups, and a very large index would be reloaded on every
     * read.
     *
     * The restart interval enables delta encoding of the index, which keeps the index small even
     * with very long keys.
     */
    db->lib.block_based_options_set_index_block_restart_interval(table, INDEX_RESTART_INTERVAL);
    if (cf->filtered && options->tuning.bloom_bits > 0) {
        db->lib.block_based_options_set_filter_policy(
            table, db->lib.filterpolicy_create_bloom_full(options->tuning.bloom_bits));
        db->lib.block_based_options_set_whole_key_filtering(table, cf->suffix_bytes == 0);
    }
    db->lib.options_set_block_based_table_factory(created, table);
    db->lib.block_based_options_destroy(table);
    *out = created;
    return MS_OK;
}

static bool has_sst_file(const char *directory)
{
    struct ms_dir dir = ms_dir_open(AT_FDCWD, directory);
    bool found = false;

    while (!found && ms_dir_next(&dir)) {
        found = fnmatch("*.sst", dir.name, 0) == 0;
    }
    return ms_dir_close(&dir, MS_OK, directory, NULL) == MS_OK && found;
}

/*
 * Converts and frees the message of a failed open. RocksDB reports a missing CURRENT file or column
 * family in the same way whether it was lost or never created. Both are created before the first
 * SST file.
 */
static int open_failed(const struct rocks *db, char *text, struct ms_err *err)
{
    const bool lacks_part =
        strstr(text, "Column family not found") != NULL ||
        (strstr(text, "/CURRENT") != NULL && strstr(text, "No such file") != NULL);
    int rc = rocks_library_result(db, "cannot open the database", text, err);

    if (rc == MS_ENOENT || lacks_part) {
        rc = has_sst_file(db->directory) ? MS_ECORRUPT : MS_ENOENT;
    }
    if (err != NULL) {
        err->status = rc;
    }
    return rc;
}

static int open_cfs(struct rocks *db, const struct rocks_options *options, struct ms_err *err)
{
    const char *names[ROCKS_CFS_MAX + 1] = {ROCKS_DEFAULT_CF};
    const rocksdb_options_t *settings[ROCKS_CFS_MAX + 1] = {db->options};
    rocksdb_column_family_handle_t *handles[ROCKS_CFS_MAX + 1] = {NULL};
    /* Position of the caller's first column family. The default column family is always first. */
    const size_t first = strcmp(options->cfs[0].name, ROCKS_DEFAULT_CF) == 0 ? 0 : 1;
    const int count = (int)(first + options->cf_count);
    char *text = NULL;

    for (size_t i = 0; i < options->cf_count; i++) {
        names[first + i] = options->cfs[i].name;
        settings[first + i] = db->cf_options[i];
    }
    if (options->read_only) {
        db->db = db->lib.open_for_read_only_column_families(db->options, options->directory, count,
                                                            names, settings, handles, 0, &text);
    } else {
        db->db = db->lib.open_column_families(db->options, options->directory, count, names,
                                              settings, handles, &text);
    }
    if (text != NULL) {
        db->db = NULL;
        return open_failed(db, text, err);
    }
    db->default_cf = handles[0];
    for (size_t i = 0; i < options->cf_count; i++) {
        db->cfs[i] = handles[first + i];
    }
    db->cf_count = options->cf_count;
    return MS_OK;
}

/*
 * Opens the database. If opening fails because of a torn write, truncates that write and tries
 * again.
 *
 * Truncating a torn MANIFEST can undo the last flush. That is safe, because the flushed changes are
 * then replayed from the Raft log. If the Raft log no longer has them, recovery fails, so data is
 * never lost silently.
 */
static int open_with_repair(struct rocks *db, const struct rocks_options *options,
                            struct ms_err *err)
{
    struct ms_err corruption = {.status = MS_OK};
    enum rocks_torn_write_rule rule = options->durability == ROCKS_ATOMIC_FLUSHES
                                          ? ROCKS_TORN_WRITE_MULTIPLE
                                          : ROCKS_TORN_WRITE_SINGLE;
    struct rocks_torn_writes files;
    int rc = open_cfs(db, options, &corruption);

    if (rc == MS_ECORRUPT && options->read_only) {
        const int detected = rocks_torn_write_detect(options->directory, rule, &files, err);

        if (detected != MS_OK) {
            rc = detected;
        } else if (files.log[0] != '\0' || files.manifest[0] != '\0') {
            return ms_err_set(
                err, MS_EUNAVAILABLE, 0,
                "%s ends with a torn or corrupt write; the next startup will truncate it",
                options->directory);
        }
    } else if (rc == MS_ECORRUPT) {
        MS_TRY(rocks_torn_write_repair(options->directory, rule, &files, err));
        rc = open_cfs(db, options, &corruption);
    }
    if (rc != MS_OK && err != NULL) {
        *err = corruption;
    }
    return rc;
}

/*
 * Opens a database on a read-only disk through an overlay, which is a writable directory of links
 * to the database files.
 *
 * The overlay is removed as soon as the database is open, so that a killed process leaves nothing
 * behind. That is safe because RocksDB has opened all SST files by then and creates no more files.
 */
static int open_in_overlay(struct rocks *db, const struct rocks_options *options,
                           struct ms_err *err)
{
    struct rocks_options overlay_options = *options;
    struct rocks_overlay overlay;
    int rc;

    MS_TRY(rocks_overlay_init(&overlay, options, err));
    overlay_options.directory = overlay.path;
    rc = open_cfs(db, &overlay_options, err);
    rocks_overlay_fini(&overlay);
    /* What looks like corruption may be a torn write, which is repaired on a writable disk. */
    return rc == MS_ECORRUPT ? MS_EIO : rc;
}

/*
 * Checks for free disk space. RocksDB creates files while opening, and may abort the process if
 * that fails.
 */
static int check_space(const struct rocks_options *options, struct ms_err *err)
{
    const int failure = ms_disk_try(
        options->directory, ms_disk_needed_bytes(MS_DISK_ROCKS_OPEN, 0, (struct ms_disk_facts){}));

    return failure == 0 ? MS_OK
                        : ms_err_set(err, MS_ENOSPC, failure, "cannot open %s", options->directory);
}

int rocks_open(const struct rocks_options *options, struct rocks **out, struct ms_err *err)
{
    struct rocks *db = calloc(1, sizeof(*db));
    int rc;

    assert(options->cf_count >= 1 && options->cf_count <= ROCKS_CFS_MAX);
    if (db == NULL || (db->directory = strdup(options->directory)) == NULL) {
        free(db);
        return ms_err_set(err, MS_ENOMEM, 0, "cannot allocate memory for a RocksDB database");
    }
    if (!options->must_exist && !options->read_only) {
        MS_TRY_GOTO(out, disk_dir_open(options->directory, NULL, err));
    }
    db->writes_files = !options->read_only && options->overlay_dir == NULL;
    MS_TRY_GOTO(out, disk_dir_check(options->directory, err));
    if (db->writes_files) {
        MS_TRY_GOTO(out, check_space(options, err));
    }
    MS_TRY_GOTO(out, rocks_library_load(&db->lib, err));
    rocks_library_start_threads(&db->lib, options->tuning.background_jobs);
    db->cache = create_block_cache(db, options->tuning.cache_bytes);
    MS_TRY_GOTO(out, database_options(db, options, err));
    if (options->wal_dir != NULL) {
        db->lib.options_set_wal_dir(db->options, options->wal_dir);
    }
    for (size_t i = 0; i < options->cf_count; i++) {
        MS_TRY_GOTO(out, cf_options(db, options, &options->cfs[i], &db->cf_options[i], err));
    }
    MS_TRY_GOTO(out, options->overlay_dir != NULL ? open_in_overlay(db, options, err)
                                                  : open_with_repair(db, options, err));
    db->write = db->lib.writeoptions_create();
    db->lib.writeoptions_set_sync(db->write, options->durability == ROCKS_SYNCED_WRITES);
    db->lib.writeoptions_disable_WAL(db->write, options->durability == ROCKS_ATOMIC_FLUSHES);
    db->read = db->lib.readoptions_create();
    db->lib.readoptions_set_total_order_seek(db->read, 1);
    db->read_uncached = db->lib.readoptions_create();
    db->lib.readoptions_set_total_order_seek(db->read_uncached, 1);
    db->lib.readoptions_set_fill_cache(db->read_uncached, 0);
    db->read_durable = db->lib.readoptions_create();
    db->lib.readoptions_set_read_tier(db->read_durable, READ_TIER_PERSISTED);
    *out = db;
    db = NULL;

out:
    rocks_close(db);
    return rc;
}

/*
 * Closes the database. If there has been a background error, first sets a SIGALRM timer that
 * terminates the process if closing takes too long.
 *
 * The timer is needed because RocksDB 7.8 can hang forever while closing after a background thread
 * has hit ENOSPC. During startup, the supervisor would not detect that hang.
 */
static void close_database(struct rocks *db)
{
    const bool may_hang = rocks_library_background_errors(db) > 0;
    const unsigned earlier_s = may_hang ? alarm(CLOSE_S) : 0;

    for (size_t i = 0; i < db->cf_count; i++) {
        db->lib.column_family_handle_destroy(db->cfs[i]);
    }
    if (db->default_cf != db->cfs[0]) {
        db->lib.column_family_handle_destroy(db->default_cf);
    }
    db->lib.close(db->db);
    if (may_hang) {
        (void)alarm(earlier_s);
    }
}

void rocks_close(struct rocks *db)
{
    if (db == NULL) {
        return;
    }
    rocks_manual_compaction_cancel(db);
    if (db->read != NULL) {
        db->lib.readoptions_destroy(db->read_durable);
        db->lib.readoptions_destroy(db->read_uncached);
        db->lib.readoptions_destroy(db->read);
        db->lib.writeoptions_destroy(db->write);
    }
    if (db->db != NULL) {
        close_database(db);
    }
    for (size_t i = 0; i < ROCKS_CFS_MAX; i++) {
        if (db->cf_options[i] != NULL) {
            db->lib.options_destroy(db->cf_options[i]);
        }
    }
    if (db->options != NULL) {
        db->lib.options_destroy(db->options);
    }
    if (db->cache != NULL) {
        db->lib.cache_destroy(db->cache);
    }
    free(db->directory);
    free(db);
}

int rocks_retune(struct rocks *db, const struct rocks_tuning *tuning, struct ms_err *err)
{
    const struct compression *compression = &compressions[tuning->compression];
    const char *const names[] = {"write_buffer_size", "compression", "bottommost_compression"};
    char number[32];
    const char *const values[] = {number, compression->upper, compression->last};

    (void)snprintf(number, sizeof(number), "%llu", (unsigned long long)tuning->write_buffer_bytes);
    for (size_t i = 0; i < db->cf_count; i++) {
        char *text = NULL;

        db->lib.set_options_cf(db->db, db->cfs[i], sizeof(names) / sizeof(names[0]), names, values,
                               &text);
        MS_TRY(rocks_library_result(db, "cannot change options", text, err));
    }
    db->lib.cache_set_capacity(db->cache, tuning->cache_bytes);
    return MS_OK;
}

const char *rocks_directory(const struct rocks *db)
{
    return db->directory;
}

bool rocks_is_writable(const struct rocks *db)
{
    return db->writes_files;
}
