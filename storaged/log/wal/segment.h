/*
 * Naming, creation and recycling of WAL segment files.
 *
 * A file receives its segment name only after its disk space is allocated and its header is
 * durable. Obsolete segments that are kept for recycling are called retired. Retired files and
 * unfinished files have the suffix ".tmp" and can safely be removed at startup.
 */
#ifndef METASTORE_STORAGED_LOG_WAL_SEGMENT_H
#define METASTORE_STORAGED_LOG_WAL_SEGMENT_H

#include <stdint.h>

#include "common/base/err.h"
#include "storaged/disk/io.h"
#include "storaged/log/wal/format.h"

#define WAL_NAME_BYTES 40

/* The WAL directory and the settings for writing segments. The struct may be copied. */
struct wal_disk {
    /* The disk I/O functions. The struct is borrowed and must outlive the WAL. */
    const struct disk_io *io;
    int dir_fd; /* Borrowed. */
    struct disk_file_mode mode;
    uint64_t segment_bytes; /* Size of new segments. */
};

/* Formats the file name of a segment, for example "0000000000000001.wal". */
void wal_segment_name(uint64_t sequence, char name[WAL_NAME_BYTES]);

/* Sets *err to `text`, prefixed with the segment's file name and `offset`. Returns `status`. */
int wal_segment_error(struct ms_err *err, int status, uint64_t sequence, uint64_t offset,
                      const char *text);

/*
 * Parses a file name into *sequence. Returns false unless `name` has exactly the format of
 * wal_segment_name().
 */
bool wal_segment_name_parse(const char *name, uint64_t *sequence);

/* Returns true if `name` is a temporary file that can safely be removed at startup. */
bool wal_segment_is_temporary(const char *name);

/*
 * Creates a segment. If `recycle` names an obsolete segment file, that file is reused. If `recycle`
 * is NULL, a new zero-filled file is created. On success, the file and its name are durable. On
 * failure, no new file remains. Returns MS_ENOSPC if the disk is full.
 */
int wal_segment_create(const struct wal_disk *disk, uint64_t sequence, const char *recycle,
                       struct wal_header *out, struct ms_err *err);

/*
 * Retires a segment that is no longer needed: renames the file for later recycling and stores the
 * new name in `name`. Returns MS_ENOENT if the segment does not exist.
 */
int wal_segment_retire(const struct wal_disk *disk, uint64_t sequence, char name[WAL_NAME_BYTES],
                       struct ms_err *err);

/* Opens a segment for durable writes. The caller owns *out_fd. */
int wal_segment_open_write(const struct wal_disk *disk, uint64_t sequence, int *out_fd,
                           struct ms_err *err);

/*
 * Opens a segment for reading. The caller owns *out_fd. Returns MS_ENOENT if the segment does not
 * exist.
 */
int wal_segment_open_read(const struct wal_disk *disk, uint64_t sequence, int *out_fd,
                          struct ms_err *err);

/*
 * Fills a segment with zeros from from_offset up to the size recorded in the segment's header. This
 * also extends a truncated file. `fd` must be open for durable writes. Returns MS_ENOSPC or MS_EIO
 * on failure.
 */
int wal_segment_zero_fill(const struct wal_disk *disk, int fd, const struct wal_header *header,
                          uint64_t from_offset, struct ms_err *err);

#endif
