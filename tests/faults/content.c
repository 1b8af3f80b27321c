/*
 * Moves the content of files between memory and the file system.
 */
#include "tests/faults/content.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

void content_resize(struct content *content, size_t bytes)
{
    content->bytes = bytes;
    content->stored_bytes = MIN(content->stored_bytes, bytes);
}

void content_store(struct content *content, size_t end)
{
    if (end >= content->capacity) {
        content->capacity = end + end / 2 + PAGE_BYTES;
        content->data = realloc(content->data, content->capacity);
        if (content->data == NULL) {
            abort();
        }
    }
    if (end > content->stored_bytes) {
        memset(content->data + content->stored_bytes, 0, end - content->stored_bytes);
        content->stored_bytes = end;
    }
}

static bool is_zero(const uint8_t *data, size_t len_bytes)
{
    return len_bytes == 0 || (data[0] == 0 && memcmp(data, data + 1, len_bytes - 1) == 0);
}

void content_save(const char *path, int flags, mode_t mode, const struct content *content)
{
    int fd = open(path, O_WRONLY | O_CLOEXEC | flags, mode);
    bool good = fd >= 0 && ftruncate(fd, (off_t)content->bytes) == 0;

    for (size_t at = 0; good && at < content->stored_bytes; at += PAGE_BYTES) {
        size_t left = content->stored_bytes - at;
        size_t len_bytes = left < PAGE_BYTES ? left : PAGE_BYTES;

        good = is_zero(content->data + at, len_bytes) ||
               pwrite(fd, content->data + at, len_bytes, (off_t)at) == (ssize_t)len_bytes;
    }
    if (!good) {
        abort(); /* The scratch directory is out of space. */
    }
    (void)close(fd);
}

void content_load(struct content *content, const char *path, size_t bytes)
{
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    off_t end = 0;

    for (off_t at; (at = lseek(fd, end, SEEK_DATA)) >= 0;) {
        end = lseek(fd, at, SEEK_HOLE);
    }
    if (errno != ENXIO) {
        abort();
    }
    content_resize(content, bytes);
    content_store(content, (size_t)end);
    if (pread(fd, content->data, (size_t)end, 0) != end) {
        abort();
    }
    (void)close(fd);
}

void content_load_link(struct content *content, const char *path, size_t bytes)
{
    content_resize(content, bytes);
    content_store(content, bytes);
    if (readlink(path, (char *)content->data, bytes) != (ssize_t)bytes) {
        abort();
    }
}
