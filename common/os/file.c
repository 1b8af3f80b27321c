#include "common/os/file.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

int ms_file_open(int dir_fd, const char *name, int flags)
{
    /* O_NONBLOCK keeps the open of a FIFO from blocking. It has no effect on a regular file. */
    int fd = openat(dir_fd, name, flags | O_CLOEXEC | O_NONBLOCK | O_NOCTTY);
    struct stat st;
    int error = 0;

    if (fd < 0) {
        if (errno == ENXIO) {
            errno = EISNAM; /* report a socket or a FIFO like any other special file */
        }
        return -1;
    }
    if (fstat(fd, &st) != 0) {
        error = errno;
    } else if (!S_ISREG(st.st_mode)) {
        error = S_ISDIR(st.st_mode) ? EISDIR : EISNAM;
    }
    if (error != 0) {
        (void)close(fd);
        errno = error;
        return -1;
    }
    return fd;
}

bool ms_file_is_special(const char *path)
{
    struct stat st;

    return stat(path, &st) == 0 && !S_ISREG(st.st_mode);
}

void ms_file_close(int fd)
{
    if (fd >= 0) {
        (void)close(fd);
    }
}

/* Reads at *offset, or at the file position if offset is NULL. */
static ssize_t read_fully(int fd, void *dst, size_t len_bytes, const off_t *offset)
{
    uint8_t *to = dst;
    size_t done = 0;

    while (done < len_bytes) {
        ssize_t n = offset == NULL ? read(fd, to + done, len_bytes - done)
                                   : pread(fd, to + done, len_bytes - done, *offset + (off_t)done);

        if (n < 0 && errno == EINTR) {
            continue;
        }
        if (n < 0) {
            return -1;
        }
        if (n == 0) {
            break;
        }
        done += (size_t)n;
    }
    return (ssize_t)done;
}

ssize_t ms_file_read_at(int fd, void *dst, size_t len_bytes, off_t offset)
{
    return read_fully(fd, dst, len_bytes, &offset);
}

ssize_t ms_file_read(int fd, void *dst, size_t len_bytes)
{
    return read_fully(fd, dst, len_bytes, NULL);
}

bool ms_file_write_at(int fd, const void *data, size_t len_bytes, off_t offset)
{
    const uint8_t *from = data;
    size_t done = 0;

    while (done < len_bytes) {
        ssize_t n = pwrite(fd, from + done, len_bytes - done, offset + (off_t)done);

        if (n < 0 && errno == EINTR) {
            continue;
        }
        if (n == 0) {
            /* pwrite() wrote nothing and did not set errno, so report a full disk. */
            errno = ENOSPC;
        }
        if (n <= 0) {
            return false;
        }
        done += (size_t)n;
    }
    return true;
}

static void close_keeping_errno(int fd)
{
    const int error = errno;

    ms_file_close(fd);
    errno = error;
}

bool ms_file_replace(int dir_fd, const char *name, const void *data, size_t len_bytes)
{
    char temporary[NAME_MAX + 1];
    bool is_replaced;
    int fd;

    (void)snprintf(temporary, sizeof(temporary), "%.*s.new", (int)strcspn(name, "."), name);
    /* A file that is already there may be a link, or have other permissions. */
    if (unlinkat(dir_fd, temporary, 0) != 0 && errno != ENOENT) {
        return false;
    }
    fd = openat(dir_fd, temporary, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    is_replaced = fd >= 0 && ms_file_write_at(fd, data, len_bytes, 0) && fsync(fd) == 0 &&
                  renameat(dir_fd, temporary, dir_fd, name) == 0 && fsync(dir_fd) == 0;
    close_keeping_errno(fd);
    return is_replaced;
}

int ms_file_open_temporary(const char *directory)
{
    char path[PATH_MAX];
    int fd = open(directory, O_TMPFILE | O_RDWR | O_CLOEXEC, 0600);

    if (fd >= 0) {
        return fd;
    }
    (void)snprintf(path, sizeof(path), "%s/" MS_FILE_SCRATCH_PREFIX "XXXXXX", directory);
    fd = mkostemp(path, O_CLOEXEC);
    if (fd >= 0 && unlink(path) != 0) {
        close_keeping_errno(fd);
        return -1;
    }
    return fd;
}

const char *ms_file_temporary_dir(void)
{
    const char *directory = getenv("TMPDIR");

    return directory != NULL && directory[0] != '\0' ? directory : "/var/tmp";
}
