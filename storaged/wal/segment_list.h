/*
 * wal_found: the files in the log's directory, and what their first blocks say.
 */
#ifndef METASTORE_STORAGED_WAL_SEGMENT_LIST_H
#define METASTORE_STORAGED_WAL_SEGMENT_LIST_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/err.h"
#include "storaged/wal/format.h"
#include "storaged/wal/segment.h"

/* One file as found. */
struct wal_segment_file {
    struct wal_header header;
    uint64_t file_bytes;
    bool used; /* holds a valid opening */
    uint64_t checkpoint_number;
    struct wal_segment_checkpoint checkpoint;
};

struct wal_segment_list {
    struct wal_segment_file *files; /* owned; ascending in sequence */
    size_t count;
    size_t capacity;
};

/* Opens the directory, which must be there. The caller owns *out_fd. MS_ENOENT, MS_EIO. */
int wal_segment_list_open_dir(const char *path, int *out_fd, struct ms_err *err);

/*
 * Lists the directory (path names it in messages, disk->dir_fd is it) and reads the head of every
 * segment. MS_EINVAL: a file that does not belong there, or of another format; MS_ECORRUPT: a
 * damaged head; err names it. The list must be freed in either case.
 */
int wal_segment_list_read(const struct wal_disk *disk, const char *path, struct wal_segment_list *list,
                   struct ms_err *err);
void wal_segment_list_free(struct wal_segment_list *list);

/* Fills *err with a fault in that file; inner says what was wrong. Returns status. */
int wal_segment_file_error(const struct wal_segment_file *file, int status, uint64_t offset,
                    const struct ms_err *inner, struct ms_err *err);

#endif
