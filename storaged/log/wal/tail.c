/*
 * Examines the invalid data at the end of the WAL.
 */
#include "storaged/log/wal/tail.h"

#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "common/os/file.h"

bool wal_tail_is_torn(uint8_t *tail, size_t len_bytes, const struct wal_header *segment)
{
    size_t batch_bytes;
    uint64_t number;

    if (len_bytes < WAL_BLOCK_BYTES) {
        return false;
    }
    if (!wal_batch_peek(tail, segment, &number, &batch_bytes)) {
        return disk_io_is_zero(tail, DISK_SECTOR_BYTES);
    }
    if (batch_bytes > len_bytes || wal_batch_has_wrong_length(tail, len_bytes, segment)) {
        return false;
    }
    return segment->recycled ? batch_bytes > DISK_SECTOR_BYTES
                             : disk_io_has_zero_sector(tail, 0, batch_bytes);
}

/* Corrects a flipped bit in the batch, and returns the byte that holds it, or NULL. */
static const uint8_t *correct_bit(uint8_t *batch, size_t len_bytes,
                                  const struct wal_header *segment)
{
    size_t batch_bytes;
    uint64_t number;

    if (!wal_batch_peek(batch, segment, &number, &batch_bytes) || batch_bytes > len_bytes) {
        return NULL;
    }
    for (size_t bit = 0; bit < batch_bytes * CHAR_BIT; bit++) {
        const uint8_t mask = (uint8_t)(1u << bit % CHAR_BIT);
        uint8_t *byte = batch + bit / CHAR_BIT;

        *byte ^= mask;
        if (wal_batch_valid(batch, batch_bytes, segment)) {
            return byte;
        }
        *byte ^= mask;
    }
    return NULL;
}

int wal_tail_correct(const char *directory, const char *name, uint64_t offset, bool *is_corrected,
                     struct ms_err *err)
{
    struct disk_content file;
    struct wal_header segment;
    const uint8_t *byte = NULL;
    char path[PATH_MAX];
    int rc = MS_OK;

    (void)snprintf(path, sizeof(path), "%s/%s", directory, name);
    MS_TRY(disk_io_read_readable(AT_FDCWD, path, offset + WAL_TAIL_SEARCH_BYTES_MAX, &file, err));
    if (file.len_bytes >= offset + WAL_BLOCK_BYTES &&
        wal_header_decode(file.data, &segment, NULL) == MS_OK) {
        byte = correct_bit(file.data + offset, file.len_bytes - offset, &segment);
    }
    if (byte != NULL) {
        const int fd = ms_file_open(AT_FDCWD, path, O_WRONLY);

        if (fd < 0 || !ms_file_write_at(fd, byte, 1, byte - file.data) || fdatasync(fd) != 0) {
            rc = DISK_IO_ERROR(err, "cannot correct a flipped bit in %s", path);
        }
        ms_file_close(fd);
    }
    *is_corrected = rc == MS_OK && byte != NULL;
    free(file.data);
    return rc;
}
