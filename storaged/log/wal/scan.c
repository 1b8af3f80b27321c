/*
 * Buffered reading and validation of the batches in a segment.
 */
#include "storaged/log/wal/scan.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "common/os/file.h"
#include "storaged/disk/io.h"
#include "storaged/log/wal/tail.h"

int wal_window_init(struct wal_window *window, int fd, struct ms_err *err)
{
    struct stat st;

    if (fstat(fd, &st) != 0) {
        return ms_err_set(err, MS_EIO, errno, "cannot determine the size of the segment");
    }
    *window = (struct wal_window){
        .fd = fd, .file_bytes = (uint64_t)st.st_size, .chunk_bytes = WAL_WINDOW_BYTES};
    return MS_OK;
}

void wal_window_fini(struct wal_window *window)
{
    free(window->data);
    window->data = NULL;
}

static int window_grow(struct wal_window *window, size_t len_bytes, struct ms_err *err)
{
    size_t capacity = len_bytes > window->chunk_bytes ? len_bytes : window->chunk_bytes;
    uint8_t *data;

    if (window->capacity_bytes >= capacity) {
        return MS_OK;
    }
    data = malloc(capacity);
    if (data == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "cannot allocate %zu bytes to read a segment",
                          capacity);
    }
    free(window->data);
    window->data = data;
    window->capacity_bytes = capacity;
    window->len_bytes = 0;
    return MS_OK;
}

int wal_window_get(struct wal_window *window, uint64_t offset, size_t len_bytes,
                   const uint8_t **out, struct ms_err *err)
{
    ssize_t n;

    if (offset >= window->base && offset + len_bytes <= window->base + window->len_bytes) {
        *out = window->data + (offset - window->base);
        return MS_OK;
    }
    MS_TRY(window_grow(window, len_bytes, err));
    window->len_bytes = 0;
    n = ms_file_read_at(window->fd, window->data, window->capacity_bytes, (off_t)offset);
    if (n < 0) {
        (void)ms_err_set(err, MS_EIO, errno, "cannot read at offset %ju", (uintmax_t)offset);
        return MS_EIO;
    }
    if ((size_t)n < window->capacity_bytes) {
        memset(window->data + n, 0, window->capacity_bytes - (size_t)n);
    }
    window->base = offset;
    window->len_bytes = window->capacity_bytes;
    *out = window->data;
    return MS_OK;
}

int wal_scan_batch(struct wal_window *window, const struct wal_header *segment, uint64_t offset,
                   struct wal_batch *out, struct ms_err *err)
{
    const uint8_t *start;
    uint64_t number;
    size_t len_bytes;

    assert(offset % WAL_BLOCK_BYTES == 0);
    if (offset + WAL_BLOCK_BYTES > segment->size_bytes || offset >= window->file_bytes) {
        return MS_ENOENT;
    }
    MS_TRY(wal_window_get(window, offset, WAL_BATCH_HEADER_BYTES, &start, err));
    if (!wal_batch_peek(start, segment, &number, &len_bytes) ||
        len_bytes > segment->size_bytes - offset) {
        return MS_ENOENT;
    }
    MS_TRY(wal_window_get(window, offset, len_bytes, &start, err));
    if (!wal_batch_valid(start, len_bytes, segment)) {
        return MS_ENOENT;
    }
    *out = (struct wal_batch){
        .number = number,
        .offset = offset,
        .end = offset + wal_round_to_blocks(len_bytes),
        .payload = start + WAL_BATCH_HEADER_BYTES,
        .payload_bytes = len_bytes - WAL_BATCH_HEADER_BYTES,
    };
    return MS_OK;
}

bool wal_scan_was_written(const uint8_t *block, const struct wal_header *segment, uint64_t number)
{
    return segment->recycled ? wal_batch_resembles(block, segment, number)
                             : !disk_io_is_zero(block, WAL_BLOCK_BYTES);
}

/* Determines the shape of the invalid data from `offset` to the end of the segment. */
static int scan_shape(struct wal_window *window, const struct wal_header *segment, uint64_t offset,
                      enum wal_tail *tail, struct ms_err *err)
{
    const size_t len_bytes = segment->size_bytes - offset;
    const uint8_t *data;

    MS_TRY(wal_window_get(window, offset, len_bytes, &data, err));
    *tail = wal_tail_is_torn(window->data + (offset - window->base), len_bytes, segment)
                ? WAL_TAIL_TORN
                : WAL_TAIL_INVALID;
    return MS_OK;
}

int wal_scan_tail(struct wal_window *window, const struct wal_header *segment,
                  const struct wal_tail_range *range, enum wal_tail *tail, uint64_t *found,
                  struct ms_err *err)
{
    const uint64_t end = MIN(range->end, MIN(window->file_bytes, segment->size_bytes));
    bool was_written = false;

    for (uint64_t at = range->offset; at < end; at += WAL_BLOCK_BYTES) {
        struct wal_batch batch;
        const uint8_t *block;
        int rc;

        MS_TRY(wal_window_get(window, at, WAL_BLOCK_BYTES, &block, err));
        /*
         * A tear can spare the first block of a write. The later blocks must be found and erased
         * too, or the old sectors of the next tear would not be zeros.
         */
        if (at == range->offset || !segment->recycled) {
            was_written |= wal_scan_was_written(block, segment, range->number);
        }
        rc = wal_scan_batch(window, segment, at, &batch, err);
        if (rc == MS_OK) {
            *tail = WAL_TAIL_CORRUPT;
            *found = at;
        }
        if (rc != MS_ENOENT) {
            return rc;
        }
    }
    /* A segment has its full size before it is used, so a tear does not shorten it. */
    if (window->file_bytes < segment->size_bytes) {
        *tail = WAL_TAIL_INVALID;
        return MS_OK;
    }
    *tail = WAL_TAIL_CLEAN;
    return was_written ? scan_shape(window, segment, range->offset, tail, err) : MS_OK;
}
