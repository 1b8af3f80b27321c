/*
 * Segment list: the segment files found in the WAL directory at startup, with the header and
 * summary record of each.
 */
#ifndef METASTORE_STORAGED_LOG_WAL_SEGMENT_LIST_H
#define METASTORE_STORAGED_LOG_WAL_SEGMENT_LIST_H

#include <stddef.h>
#include <stdint.h>

#include "common/base/err.h"
#include "storaged/log/wal/format.h"
#include "storaged/log/wal/segment.h"

/* A segment file found at startup. */
struct wal_segment_file {
    struct wal_header header;
    uint64_t file_bytes;
    bool used; /* True if the file has a valid summary record. */
    uint64_t summary_number;
    struct wal_segment_summary summary;
};

struct wal_segment_list {
    struct wal_segment_file *files; /* Owned array, sorted by ascending sequence number. */
    size_t count;
    size_t capacity;
};

/*
 * Opens the existing directory `path`. The caller owns *out_fd. Returns MS_ENOENT or MS_EIO on
 * failure.
 */
int wal_segment_list_open_dir(const char *path, int *out_fd, struct ms_err *err);

/*
 * Lists the WAL directory without opening the segments, so only their sequence numbers are set.
 * Returns MS_EINVAL for an unexpected file. The caller must free the list even on failure.
 */
int wal_segment_list_names(const char *path, struct wal_segment_list *list, struct ms_err *err);

/*
 * Lists the WAL directory and reads the header and summary record of every segment. `path` and
 * disk->dir_fd must refer to the same directory. Returns MS_EINVAL for an unexpected file or an
 * unsupported format, and MS_ECORRUPT for a corrupt header or summary record. `err` includes the
 * file name. The caller must free the list even on failure.
 */
int wal_segment_list_read(const struct wal_disk *disk, const char *path,
                          struct wal_segment_list *list, struct ms_err *err);

/* Frees the list's array and leaves the list empty. */
void wal_segment_list_free(struct wal_segment_list *list);

/*
 * Sets *err to the message of `inner`, prefixed with the segment's file name and `offset`. Returns
 * `status`.
 */
int wal_segment_file_error(const struct wal_segment_file *file, int status, uint64_t offset,
                           const struct ms_err *inner, struct ms_err *err);

#endif
