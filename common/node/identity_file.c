#include "common/node/identity_file.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/file.h>
#include <unistd.h>

#include "common/node/version.h"
#include "common/os/file.h"

#define LINE_START "format = "
#define DIGIT_AT   (sizeof(LINE_START) - 1)

bool ms_identity_file_lock(int dir_fd)
{
    int result;

    do {
        result = flock(dir_fd, LOCK_EX);
    } while (result != 0 && errno == EINTR);
    return result == 0;
}

/* Durably overwrites a part of a file. Returns false with errno set on failure. */
static bool overwrite(int dir_fd, const char *name, const char *text, size_t len_bytes, off_t at)
{
    const int fd = ms_file_open(dir_fd, name, O_WRONLY | O_NOFOLLOW);
    const bool ok = fd >= 0 && ms_file_write_at(fd, text, len_bytes, at) && fsync(fd) == 0;

    ms_file_close(fd);
    return ok;
}

/* Raises the version in the file's copy. The next startup replaces a copy that is not valid. */
static bool raise_copy(int dir_fd, char digit)
{
    char text[MS_IDENTITY_FILE_BYTES_MAX] = "";

    if (ms_file_copy_read(dir_fd, MS_IDENTITY_COPY_NAME, 0, text, sizeof(text)) != MS_OK ||
        text[DIGIT_AT] >= digit) {
        return true;
    }
    text[DIGIT_AT] = digit;
    ms_file_copy_seal(text, 0);
    return overwrite(dir_fd, MS_IDENTITY_COPY_NAME, text, strlen(text), 0);
}

/*
 * Raises the cluster version in the identity file's first line to `digit`, unless the version is
 * already that high. The version is a single digit. Returns MS_ECORRUPT if the line is invalid, or
 * MS_EIO with errno set.
 */
static int raise_digit(int dir_fd, char digit)
{
    char line[DIGIT_AT + 2] = "";
    int fd = ms_file_open(dir_fd, MS_IDENTITY_FILE_NAME, O_RDONLY | O_NOFOLLOW);
    bool ok = fd >= 0 && ms_file_read_at(fd, line, sizeof(line), 0) >= 0;

    ms_file_close(fd);
    if (!ok) {
        return errno == ENOENT ? MS_OK : MS_EIO;
    }
    if (memcmp(line, LINE_START, DIGIT_AT) != 0 || line[DIGIT_AT + 1] != '\n') {
        return MS_ECORRUPT;
    }
    if (line[DIGIT_AT] >= digit) {
        return MS_OK;
    }
    ok = raise_copy(dir_fd, digit) && overwrite(dir_fd, MS_IDENTITY_FILE_NAME, &digit, 1, DIGIT_AT);
    return ok ? MS_OK : MS_EIO;
}

int ms_identity_file_require_version(const char *node_dir, uint32_t cluster_version,
                                     struct ms_err *err)
{
    int dir_fd;
    int rc;

    /* The version is overwritten in place, so it must be a single digit. */
    assert(cluster_version <= 9);
    if (cluster_version <= MS_CLUSTER_VERSION_1) {
        return MS_OK;
    }
    dir_fd = open(node_dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    rc = dir_fd >= 0 && ms_identity_file_lock(dir_fd)
             ? raise_digit(dir_fd, (char)('0' + cluster_version))
             : MS_EIO;
    if (rc != MS_OK) {
        (void)ms_err_set(err, rc, rc == MS_EIO ? errno : 0,
                         "cannot write cluster version %u to the first line of %s/%s",
                         cluster_version, node_dir, MS_IDENTITY_FILE_NAME);
    }
    ms_file_close(dir_fd);
    return rc;
}
