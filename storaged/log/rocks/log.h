/*
 * RocksDB log store: keeps the Raft log in a RocksDB database. Each sync writes one synced write
 * batch.
 *
 * Startup recovers everything that was synced. A torn write at the end of RocksDB's write-ahead log
 * is truncated. Any other corruption is an error, whose message includes the directory.
 */
#ifndef METASTORE_STORAGED_LOG_ROCKS_LOG_H
#define METASTORE_STORAGED_LOG_ROCKS_LOG_H

#include <stdint.h>

#include "common/base/err.h"
#include "storaged/log/salvage.h"
#include "storaged/log/store.h"

struct rocks_log_options {
    /* Database directory, which is created if missing. Its parent directory must exist. */
    const char *directory;
    /*
     * Maximum size of one write batch. A batch should be large enough for several client requests.
     */
    size_t batch_bytes;
    /* The store reports low disk space while free space is below this value. */
    uint64_t reserve_bytes;
    /* Upper limit on the size of the block cache and of each write buffer, or 0 for no limit. */
    uint64_t buffer_bytes_max;
    unsigned background_jobs; /* Maximum number of concurrent flushes and compactions. */
    /*
     * If true, the log is opened read-only. Nothing is modified, and the log store behaves as if it
     * were out of disk space.
     */
    bool read_only;
};

#define ROCKS_LOG_BATCH_BYTES_MIN (UINT64_C(64) << 10)
#define ROCKS_LOG_JOBS            1

/* Returns the batch size to use for requests of up to max_request_bytes. */
size_t rocks_log_batch_bytes_for(uint64_t max_request_bytes);

/*
 * Opens the log, creating it if necessary. Errors:
 *
 *   MS_ECORRUPT  The database is corrupt or inconsistent. err contains the directory.
 *   MS_EINVAL    The directory holds a database that is not a log store.
 *   MS_EBUSY     Another process has the database open.
 *   MS_ENOSPC, MS_EIO, MS_ENOMEM
 */
int rocks_log_open(const struct rocks_log_options *options, struct log_store **out,
                   struct ms_err *err);

/* The log_salvage_reader for the directory of a RocksDB log store. */
int rocks_log_salvage_read(const char *directory, struct log_salvage *salvage, struct ms_err *err);

#endif
