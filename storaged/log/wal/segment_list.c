/*
 * Lists the WAL directory and reads the first blocks of each segment. Nothing is modified.
 */
#include "storaged/log/wal/segment_list.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/array.h"
#include "common/os/dir.h"
#include "storaged/log/wal/private.h"
#include "storaged/log/wal/scan.h"

int wal_segment_file_error(const struct wal_segment_file *file, int status, uint64_t offset,
                           const struct ms_err *inner, struct ms_err *err)
{
    return wal_segment_error(err, status, file->header.sequence, offset, inner->text);
}

int wal_segment_list_open_dir(const char *path, int *out_fd, struct ms_err *err)
{
    int fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

    if (fd < 0) {
        return ms_err_set(err, errno == ENOENT ? MS_ENOENT : MS_EIO, errno,
                          "cannot open directory %s", path);
    }
    *out_fd = fd;
    return MS_OK;
}

static int list_add(struct wal_segment_list *list, uint64_t sequence, struct ms_err *err)
{
    if (MS_ARRAY_RESERVE(&list->files, &list->capacity, list->count + 1) != MS_OK) {
        return ms_err_set(err, MS_ENOMEM, 0, "cannot allocate memory for the WAL segment list");
    }
    list->files[list->count++] = (struct wal_segment_file){.header = {.sequence = sequence}};
    return MS_OK;
}

static int compare_sequences(const void *left, const void *right)
{
    const struct wal_segment_file *a = left;
    const struct wal_segment_file *b = right;

    return a->header.sequence < b->header.sequence ? -1 : a->header.sequence > b->header.sequence;
}

int wal_segment_list_names(const char *path, struct wal_segment_list *list, struct ms_err *err)
{
    struct ms_dir dir = ms_dir_open(AT_FDCWD, path);
    int rc = MS_OK;

    while (ms_dir_next(&dir)) {
        const char *name = dir.name;
        uint64_t sequence;

        if (strcmp(name, "lost+found") == 0 || wal_segment_is_temporary(name)) {
            continue;
        }
        if (!wal_segment_name_parse(name, &sequence)) {
            rc = ms_err_set(err, MS_EINVAL, 0, "unexpected file %s/%s in the WAL directory", path,
                            name);
            goto out;
        }
        MS_TRY_GOTO(out, list_add(list, sequence, err));
    }
out:
    rc = ms_dir_close(&dir, rc, path, err);
    if (list->count > 0) {
        qsort(list->files, list->count, sizeof(*list->files), compare_sequences);
    }
    return rc;
}

/*
 * Reads the summary record at the start of the segment. If that record is present, the segment
 * has been written to, and the function sets file->used.
 */
static int read_summary(struct wal_segment_file *file, struct wal_window *window,
                        struct ms_err *err)
{
    struct ms_err inner = {.status = MS_OK};
    struct wal_batch batch;
    struct wal_record record;
    size_t offset = 0;
    int rc = wal_scan_batch(window, &file->header, WAL_SUMMARY_AT, &batch, &inner);

    if (rc == MS_ENOENT) {
        return MS_OK;
    }
    if (rc != MS_OK) {
        return wal_segment_file_error(file, rc, WAL_SUMMARY_AT, &inner, err);
    }
    rc = wal_record_next(batch.payload, batch.payload_bytes, &offset, &record);
    if (rc != MS_OK || record.type != WAL_RECORD_SUMMARY || batch.end != WAL_BATCHES_AT ||
        (record.summary.previous_sequence != 0 &&
         record.summary.previous_sequence + 1 != file->header.sequence)) {
        return wal_segment_error(err, MS_ECORRUPT, file->header.sequence, WAL_SUMMARY_AT,
                                 "invalid checkpoint record at the start of the segment");
    }
    file->used = true;
    file->summary = record.summary;
    file->summary_number = batch.number;
    return MS_OK;
}

/* Initializes `window` on the segment's file, and reads the header through it. */
static int read_header(struct wal_segment_file *file, int fd, struct wal_window *window,
                       struct ms_err *err)
{
    const uint64_t sequence = file->header.sequence;
    const uint8_t *block;

    MS_TRY(wal_window_init(window, fd, err));
    /*
     * Limit each read to the blocks that hold the header and the summary record. Reading more
     * would slow down the listing of many segment files.
     */
    window->chunk_bytes = WAL_BATCHES_AT;
    MS_TRY(wal_window_get(window, 0, WAL_BLOCK_BYTES, &block, err));
    if (window->file_bytes < WAL_BLOCK_BYTES) {
        return ms_err_set(err, MS_ECORRUPT, 0,
                          "the file is too short to hold a segment header (%ju bytes)",
                          (uintmax_t)window->file_bytes);
    }
    MS_TRY(wal_header_decode(block, &file->header, err));
    if (file->header.sequence != sequence) {
        file->header.sequence = sequence;
        return ms_err_set(err, MS_ECORRUPT, 0,
                          "the sequence number in the header does not match the file name");
    }
    file->file_bytes = window->file_bytes;
    return MS_OK;
}

static int read_first_blocks(const struct wal_disk *disk, struct wal_segment_file *file,
                             struct ms_err *err)
{
    struct ms_err inner = {.status = MS_OK};
    struct wal_window window = {0};
    int fd = -1;
    int rc;

    MS_TRY(wal_segment_open_read(disk, file->header.sequence, &fd, err));
    /*
     * Drop the cached pages, so that the reads below return what is really on disk. If the sync of
     * a summary record failed, that record may exist only in the page cache.
     */
    (void)posix_fadvise(fd, 0, WAL_BATCHES_AT, POSIX_FADV_DONTNEED);
    rc = read_header(file, fd, &window, &inner);
    if (rc != MS_OK) {
        rc = wal_segment_file_error(file, rc, 0, &inner, err);
        goto out;
    }
    rc = read_summary(file, &window, err);
out:
    wal_window_fini(&window);
    (void)close(fd);
    return rc;
}

int wal_segment_list_read(const struct wal_disk *disk, const char *path,
                          struct wal_segment_list *list, struct ms_err *err)
{
    MS_TRY(wal_segment_list_names(path, list, err));
    for (size_t i = 0; i < list->count; i++) {
        MS_TRY(read_first_blocks(disk, &list->files[i], err));
    }
    return MS_OK;
}

void wal_segment_list_free(struct wal_segment_list *list)
{
    free(list->files);
    *list = (struct wal_segment_list){0};
}
