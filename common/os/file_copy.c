/*
 * Computes and verifies the checksum line of a copy.
 */
#include "common/os/file_copy.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include <xxhash.h>

#include "common/base/err.h"
#include "common/os/file.h"

static void format_line(const char *text, size_t len_bytes, uint64_t seed, char *dst)
{
    (void)snprintf(dst, MS_FILE_COPY_LINE_BYTES + 1, "checksum = %016" PRIx64 "\n",
                   (uint64_t)XXH3_64bits_withSeed(text, len_bytes, seed));
}

void ms_file_copy_seal(char *text, uint64_t seed)
{
    const size_t len_bytes = strlen(text);

    format_line(text, len_bytes, seed, text + len_bytes);
}

int ms_file_copy_read(int dir_fd, const char *path, uint64_t seed, char *text, size_t text_bytes)
{
    const int fd = ms_file_open(dir_fd, path, O_RDONLY | O_NOFOLLOW);
    char line[MS_FILE_COPY_LINE_BYTES + 1];
    size_t len_bytes;
    ssize_t got;

    if (fd < 0) {
        return errno == ENOENT ? MS_ENOENT : MS_ECORRUPT;
    }
    got = ms_file_read_at(fd, text, text_bytes, 0);
    ms_file_close(fd);
    if (got < (ssize_t)MS_FILE_COPY_LINE_BYTES || (size_t)got == text_bytes) {
        return MS_ECORRUPT;
    }
    len_bytes = (size_t)got - MS_FILE_COPY_LINE_BYTES;
    format_line(text, len_bytes, seed, line);
    if (memcmp(text + len_bytes, line, MS_FILE_COPY_LINE_BYTES) != 0) {
        return MS_ECORRUPT;
    }
    text[len_bytes] = '\0';
    return MS_OK;
}
