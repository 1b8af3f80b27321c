#include "supervisor/audit/file.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/os/file.h"
#include "supervisor/audit/line.h"

#define FILE_MODE 0600

/* Time for which audit_file_append() waits for space in a FIFO. */
#define FULL_WAIT_MS 50

/* Returns the standard descriptor that `path` names, or -1 for any other path. */
static int standard_fd_of(const char *path)
{
    if (strcmp(path, "/dev/stdout") == 0) {
        return STDOUT_FILENO;
    }
    return strcmp(path, "/dev/stderr") == 0 ? STDERR_FILENO : -1;
}

static int open_path(const char *path)
{
    const int flags = O_APPEND | O_CREAT | O_CLOEXEC | O_NOCTTY | O_NONBLOCK;
    struct stat st;
    int fd = -1;

    /*
     * Open a FIFO for both reading and writing. Written lines then wait in the FIFO while the
     * process that collects them is not running.
     */
    if (stat(path, &st) == 0 && S_ISFIFO(st.st_mode)) {
        fd = open(path, O_RDWR | flags, FILE_MODE);
    }
    return fd >= 0 ? fd : open(path, O_WRONLY | flags, FILE_MODE);
}

int audit_file_open(struct audit_file *file, const char *path, struct ms_err *err)
{
    /*
     * Duplicate standard output or standard error instead of opening its path. Opening the path
     * fails if the stream is a socket or another user's pipe.
     */
    const int standard_fd = standard_fd_of(path);
    const bool is_shared = standard_fd >= 0;
    const int fd = is_shared ? fcntl(standard_fd, F_DUPFD_CLOEXEC, 0) : open_path(path);
    struct stat st;

    /*
     * Ignore EPERM from fchmod(). It means that the operator has given the file to another user, or
     * made it append-only. A share may have no modes at all.
     */
    if (fd < 0 || fstat(fd, &st) != 0 ||
        (!is_shared && S_ISREG(st.st_mode) && fchmod(fd, FILE_MODE) != 0 && errno != EPERM &&
         errno != EOPNOTSUPP && errno != ENOSYS)) {
        const int rc = ms_err_set(err, MS_EIO, errno, "cannot open the audit log %s", path);

        ms_file_close(fd);
        return rc;
    }
    ms_file_close(file->fd);
    file->fd = fd;
    file->is_shared = is_shared;
    file->is_regular = S_ISREG(st.st_mode);
    file->ends_in_partial_line = file->ends_in_partial_line && st.st_size > 0;
    return MS_OK;
}

/*
 * Returns how many bytes to pass to the next write(). Unless the file is a regular file, this is as
 * many whole lines as a pipe accepts atomically.
 */
static size_t piece_bytes(const struct audit_file *file, const char *lines, size_t len_bytes)
{
    if (file->is_regular || len_bytes <= AUDIT_LINE_BYTES_MAX) {
        return len_bytes;
    }
    return (size_t)((const char *)memrchr(lines, '\n', AUDIT_LINE_BYTES_MAX) - lines) + 1;
}

/* Removes the incomplete line that a failed write has left in the file, and returns its length. */
static size_t remove_partial_line(struct audit_file *file, const char *lines, size_t done_bytes)
{
    const char *newline = memrchr(lines, '\n', done_bytes);
    const off_t partial_bytes = lines + done_bytes - (newline != NULL ? newline + 1 : lines);

    if (partial_bytes > 0) {
        file->ends_in_partial_line =
            file->is_shared ||
            ftruncate(file->fd, lseek(file->fd, 0, SEEK_CUR) - partial_bytes) != 0;
    }
    return (size_t)partial_bytes;
}

int audit_file_append(struct audit_file *file, const char *lines, size_t len_bytes,
                      size_t *done_bytes, struct ms_err *err)
{
    struct pollfd writable = {.fd = file->fd, .events = POLLOUT};
    size_t at = 0;
    int rc = MS_OK;

    while (at < len_bytes) {
        const ssize_t written =
            file->ends_in_partial_line
                ? write(file->fd, "\n", 1)
                : write(file->fd, lines + at, piece_bytes(file, lines + at, len_bytes - at));

        if (written > 0) {
            at += file->ends_in_partial_line ? 0 : (size_t)written;
            file->ends_in_partial_line = false;
        } else if (written == 0 || errno != EAGAIN) {
            rc = ms_err_set(err, MS_EIO, errno, "cannot write the audit log");
            at -= remove_partial_line(file, lines, at);
            break;
        } else if (poll(&writable, 1, FULL_WAIT_MS) <= 0) {
            rc = MS_EAGAIN;
            break;
        }
    }
    *done_bytes = at;
    return rc;
}

int audit_file_sync(const struct audit_file *file, struct ms_err *err)
{
    if (file->is_regular && fdatasync(file->fd) != 0) {
        return ms_err_set(err, MS_EIO, errno, "cannot sync the audit log");
    }
    return MS_OK;
}
