/*
 * Write-ahead log (WAL): the default log store. It keeps the log in segment files of checksummed
 * batches, with one sync per batch. See format.h for the on-disk format.
 *
 * At startup, an invalid last write is truncated, unless the log would then end before `min_end`.
 * For any other corruption, wal_open() reports the location and changes nothing.
 */
#ifndef METASTORE_STORAGED_LOG_WAL_WAL_H
#define METASTORE_STORAGED_LOG_WAL_WAL_H

#include <stdint.h>

#include "common/base/err.h"
#include "storaged/disk/io.h"
#include "storaged/log/salvage.h"
#include "storaged/log/store.h"
#include "storaged/log/wal/segment.h"

/* Limits on the segment size. */
#define WAL_SEGMENT_BYTES_MIN (UINT64_C(64) << 10)
#define WAL_SEGMENT_BYTES_MAX (UINT64_C(1) << 31)

/*
 * Returns the segment size to use for requests of up to max_request_bytes. The result is a power of
 * two that holds several such requests.
 */
uint64_t wal_segment_bytes_for(uint64_t max_request_bytes);

struct wal_options {
    /* WAL directory, which is created if missing. Its parent directory must exist. */
    const char *directory;
    /* Size of new segments: a power of two from WAL_SEGMENT_BYTES_MIN to WAL_SEGMENT_BYTES_MAX. */
    uint64_t segment_bytes;
    bool verify_all; /* If true, every segment is read and verified, not only the last. */
    /*
     * If true, nothing is modified, and the WAL behaves as if the disk were full. The directory
     * must exist.
     */
    bool read_only;
    const struct disk_io *io; /* The disk I/O functions to use. NULL selects disk_io_system. */
    /* Initial amount of free disk space to leave for other files. See wal_prealloc_reserve(). */
    uint64_t reserve_bytes;
    /* The log is corrupt if it ends before this position, even if its last write looks torn. */
    struct ms_log_position min_end;
};

/* What wal_open() found, for logging. */
struct wal_report {
    uint64_t segments;
    uint64_t read_bytes;
    bool direct;                    /* True if direct I/O is used for writes. */
    bool tail_truncated;            /* True if an invalid last write was truncated. */
    bool is_tail_torn;              /* True if that write had the shape of a tear (tail.h). */
    char tail_file[WAL_NAME_BYTES]; /* Segment that contained that write. */
    uint64_t tail_offset;           /* Offset at which that segment was truncated. */
};

/*
 * Opens the WAL, creating it if necessary. `report` may be NULL. Errors:
 *
 *   MS_ECORRUPT  A segment is corrupt, truncated or missing. err contains file name and offset.
 *   MS_EINVAL    A file is not a segment of a supported format. err contains the file name.
 *   MS_ENOSPC    There is not enough disk space for the first segment.
 *   MS_EIO, MS_ENOMEM
 */
int wal_open(const struct wal_options *options, struct log_store **out, struct wal_report *report,
             struct ms_err *err);

/* The log_salvage_reader for a WAL directory. */
int wal_salvage_read(const char *directory, struct log_salvage *salvage, struct ms_err *err);

#endif
