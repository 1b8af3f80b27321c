/*
 * Internal definitions of the RocksDB log store, shared by log.c (opening and writing) and read.c.
 *
 * All data is in one column family. Indexes in keys are big-endian, so that they sort correctly as
 * bytes. All other numbers are little-endian.
 *
 *   'c', index -> an encoded configuration
 *   'e', index -> an entry: rocks_log_wire_entry(), followed by the data
 *   's'        -> the state record: wire_extent() in read.c
 *
 * Every write batch ends with a state record that describes the log after that batch. A reader gets
 * the state and the entries from the same iterator, and ignores any stale records outside the
 * state's index range.
 */
#ifndef METASTORE_STORAGED_LOG_ROCKS_PRIVATE_H
#define METASTORE_STORAGED_LOG_ROCKS_PRIVATE_H

#include <pthread.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/err.h"
#include "common/base/wire.h"
#include "storaged/librocksdb/db.h"
#include "storaged/log/store.h"

#define ROCKS_LOG_CF 0

#define ROCKS_LOG_KEY_BYTES          9
#define ROCKS_LOG_KEY_CONF           'c'
#define ROCKS_LOG_KEY_ENTRY          'e'
#define ROCKS_LOG_KEY_STATE          's'
#define ROCKS_LOG_ENTRY_HEADER_BYTES 12
#define ROCKS_LOG_STATE_FORMAT       1
#define ROCKS_LOG_STATE_BYTES        88

/*
 * The common log state, extended with highest_conf, which only the RocksDB log store needs.
 * highest_conf is an upper bound on the log indexes of all stored cluster configurations.
 */
struct rocks_log_extent {
    struct log_state state;
    raft_index highest_conf;
};

/* A RocksDB read view that the writer and the readers share. The last of them releases it. */
struct rocks_log_shared_view {
    struct rocks_view *view;
    atomic_uint references;
};

struct rocks_log {
    struct log_store base;
    struct rocks *db;
    /*
     * Write batch that buffers changes until the next sync writes them to RocksDB. Buffered changes
     * are called staged.
     */
    struct rocks_batch *batch;
    size_t batch_bytes;
    size_t batch_capacity;
    /*
     * Write batch for recording snapshots and log compactions. These updates are written
     * immediately, without waiting for the next sync.
     */
    struct rocks_batch *meta_batch;
    uint64_t reserve_bytes;
    /* Additional disk space to leave free, beyond reserve_bytes. See log_store_reserve(). */
    _Atomic uint64_t external_reserve_bytes;
    int retry_fd; /* A timerfd that is armed while the disk is full. */
    bool broken;  /* True after a failed write. No further writes are attempted. */
    /*
     * Bytes written while disk space was low. The count is reset when enough space is free again or
     * the log is compacted.
     */
    uint64_t low_space_written_bytes;
    /*
     * True if the SST files may still hold log entries that were deleted when the Raft log was
     * compacted.
     */
    bool has_reclaimable;
    /* Value of stats.written_bytes when the last manual compaction started. */
    uint64_t written_at_compaction;
    uint64_t staged_entries;
    /*
     * Lowest index of the entries that are buffered for the next sync, or 0 if no entries are
     * buffered.
     */
    raft_index staged_lowest;
    /*
     * Log state that the next sync will make durable. Equal to `durable` if no changes are
     * buffered.
     */
    struct rocks_log_extent staged;
    struct log_store_stats stats;
    /*
     * Protects the fields below. Only the writer thread modifies them. The lock is not held during
     * a write.
     */
    pthread_mutex_t lock;
    struct rocks_log_extent durable; /* Log state that is on disk. */
    /*
     * While a truncation is being written, the read view that matches `durable`. Otherwise NULL.
     *
     * RocksDB makes a write visible before the writer thread can update `durable`. Without this
     * view, a reader could see the new entries while durable.state.truncations is still unchanged.
     */
    struct rocks_log_shared_view *before_truncation;
};

/*
 * Encodes the key of an entry or configuration. `kind` is ROCKS_LOG_KEY_ENTRY or
 * ROCKS_LOG_KEY_CONF.
 */
void rocks_log_put_key(uint8_t dst[ROCKS_LOG_KEY_BYTES], uint8_t kind, raft_index index)
    __attribute__((nonnull));

/* Decodes the index from a key of the given kind. Returns false if the key is of another kind. */
bool rocks_log_get_key(const uint8_t *key, size_t key_bytes, uint8_t kind, raft_index *index);

/* The ROCKS_LOG_ENTRY_HEADER_BYTES bytes that precede an entry's data. */
static MS_WIRE_INLINE void rocks_log_wire_entry(struct ms_wire *wire, struct log_entry *entry)
{
    MS_WIRE_U64(wire, &entry->term);
    MS_WIRE_U32(wire, &entry->type);
}

/* Decodes an entry's value, to which *out then refers. Returns false for an invalid size. */
bool rocks_log_decode_entry(raft_index index, struct ms_bytes value, struct log_entry *out);

/* Decodes the value of the state record. Returns MS_ECORRUPT if it is invalid. */
int rocks_log_decode(const uint8_t *src, size_t bytes, struct rocks_log_extent *out);

/*
 * Opens the SST files of a log store read-only, and ignores its write-ahead log. Returns the errors
 * of rocks_open().
 */
int rocks_log_open_tables(const char *directory, struct rocks **out, struct ms_err *err);

/* Encodes the value of the state record into `dst`. */
void rocks_log_encode(const struct rocks_log_extent *extent, uint8_t dst[ROCKS_LOG_STATE_BYTES]);

/*
 * Loads the state record and checks it against the first and last entries. Returns MS_ECORRUPT if
 * either entry is missing or the last entry has the wrong term.
 */
int rocks_log_load(struct rocks_log *log, struct rocks_log_extent *out, struct ms_err *err);

/* Drops one reference to `shared`, which may be NULL. Any thread may call this. */
void rocks_log_release_view(struct rocks_log *log, struct rocks_log_shared_view *shared);

/* Implements log_store_state(). */
void rocks_log_state(struct log_store *store, struct log_state *out);

/* Implements log_store_term(). */
int rocks_log_term(struct log_store *store, raft_index index, raft_term *out, struct ms_err *err);

/* Implements log_store_entries(). */
int rocks_log_entries(struct log_store *store, const struct log_store_range *range,
                      log_store_visit visit, void *ctx, struct ms_err *err);

/* Implements log_store_conf(). */
int rocks_log_conf(struct log_store *store, raft_index index, uint8_t *dst, size_t dst_bytes,
                   size_t *conf_bytes, raft_index *conf_index, struct ms_err *err);

/* Implements log_store_disk_bytes(). */
uint64_t rocks_log_disk_bytes(struct log_store *store, raft_index index);

#endif
