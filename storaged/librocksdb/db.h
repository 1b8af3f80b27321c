/*
 * A thin wrapper around RocksDB for the log store and the engine. It returns status codes instead
 * of error strings, and offers two durability modes instead of RocksDB's many options.
 *
 * Only db_*.c and library.c use RocksDB's own functions and types. Those files do not depend on the
 * contents of the column families. All functions are thread-safe unless noted otherwise, but a
 * batch, iterator or value may be used by only one thread at a time.
 */
#ifndef METASTORE_STORAGED_LIBROCKSDB_DB_H
#define METASTORE_STORAGED_LIBROCKSDB_DB_H

#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/bytes.h"
#include "common/base/err.h"

struct rocks;       /* An open database. */
struct rocks_batch; /* A set of changes that is applied atomically. */
struct rocks_iter;  /* An iterator over one column family. */
struct rocks_view;  /* A point-in-time read view (a RocksDB snapshot). */

#define ROCKS_CFS_MAX 6

/*
 * Every database has a column family with this name. It is unused unless the caller lists it first
 * in rocks_options.cfs.
 */
#define ROCKS_DEFAULT_CF "default"

/*
 * Size of the blocks that RocksDB compresses, reads and caches. A value larger than this size is
 * stored as a single block.
 */
#define ROCKS_BLOCK_BYTES 8192

/* Typical upper limit on the input size of one RocksDB compaction. */
#define ROCKS_COMPACTION_BYTES (UINT64_C(1600) << 20)

enum rocks_durability {
    /* Each write is durable when rocks_write() returns. */
    ROCKS_SYNCED_WRITES,
    /*
     * RocksDB's write-ahead log is disabled. Writes become durable with the next flush, which
     * covers all column families atomically. A crash reverts the database to the last completed
     * flush.
     */
    ROCKS_ATOMIC_FLUSHES,
};

/* A key in one column family. */
struct rocks_key {
    size_t cf;
    const uint8_t *data;
    size_t bytes;
};

/* The keys from `first` to `last` in one column family. An empty bound is no bound. */
struct rocks_range {
    size_t cf;
    struct ms_bytes first;
    struct ms_bytes last;
    /*
     * For a compaction: if true, no tombstone survives it. RocksDB otherwise moves a file to the
     * last level unchanged if it overlaps nothing there.
     */
    bool purges;
};

/* Definition of a column family. Keys are sorted bytewise. */
struct rocks_cf {
    const char *name;
    /* If true, the column family has a Bloom filter, which speeds up point lookups. */
    bool filtered;
    /*
     * Length of the fixed-size suffix at the end of every key. The Bloom filter and prefix
     * iterators use only the part of the key before this suffix. If the length is 0, the filter
     * covers whole keys.
     */
    size_t suffix_bytes;
};

enum rocks_compression {
    ROCKS_PLAIN,
    ROCKS_LZ4,
    ROCKS_ZSTD, /* zstd for the bottommost level, and LZ4 for the other levels. */
};

struct rocks_tuning {
    uint64_t cache_bytes;        /* Block cache size. Indexes and filters are not included. */
    uint64_t write_buffer_bytes; /* Memtable size of each column family. */
    unsigned background_jobs;    /* Maximum number of concurrent flushes and compactions. */
    unsigned bloom_bits;         /* Bloom filter bits per key. 0 disables the filters. */
    enum rocks_compression compression; /* Compression of newly written files. */
};

struct rocks_options {
    /* Database directory, which is created if missing. Its parent directory must exist. */
    const char *directory;
    /* If true, opening a missing database returns MS_ENOENT instead of creating the database. */
    bool must_exist;
    bool read_only; /* If true, nothing on disk is modified. The database must exist. */
    /*
     * If not NULL, RocksDB looks for its write-ahead log in this directory. With read_only, a
     * directory without such files shows the database as of its last flush.
     */
    const char *wal_dir;
    /* Column family definitions, which must be the same every time the database is opened. */
    const struct rocks_cf *cfs;
    size_t cf_count; /* Number of column families, from 1 to ROCKS_CFS_MAX. */
    enum rocks_durability durability;
    struct rocks_tuning tuning;
    /*
     * Normally NULL. To open a database on a read-only disk, set this field to a writable
     * directory. Links to the database files are created there (see readonly_overlay.h). This mode
     * requires must_exist and ROCKS_ATOMIC_FLUSHES.
     *
     * In this mode, all writes stay in memtables, which are made large enough to replay the Raft
     * log. The caller must not flush, compact or retune the database.
     */
    const char *overlay_dir;
};

/*
 * Opens or creates a database. Error messages include the directory.
 *
 *   MS_ECORRUPT      Files are corrupt, truncated or missing.
 *   MS_EINVAL        The database has different column families.
 *   MS_EBUSY         Another process has the database open.
 *   MS_ENOENT        must_exist is set, and there is no database.
 *   MS_EUNAVAILABLE  RocksDB is not installed.
 *   MS_ENOSPC, MS_EIO, MS_ENOMEM
 */
int rocks_open(const struct rocks_options *options, struct rocks **out, struct ms_err *err);

/*
 * Closes the database. `db` may be NULL. All batches, iterators, values and views must have been
 * released. With ROCKS_ATOMIC_FLUSHES, unflushed writes are lost.
 *
 * RocksDB may hang while closing after a background thread has hit ENOSPC. In that case SIGALRM
 * terminates the process.
 */
void rocks_close(struct rocks *db);

/*
 * Applies new tuning options to an open database. background_jobs and bloom_bits cannot be changed
 * and are ignored. After an error, some of the options may already be applied.
 */
int rocks_retune(struct rocks *db, const struct rocks_tuning *tuning, struct ms_err *err);

/* Returns the database's directory. The string is valid until rocks_close(). */
const char *rocks_directory(const struct rocks *db);

/* Returns false if the database was opened read-only or through an overlay. */
bool rocks_is_writable(const struct rocks *db);

/* ---- checkpoints ---- */

/*
 * Creates a checkpoint of the database as of its last flush. `directory` must not exist. Returns
 * MS_ENOSPC or MS_EIO on failure.
 */
int rocks_checkpoint(struct rocks *db, const char *directory, struct ms_err *err);

/*
 * Reads all data and verifies its checksums. Returns MS_ECORRUPT, MS_EIO, or MS_EAGAIN once *cancel
 * is true.
 */
int rocks_verify(struct rocks *db, const atomic_bool *cancel, struct ms_err *err);

/* ---- disk space ---------------------------------------------------------------------------- */

/*
 * Sets *out to the number of free bytes in the database's file system. Sets *out to 0 if the
 * database cannot write files. Returns MS_EIO on failure.
 */
int rocks_free_bytes(const struct rocks *db, uint64_t *out, struct ms_err *err);

/*
 * Returns the total size of all SST files, including files still being written, or 0 on error.
 * Calls stat() on every file.
 */
uint64_t rocks_table_file_bytes(const struct rocks *db);

/*
 * Immediately deletes SST files that contain only keys in [first, last]. RocksDB may keep some of
 * these files. The caller must never read keys in this range again, because a read could return an
 * outdated value.
 */
void rocks_drop_files(struct rocks *db, size_t cf, const uint8_t *first, size_t first_bytes,
                      const uint8_t *last, size_t last_bytes);

/*
 * Starts a manual compaction in the background, to reclaim the space of deleted data. RocksDB
 * compacts automatically only after writes. A full disk allows no writes, so only a manual
 * compaction can free space on it. While the compaction runs, live data takes twice its normal
 * space.
 *
 * If `range` is NULL, all column families are compacted. Otherwise, its bounds are borrowed until
 * the compaction ends.
 *
 * The compaction of each column family begins with a flush. Unless it is NULL, prepare_flush(ctx)
 * is called on the background thread directly before each flush. If it fails, the compaction ends.
 *
 * Returns false if the compaction cannot start, for example because the previous one is still
 * running. Always call this function from the same thread.
 */
bool rocks_manual_compaction_start(struct rocks *db, const struct rocks_range *range,
                                   int (*prepare_flush)(void *ctx), void *ctx);

/*
 * Returns true while a manual compaction is running. Call this from the thread that started the
 * compaction.
 */
bool rocks_manual_compaction_running(struct rocks *db);

/*
 * Cancels any manual compaction and waits until it has stopped. Also cancels any running flush.
 * `db` may be NULL.
 */
void rocks_manual_compaction_cancel(struct rocks *db);

/* ---- writing ------------------------------------------------------------------------------- */

/*
 * Creates an empty write batch. The caller must free *out with rocks_batch_destroy(). Returns MS_OK
 * or MS_ENOMEM.
 */
int rocks_batch_create(struct rocks *db, struct rocks_batch **out, struct ms_err *err);

/* Frees a batch. `batch` may be NULL. */
void rocks_batch_destroy(struct rocks_batch *batch);

/* Removes all changes from a batch. */
void rocks_batch_clear(struct rocks_batch *batch);

/* Returns the approximate size of the batch in memory and on disk, or 0 if the batch is empty. */
size_t rocks_batch_bytes(const struct rocks_batch *batch);

/* Maximum number of buffers from which a value is concatenated. */
#define ROCKS_SLICES_MAX 4

/* Returns the batch in RocksDB's encoding. The bytes are valid until the batch changes. */
struct ms_bytes rocks_batch_encoded(const struct rocks_batch *batch);

/*
 * Replaces the batch's content with `encoded`, which rocks_batch_encoded() must have returned for a
 * batch of the same database.
 */
void rocks_batch_load(struct rocks_batch *batch, struct ms_bytes encoded);

/*
 * Adds a put to the batch. The value is the concatenation of the slices in `value`. Key and value
 * are copied. A later change in a batch overrides an earlier one.
 */
void rocks_batch_put(struct rocks_batch *batch, size_t cf, const uint8_t *key, size_t key_bytes,
                     const struct ms_bytes *value, size_t slices);

/* Adds the deletion of one key to the batch. */
void rocks_batch_remove(struct rocks_batch *batch, size_t cf, const uint8_t *key, size_t key_bytes);

/*
 * Adds the deletion of all keys in [low, high) to the batch. Iterators may still return these keys;
 * see rocks_iter_check_exists().
 */
void rocks_batch_remove_range(struct rocks_batch *batch, size_t cf, const uint8_t *low,
                              size_t low_bytes, const uint8_t *high, size_t high_bytes);

/* Writes the batch atomically, even across a crash. The batch is not cleared. */
int rocks_write(struct rocks *db, const struct rocks_batch *batch, struct ms_err *err);

/*
 * Makes all previous writes durable in all column families, and blocks until that is done. Use this
 * only with ROCKS_ATOMIC_FLUSHES. marker_cf must be a small column family that every write
 * modifies.
 *
 * RocksDB does not report whether the flush succeeded. To find out, read marker_cf with
 * rocks_get_durable() and check that it reflects the last write.
 */
void rocks_flush(struct rocks *db, size_t marker_cf);

/* ---- reading ------------------------------------------------------------------------------- */

/*
 * Creates a read view of the current state. RocksDB retains the data that the view needs until
 * rocks_view_release().
 */
struct rocks_view *rocks_view_take(struct rocks *db);

/* Releases a read view. `view` may be NULL. */
void rocks_view_release(struct rocks *db, struct rocks_view *view);

/* A value pinned in RocksDB's memory. `data` is valid until rocks_value_release(). */
struct rocks_value {
    const uint8_t *data;
    size_t bytes;
    void *handle;
};

/* Releases a value returned by one of the rocks_get functions, and zeros *value. */
void rocks_value_release(const struct rocks *db, struct rocks_value *value);

/*
 * Reads one key from `view`, or from the current state if `view` is NULL. Sets *out only on
 * success, in which case the caller must release the value. Returns MS_ENOENT if the key does not
 * exist, and MS_ECORRUPT or MS_EIO on failure.
 */
int rocks_get(struct rocks *db, const struct rocks_view *view, const struct rocks_key *key,
              struct rocks_value *out, struct ms_err *err);

/* Reads the current state like rocks_get(), but does not add the data to the block cache. */
int rocks_get_uncached(struct rocks *db, const struct rocks_key *key, struct rocks_value *out,
                       struct ms_err *err);

/* Works like rocks_get(), but sees only data that would survive a crash. */
int rocks_get_durable(struct rocks *db, const struct rocks_key *key, struct rocks_value *out,
                      struct ms_err *err);

struct rocks_iter_options {
    size_t cf;
    /*
     * Read view to iterate over. NULL selects the database's state at the time the iterator is
     * created.
     */
    const struct rocks_view *view;
    /*
     * If true, a seek limits the iterator to keys that have the same prefix as the key passed to
     * that seek. See rocks_cf.suffix_bytes.
     */
    bool same_prefix;
    /*
     * If true, the iterator reads ahead and does not fill the block cache. Use this for large
     * one-time scans.
     */
    bool bulk;
    /*
     * Exclusive upper bound of the iteration, or an empty slice for no bound. Without a bound,
     * moving past the last wanted key can be slow, because RocksDB skips over all deleted keys
     * until it finds a live key. The bytes are borrowed and must be valid whenever the iterator
     * moves.
     */
    struct ms_bytes end;
};

/*
 * Creates an iterator, or returns NULL if out of memory. Until the iterator is destroyed, RocksDB
 * retains the data that the iterator can see, including the underlying files. options->view must
 * not be released before the iterator is destroyed.
 */
struct rocks_iter *rocks_iter_create(struct rocks *db, const struct rocks_iter_options *options);

/*
 * Replaces the iterator's upper bound. The iterator must have been created with an upper bound, and
 * `end` must not be empty. The iterator's next move must be a seek.
 */
void rocks_iter_set_end(struct rocks_iter *iter, struct ms_bytes end);

/* Frees an iterator. `iter` may be NULL. */
void rocks_iter_destroy(struct rocks_iter *iter);

/*
 * Moves to the first key >= `key`. Returns false if there is no such key or an error occurred. Use
 * rocks_iter_status() to distinguish these two cases.
 */
bool rocks_iter_seek(struct rocks_iter *iter, const uint8_t *key, size_t key_bytes);

/* Moves to the next key. Returns false at the end or on error. */
bool rocks_iter_next(struct rocks_iter *iter);

/* Moves to the last key <= `key`. Returns false if there is none or an error occurred. */
bool rocks_iter_seek_before(struct rocks_iter *iter, const uint8_t *key, size_t key_bytes);

/* Moves to the previous key. Returns false at the beginning or on error. */
bool rocks_iter_previous(struct rocks_iter *iter);

/* Returns true if the iterator is positioned on a key. */
bool rocks_iter_valid(const struct rocks_iter *iter);

/*
 * Returns MS_ENOENT if rocks_batch_remove_range() has deleted the iterator's current key, as of the
 * iterator's view or else as of now. Otherwise returns MS_OK or an error of rocks_get().
 */
int rocks_iter_check_exists(const struct rocks_iter *iter, struct ms_err *err);

/* Returns the current key, which is valid until the iterator moves. */
const uint8_t *rocks_iter_key(const struct rocks_iter *iter, size_t *bytes);

/* Returns the current value, which is valid until the iterator moves. */
const uint8_t *rocks_iter_value(const struct rocks_iter *iter, size_t *bytes);

/*
 * Returns MS_OK if the iterator is on a key or has reached the end normally, and otherwise
 * MS_ECORRUPT or MS_EIO.
 */
int rocks_iter_status(const struct rocks_iter *iter, struct ms_err *err);

/* ---- statistics ---------------------------------------------------------------------------- */

struct rocks_stats {
    uint64_t file_bytes; /* Total size of the SST files. */
    /* Size of the active memtables and of those waiting to be flushed. */
    uint64_t write_buffer_bytes;
    uint64_t table_bytes; /* Memory used by table readers outside the block cache. */
    uint64_t cache_bytes;
    uint64_t pending_compaction_bytes;
    uint64_t running_flushes;
    uint64_t running_compactions;
    /* Number of errors in RocksDB's background jobs since the database was opened. */
    uint64_t background_errors;
    bool writes_stopped; /* True while RocksDB blocks writes until compaction catches up. */
    /* Block cache hits and misses of the calling thread, summed over all databases. */
    uint64_t cache_hits;
    uint64_t cache_misses;
};

/*
 * Returns true if flushes or compactions of a column family are falling behind. Optional writes
 * should then wait, so that RocksDB does not have to delay all writes.
 */
bool rocks_has_backlog(struct rocks *db, size_t cf);

/* Turns the calling thread's counters on or off. They slow down every comparison of keys. */
void rocks_set_counting(const struct rocks *db, bool is_on);

/* Returns the number of tombstones that the calling thread's iterators have stepped over. */
uint64_t rocks_tombstone_steps(const struct rocks *db);

/* Returns the sequence number of the last change that the database holds. */
uint64_t rocks_last_sequence(struct rocks *db);

/* Fills *out with the database's current statistics. */
void rocks_stats(struct rocks *db, struct rocks_stats *out);

#endif
